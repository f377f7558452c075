//! The reason why a call failed.

use http::HeaderMap;
use std::fmt;

/// The names of gRPC's status codes, by number.
const CODES: [&str; 17] = [
    "ok",
    "cancelled",
    "unknown",
    "invalid argument",
    "deadline exceeded",
    "not found",
    "already exists",
    "permission denied",
    "resource exhausted",
    "failed precondition",
    "aborted",
    "out of range",
    "unimplemented",
    "internal",
    "unavailable",
    "data loss",
    "unauthenticated",
];

/// The reason why a call failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Failure {
    /// The connection or the stream broke.
    Broken(String),
    /// The server returned an error.
    Refused(String),
    /// There was no response within the time limit.
    TimedOut,
    /// The response is invalid.
    InvalidResponse(String),
}

impl Failure {
    /// Reads the status of a call from its trailers. Returns `None` if it succeeded.
    pub(crate) fn of(headers: &HeaderMap) -> Option<Self> {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let Some(status) = text("grpc-status") else {
            return Some(Self::InvalidResponse("the server does not speak gRPC".into()));
        };
        if status == "0" {
            return None;
        }
        let code = status.parse().ok().and_then(|code: usize| CODES.get(code));
        let (code, message) = (code.unwrap_or(&status), text("grpc-message").unwrap_or_default());
        Some(Self::Refused(format!("{code}: {}", message.replace("%20", " "))))
    }
}

impl From<h2::Error> for Failure {
    fn from(error: h2::Error) -> Self {
        Self::Broken(error.to_string())
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broken(text) => write!(f, "connection lost: {text}"),
            Self::Refused(text) | Self::InvalidResponse(text) => f.write_str(text),
            Self::TimedOut => f.write_str("no answer in time"),
        }
    }
}
