//! Exit codes of `start`, `dev` and `etcd`. Codes that only nodes have begin after those of the
//! client commands.

use std::process::ExitCode;
use synod_node::identity::IdentityError;
use synod_node::{StartError, StartErrorCause, StopReason};
use synod_storage::OpenError;

/// Help text of the commands that run nodes.
pub(crate) const EXIT_CODES: &str = "\
Exit codes:
  0  stopped on request
  1  any other error
  2  the command line is wrong
  6  cannot start: a port is taken, or the data directory is in use or belongs to another node
  7  the disk failed or is full; every acknowledged write is safe
  8  the data is damaged, or was written by an incompatible release
  9  the cluster refuses this node: it was removed, or its disk was wiped or is a copy
 10  a part of the node panicked, which is a bug; every acknowledged write is safe";

/// The reason why a node ended, as an exit code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Exit {
    /// 0.
    Requested,
    /// 1.
    Other,
    /// 2.
    Usage,
    /// 6.
    CannotStart,
    /// 7.
    Disk,
    /// 8.
    Data,
    /// 9.
    Refused,
    /// 10.
    Panicked,
}

impl Exit {
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Requested => 0,
            Self::Other => 1,
            Self::Usage => 2,
            Self::CannotStart => 6,
            Self::Disk => 7,
            Self::Data => 8,
            Self::Refused => 9,
            Self::Panicked => 10,
        }
    }

    /// Returns the exit code of a node that did not start.
    pub(crate) fn of_start_error(error: &StartError) -> Self {
        match &error.cause {
            StartErrorCause::Directory(_)
            | StartErrorCause::Lock(_)
            | StartErrorCause::Recording(_)
            | StartErrorCause::Listener(_) => Self::CannotStart,
            StartErrorCause::Identity(IdentityError::Io { .. })
            | StartErrorCause::Log(OpenError::Io { .. })
            | StartErrorCause::LogWrite(_)
            | StartErrorCause::Engine(_) => Self::Disk,
            StartErrorCause::Identity(IdentityError::Format(_))
            | StartErrorCause::Identity(IdentityError::DataWithoutIdentity)
            | StartErrorCause::Log(_)
            | StartErrorCause::LogLost(_)
            | StartErrorCause::EngineLost { .. }
            | StartErrorCause::Unreadable(_)
            | StartErrorCause::State(_) => Self::Data,
            StartErrorCause::Identity(_)
            | StartErrorCause::NothingToContinue
            | StartErrorCause::MajorityAnswers(_)
            | StartErrorCause::KeySpaceElsewhere(_)
            | StartErrorCause::KeySpacesWouldBeLost(_)
            | StartErrorCause::FilesWouldBeLost
            | StartErrorCause::SagasWouldBeLost
            | StartErrorCause::MessagesWouldBeLost
            | StartErrorCause::NoMessagesToContinue
            | StartErrorCause::ChunksWouldBeFreed
            | StartErrorCause::KeySpaceShared(_) => Self::CannotStart,
            StartErrorCause::Bootstrap(_) | StartErrorCause::CannotJoin(_) => Self::Refused,
            StartErrorCause::Stopped | StartErrorCause::System(_) => Self::Other,
        }
    }

    /// Returns the exit code of a node that has stopped.
    pub(crate) fn of_stop(reason: &StopReason) -> Self {
        match reason {
            StopReason::Requested => Self::Requested,
            StopReason::Disk(_) => Self::Disk,
            StopReason::State(_) | StopReason::Outdated(_) => Self::Data,
            StopReason::Bootstrap(_) | StopReason::Removed => Self::Refused,
            StopReason::Panicked(_) => Self::Panicked,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}
