//! The exit code for each reason why a node ends.

use synod_cli::exit::Exit;
use synod_node::identity::IdentityError;
use synod_node::{StartError, StartErrorCause, StopReason};
use synod_storage::OpenError;

/// The error that ended a node, with its exit code.
#[derive(Debug)]
pub struct Failed {
    /// The exit code.
    pub exit: Exit,
    /// The message.
    pub text: String,
}

impl Failed {
    pub(crate) fn cannot_start(text: String) -> Self {
        Self { exit: Exit::CannotStart, text }
    }
}

/// Returns the exit code of a node that did not start.
pub fn of_start_error(error: &StartError) -> Exit {
    match &error.cause {
        StartErrorCause::Directory(_)
        | StartErrorCause::Lock(_)
        | StartErrorCause::Recording(_)
        | StartErrorCause::Listener(_) => Exit::CannotStart,
        StartErrorCause::Identity(IdentityError::Io { .. })
        | StartErrorCause::Log(OpenError::Io { .. })
        | StartErrorCause::LogWrite(_)
        | StartErrorCause::Engine(_) => Exit::Disk,
        StartErrorCause::Identity(IdentityError::Format(_))
        | StartErrorCause::Identity(IdentityError::DataWithoutIdentity)
        | StartErrorCause::Log(_)
        | StartErrorCause::LogLost(_)
        | StartErrorCause::LogShort { .. }
        | StartErrorCause::EngineDamaged(_)
        | StartErrorCause::EngineLost { .. }
        | StartErrorCause::Quarantined(_)
        | StartErrorCause::Unreadable(_)
        | StartErrorCause::State(_) => Exit::Data,
        StartErrorCause::Identity(_)
        | StartErrorCause::NothingToContinue
        | StartErrorCause::MajorityAnswers(_)
        | StartErrorCause::KeySpaceElsewhere(_)
        | StartErrorCause::WritesWouldBeLost(_)
        | StartErrorCause::KeySpacesWouldBeLost(_)
        | StartErrorCause::ServiceWouldBeLost(_)
        | StartErrorCause::NoMessagesToContinue
        | StartErrorCause::ChunksWouldBeFreed
        | StartErrorCause::KeySpaceShared(_) => Exit::CannotStart,
        StartErrorCause::Bootstrap(_) | StartErrorCause::CannotJoin(_) => Exit::Refused,
        StartErrorCause::Stopped | StartErrorCause::System(_) => Exit::Other,
    }
}

/// Returns the exit code of a node that has stopped.
pub(crate) fn of_stop(reason: &StopReason) -> Exit {
    match reason {
        StopReason::Requested => Exit::Requested,
        StopReason::Disk(_) => Exit::Disk,
        StopReason::State(_) | StopReason::Outdated(_) | StopReason::Quarantined(_) => Exit::Data,
        StopReason::Bootstrap(_) | StopReason::Removed => Exit::Refused,
        StopReason::Panicked(_) => Exit::Panicked,
    }
}
