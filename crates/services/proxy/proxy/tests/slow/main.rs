//! Tests with clients and servers on loopback.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod checks;
mod endings;
mod errors;
mod gateway;
mod http1;
mod metrics;
mod servers;
mod tcp;
mod tls;
