//! Kafka's protocol as bytes, for servers and clients.
//!
//! A server calls [`decode_request`] and [`encode_response`], a client [`encode_request`] and
//! [`decode_response`]. Each call has a module with its messages, such as [`metadata`]. A message
//! has the fields of all versions in [`ApiKey::versions`]. Encoding leaves out the fields that a
//! version lacks, and decoding gives them their defaults.
//!
//! A request of another call or version gets the error `UNSUPPORTED_VERSION` from
//! [`BadRequest::response`].
//!
//! Decoding never panics, and allocates only for bytes that it has read.
//!
//! # Boundaries
//! It knows the form of messages, not their meaning. No message that it writes has tagged fields.
//!
//! # Tests
//! `tests/` compares random messages of every version, and batches of every codec, with the crate
//! `kafka-protocol`. Each decoder has a fuzz target.

mod api;
mod calls;
mod error_code;
mod field;
mod frame;
mod partitioner;
mod reader;
pub mod records;
mod unsupported;
mod writer;

#[cfg(test)]
mod tests;

pub use api::{ApiKey, Request, Response};
pub use calls::*;
pub use error_code::ErrorCode;
pub use frame::{
    BadRequest, MAX_FRAME_BYTES, MAX_REQUEST_ELEMENTS, Problem, RequestHeader, decode_request,
    decode_response, encode_request, encode_response,
};
pub use partitioner::partition_of;
pub use reader::Malformed;
pub use unsupported::Unsupported;
