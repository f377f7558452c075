//! All tests over plain sockets.

#[path = "common.rs"]
mod common;
#[path = "connections.rs"]
mod connections;
#[path = "streams.rs"]
mod streams;
#[path = "versions.rs"]
mod versions;

/// See `common`.
const ENCRYPTED: bool = false;
