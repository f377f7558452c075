//! Why a request or a renewal failed.

use std::fmt;
use synod_access::Failure;

/// Why a request or a renewal failed.
#[derive(Debug)]
pub enum Error {
    /// Nothing was changed. The text says why, and what to do.
    Refused(String),
    /// Group 0 could not be read or written.
    Cluster(Failure),
}

impl Error {
    pub(crate) fn refused(text: impl Into<String>) -> Self {
        Self::Refused(text.into())
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Cluster(failure)
    }
}

impl From<rcgen::Error> for Error {
    fn from(error: rcgen::Error) -> Self {
        Self::Refused(format!("cannot create a certificate: {error}"))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(text) => f.write_str(text),
            Self::Cluster(failure) => failure.fmt(f),
        }
    }
}

impl std::error::Error for Error {}
