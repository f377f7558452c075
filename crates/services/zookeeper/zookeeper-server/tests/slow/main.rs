//! Tests of ZooKeeper's protocol over real sockets. With `SYNOD_ZOOKEEPER=HOST:PORT`, the tests of `facts` ask a real
//! server instead, and `differential` compares both.
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod differential;
mod facts;
mod metrics;
mod monitors;
mod rights;
mod servers;
