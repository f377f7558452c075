//! Limits, texts and pure functions on which nodes and the client commands must agree, beyond the messages of `synod-api`.
//!
//! # Invariants
//! - This crate depends on no server crate, so a client can use it without compiling one.
//! - Clients of other releases rely on all of it: change nothing that they send or recognize.

pub mod access_key;
pub mod files;
pub mod gossip;
pub mod proxies;
pub mod refusals;
pub mod release;
pub mod sagas;
