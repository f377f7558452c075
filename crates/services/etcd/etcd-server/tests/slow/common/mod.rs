//! Servers, clients and transcripts for the tests.

#![allow(dead_code, missing_docs, unreachable_pub, reason = "each test uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

pub mod accounts;
pub mod clients;
pub mod differential;
pub mod gateway;
pub mod http;
pub mod lock_service;
pub mod script;
pub mod server;
pub mod transcript;
pub mod waiting;
pub mod wire;
