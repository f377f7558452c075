//! Exit codes of `start`, `dev` and `etcd`. Codes that only nodes have begin after those of the
//! client commands.

use crate::logging::print_error;
use std::process::ExitCode;

/// Help text of the commands that run nodes.
pub const EXIT_CODES: &str = "\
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
pub enum Exit {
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
    /// Returns the number.
    pub fn code(self) -> u8 {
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
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// Prints an error to stderr, whatever the log level, and returns the exit code.
pub fn fail(exit: Exit, text: &str) -> ExitCode {
    print_error(text);
    exit.into()
}
