//! Why a page, or a part of it, has no content.

use http::StatusCode;
use synod_access::{Failure, Refused};
use synod_mvcc::{Fatal, ReadError, Refusal};
use tonic::{Code, Status};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Problem {
    BadLink(String),
    NotFound(String),
    Forbidden,
    /// The cause.
    Unavailable(String),
}

impl Problem {
    pub(crate) fn timeout() -> Self {
        Self::Unavailable("no answer in time".into())
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self {
            Self::BadLink(_) => StatusCode::BAD_REQUEST,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Forbidden => StatusCode::FORBIDDEN,
            Self::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }

    pub(crate) fn text(&self) -> String {
        match self {
            Self::BadLink(text) | Self::NotFound(text) => text.clone(),
            Self::Forbidden => {
                "Your user has no right to see this. An administrator can grant it.".into()
            }
            Self::Unavailable(cause) => {
                format!("This cannot be read now ({cause}). The overview says what is wrong.")
            }
        }
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Self {
        match status.code() {
            Code::PermissionDenied | Code::Unauthenticated => Self::Forbidden,
            Code::NotFound => Self::NotFound(status.message().into()),
            Code::InvalidArgument | Code::FailedPrecondition => {
                Self::BadLink(status.message().into())
            }
            _ => Self::Unavailable(status.message().into()),
        }
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Refused(Refused::Denied(_)) => Self::Forbidden,
            Failure::Refused(Refused::NoLeader | Refused::OldRights) | Failure::Unknown(_) => {
                Self::Unavailable("this member reaches no leader".into())
            }
            other => Self::Unavailable(other.to_string()),
        }
    }
}

impl From<ReadError> for Problem {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Refused(Refusal::NotPermitted) => Self::Forbidden,
            other => Self::Unavailable(other.to_string()),
        }
    }
}

impl From<Fatal> for Problem {
    fn from(fatal: Fatal) -> Self {
        Self::Unavailable(fatal.to_string())
    }
}
