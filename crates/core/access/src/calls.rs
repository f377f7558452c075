//! Calls between members: one request, one response. The calls to one service of one member share a byte stream.
//!
//! The transport checks the stream's bytes and notices when it is gone. This module opens it, opens it again, matches responses
//! with requests, and bounds what waits at both ends. `docs/format/peer-services.md` has the bytes.
//!
//! # Invariants
//! - A request is sent at most once, and not at all if its caller gives up before it is written.
//! - A request that has arrived runs to its end, even if its stream fails. Only the end of the service, or too many newer streams of
//!   the same member, cancel it.

mod callee;
mod caller;
mod connection;
mod framing;
#[cfg(test)]
mod tests;
mod version_5;

pub use callee::{Handler, serve_calls, serve_framed};
pub use caller::{CallError, Calls};
pub use framing::{CALL_BYTES_MAX, Framing, Plain};

use std::pin::Pin;

/// A future behind a pointer.
pub type Boxed<T> = Pin<Box<dyn Future<Output = T> + Send>>;
