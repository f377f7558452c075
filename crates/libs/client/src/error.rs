//! Errors that say whether the request was carried out.

use std::error::Error as _;
use std::fmt;
use synod_api::outcome;
use synod_lock::session::End;
use tonic::{Code, ConnectError, Status};

/// Why a request has no answer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The server refused. Nothing was done, and a retry would fail as well.
    #[error("refused: {}", .0.message)]
    Refused(Refusal),
    /// No member could take the request. Nothing was done; a retry may succeed.
    #[error("no member could answer: {0}")]
    Unavailable(String),
    /// The request may have been carried out, or may still be. Read the state before a retry.
    #[error("it is not known whether it was done: {0}")]
    Unknown(String),
    /// The arguments are invalid. Nothing was sent.
    #[error("{0}")]
    Invalid(String),
    /// The session or claim that the request depends on has ended.
    #[error("lost: {0}")]
    Lost(Loss),
}

/// The refusal of a server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal {
    /// The gRPC code.
    pub code: Code,
    /// The message of the server.
    pub message: String,
    /// The oldest revision that is left, if the request needed an older one.
    pub compacted_at: Option<i64>,
}

/// Why a lock, an election or a session was lost.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Loss {
    /// The session has ended.
    Session(End),
    /// The claim was deleted.
    ClaimDeleted,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Session(End::Gone) => "the cluster ended the session",
            Self::Session(End::GraceOver) => "the session ran out, and no member answered in time",
            Self::Session(End::Closed) => "the session was closed",
            Self::ClaimDeleted => "somebody deleted the claim",
        })
    }
}

/// What is known of a request that failed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Fate {
    /// A server refused it. Nothing was done.
    Refused,
    /// No server accepted it. Nothing was done.
    NotDone,
    /// It may have been carried out.
    MaybeDone,
}

impl Fate {
    /// Judges an error. Synod states the outcome in the metadata. For etcd, and for errors of the
    /// transport, only requests that cannot have reached a log count as not done.
    #[must_use]
    pub fn of(status: &Status) -> Self {
        let unavailable = status.code() == Code::Unavailable;
        if let Some(outcome) = status.metadata().get(outcome::KEY) {
            return match (outcome == outcome::REFUSED, unavailable) {
                (false, _) => Self::MaybeDone,
                (true, true) => Self::NotDone,
                (true, false) => Self::Refused,
            };
        }
        match status.code() {
            Code::Unavailable if status.message() == "etcdserver: no leader" => Self::NotDone,
            Code::Unavailable if never_connected(status) => Self::NotDone,
            Code::Unavailable | Code::Unknown | Code::Internal => Self::MaybeDone,
            Code::Cancelled | Code::DeadlineExceeded | Code::Aborted => Self::MaybeDone,
            Code::DataLoss => Self::MaybeDone,
            _ => Self::Refused,
        }
    }
}

/// Whether the request had no connection.
fn never_connected(status: &Status) -> bool {
    let mut cause = status.source();
    while let Some(error) = cause {
        if error.is::<ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}

/// Whether the error comes from the transport. Answers of a server have no source.
pub(crate) fn is_transport(status: &Status) -> bool {
    status.source().is_some()
}

/// Whether the server refused because too many requests are waiting. A retry may succeed.
pub(crate) fn is_overload(status: &Status) -> bool {
    status.code() == Code::ResourceExhausted && status.message() == "etcdserver: too many requests"
}

impl Error {
    /// Whether it is certain that nothing was done.
    #[must_use]
    pub fn is_certain(&self) -> bool {
        !matches!(self, Self::Unknown(_))
    }

    pub(crate) fn refused(status: &Status) -> Self {
        Self::Refused(Refusal {
            code: status.code(),
            message: status.message().to_owned(),
            compacted_at: None,
        })
    }

    /// Whether the server reports that the lease does not exist.
    pub(crate) fn is_lease_gone(&self) -> bool {
        matches!(self, Self::Refused(refusal)
            if refusal.message == "etcdserver: requested lease not found")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_service::errors;

    #[test]
    fn what_the_server_knows_of_an_outcome_arrives() {
        for error in errors::Error::ALL {
            let fate = Fate::of(&Status::from(error));
            assert_eq!(fate == Fate::MaybeDone, !error.is_certain(), "{error:?}");
        }
    }

    #[test]
    fn without_word_from_the_server_nothing_is_certain() {
        for code in [Code::Unavailable, Code::Unknown, Code::Internal, Code::Cancelled] {
            assert_eq!(Fate::of(&Status::new(code, "transport error")), Fate::MaybeDone);
        }
        assert_eq!(Fate::of(&Status::unavailable("etcdserver: no leader")), Fate::NotDone);
        assert_eq!(Fate::of(&Status::not_found("x")), Fate::Refused);
    }
}
