//! The errors that a call meets outside of its service. Their codes and texts are those of gRPC for Go.

use synod_api::outcome;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// An error that states whether the request is `certain` to have had no effect.
#[must_use]
pub fn status(code: Code, text: &str, certain: bool) -> Status {
    let mut status = Status::new(code, text);
    let outcome = if certain { outcome::REFUSED } else { outcome::UNKNOWN };
    status.metadata_mut().insert(outcome::KEY, MetadataValue::from_static(outcome));
    status
}

/// A job ends because its user has lost a right. It may have had its effect just before.
pub(super) fn withdrawn_from_job(refusal: &Status) -> Status {
    status(refusal.code(), refusal.message(), false)
}

/// A request over the size limit, in bytes.
pub(super) fn oversized(found: u64, limit: u64) -> Status {
    let text = format!("grpc: received message larger than max ({found} vs. {limit})");
    status(Code::ResourceExhausted, &text, true)
}

/// A response that is too large to be sent, in bytes. The request
/// may have been carried out.
pub(super) fn unsendable(found: u64, limit: u64) -> Status {
    let text = format!("grpc: trying to send message larger than max ({found} vs. {limit})");
    status(Code::ResourceExhausted, &text, false)
}

/// Other requests have the memory that this one needs. Clients retry reads after this code.
#[must_use]
pub fn out_of_memory() -> Status {
    let text = "synod: other requests use this member's memory for clients; try again, or raise --memory-bytes";
    status(Code::Unavailable, text, true)
}

/// The client's deadline is over. Only a client whose clock is slow receives this.
pub(super) fn deadline_exceeded() -> Status {
    status(Code::DeadlineExceeded, "context deadline exceeded", false)
}

/// The request panicked in this member. It may have been carried out.
#[must_use]
pub fn panicked() -> Status {
    let text = "synod: the request panicked, which is a bug; see the log of this member";
    status(Code::Internal, text, false)
}
