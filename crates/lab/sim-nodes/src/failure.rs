//! Why an attempt has failed. That breaks no promise, unless it goes on for too long.

use std::fmt;
use tonic::Status;

#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// The cluster says that the request has had no effect, and never will.
    NotDone(String),
    Unknown(String),
}

pub(crate) type Attempt<T = ()> = Result<T, Failure>;

impl Failure {
    pub(crate) fn unknown(error: impl fmt::Display) -> Self {
        Self::Unknown(error.to_string())
    }

    pub(crate) fn says(&self, text: &str) -> bool {
        self.to_string().contains(text)
    }
}

/// Fails the attempt unless a condition holds.
pub(crate) fn expect(condition: bool, text: impl fmt::Display) -> Attempt {
    if condition { Ok(()) } else { Err(Failure::unknown(text)) }
}

/// Takes an error with this text for a success, such as one that says that something exists already.
pub(crate) fn tolerate<T>(text: &str, result: Result<T, impl Into<Failure>>) -> Attempt {
    match result.map_err(Into::into) {
        Err(failure) if !failure.says(text) => Err(failure),
        _ => Ok(()),
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotDone(text) => write!(formatter, "not done: {text}"),
            Self::Unknown(text) => formatter.write_str(text),
        }
    }
}

impl From<synod_client::Error> for Failure {
    fn from(error: synod_client::Error) -> Self {
        if error.is_certain() { Self::NotDone(error.to_string()) } else { Self::unknown(error) }
    }
}

impl From<synod_kafka_client::Error> for Failure {
    fn from(error: synod_kafka_client::Error) -> Self {
        match error {
            synod_kafka_client::Error::Unknown(text) => Self::Unknown(text),
            certain => Self::NotDone(certain.to_string()),
        }
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        Self::unknown(status)
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::unknown(error)
    }
}

impl From<tokio::time::error::Elapsed> for Failure {
    fn from(_: tokio::time::error::Elapsed) -> Self {
        Self::unknown("no response in time")
    }
}
