//! The outcome of a failed request, sent as metadata with every error of a Synod server. etcd does
//! not send it.

/// The metadata key of an error's outcome.
pub const KEY: &str = "synod-outcome";
/// The request was certainly not executed.
pub const REFUSED: &str = "refused";
/// The request may have been executed, or may still be.
pub const UNKNOWN: &str = "unknown";
