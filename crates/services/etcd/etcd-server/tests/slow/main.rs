//! Tests of the etcd API over real sockets. They are one program, because each program links all of
//! gRPC.
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod common;

mod accounts;
mod alarms;
mod as_etcd;
mod differential;
mod etcdctl;
mod failures;
mod gateway;
mod intents;
mod lock_service;
mod lock_service_as_etcd;
mod pages;
mod panics;
mod range_stream;
mod routes;
mod snapshot;
mod synod_locks;
mod tokens;
mod unlike_etcd;
mod wire;
