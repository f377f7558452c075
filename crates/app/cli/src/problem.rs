//! Errors of client commands. Each tells whether anything may have been written.

use crate::output::Format;
use serde_json::json;
use std::fmt;
use std::process::ExitCode;
use synod_client::{Fate, Kind};
use synod_contract::refusals::explain;
use tonic::{Code, Status};

/// Help text of the whole program.
pub const EXIT_CODES: &str = "\
Exit codes of the client commands:
  0  done
  1  done, and the answer is no: no such key or lease, nothing deleted, the conditions did not hold
  2  the command line is wrong
  3  no member was available; nothing was written
  4  the outcome is unknown: the write may or may not have been done. Check before you retry
  5  refused: nothing was written; the message says why";

/// Why a command failed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Problem {
    /// What the command names does not exist.
    Absent(String),
    /// The command line is wrong.
    Usage(String),
    /// No member could answer; nothing was written.
    Unavailable(String),
    /// A write may or may not have been done.
    Unknown(String),
    /// A command with many writes ended early. What it has written stays.
    Incomplete(String),
    /// A member refused; nothing was written.
    Refused(String),
    /// A member refused a query, or the query failed. It would not have written anything.
    Query(String),
    /// Ctrl-C has ended the command; nothing was written.
    Interrupted(String),
}

impl Problem {
    /// Converts an error of the compute engine. A job that a member reports as failed has had no
    /// effect, and would fail again.
    pub fn of_job(status: &Status, kind: Kind) -> Self {
        use std::error::Error;
        match status.code() {
            Code::Unimplemented => {
                return Self::Refused(
                    "the member, or the leader, has no compute engine: install the \
                     package synod-compute on every node, or build with `--features compute`"
                        .into(),
                );
            }
            // Only transport errors have a source; errors that a member returns have none.
            Code::Internal if status.source().is_none() => {
                return Self::Refused(format!("the job failed: {}", status.message()));
            }
            _ => {}
        }
        let text = match status.source() {
            Some(source) => format!("{}: {source}", status.message()),
            None => status.message().to_owned(),
        };
        match (Fate::of(status), kind) {
            (Fate::Refused, _) => Self::Refused(text),
            (Fate::NotDone, _) | (Fate::MaybeDone, Kind::Read) => Self::Unavailable(text),
            (Fate::MaybeDone, _) => Self::Unknown(text),
        }
    }

    /// A refusal of a member, with advice if its text is one of etcd's.
    pub fn refused_with(message: &str) -> Self {
        Self::Refused(explain(message))
    }

    /// What went wrong, without what that means for the command.
    pub fn reason(&self) -> &str {
        let (Self::Absent(text)
        | Self::Usage(text)
        | Self::Unavailable(text)
        | Self::Unknown(text)
        | Self::Incomplete(text)
        | Self::Interrupted(text)
        | Self::Query(text)
        | Self::Refused(text)) = self;
        text
    }

    /// Names what the problem concerns.
    pub fn about(mut self, subject: impl fmt::Display) -> Self {
        let (Self::Absent(text)
        | Self::Usage(text)
        | Self::Unavailable(text)
        | Self::Unknown(text)
        | Self::Incomplete(text)
        | Self::Interrupted(text)
        | Self::Query(text)
        | Self::Refused(text)) = &mut self;
        *text = format!("{subject}: {text}");
        self
    }

    /// Returns the exit code; see [`EXIT_CODES`].
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Absent(_) => 1,
            Self::Usage(_) => 2,
            Self::Unavailable(_) => 3,
            Self::Unknown(_) | Self::Incomplete(_) => 4,
            Self::Refused(_) | Self::Query(_) => 5,
            // What a shell reports for a command that SIGINT has killed.
            Self::Interrupted(_) => 130,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Absent(_) => "absent",
            Self::Usage(_) => "usage",
            Self::Unavailable(_) => "unavailable",
            Self::Unknown(_) => "unknown",
            Self::Incomplete(_) => "incomplete",
            Self::Refused(_) | Self::Query(_) => "refused",
            Self::Interrupted(_) => "interrupted",
        }
    }

    /// Prints the error to standard error. Returns the exit code.
    pub fn print(&self, format: Format) -> ExitCode {
        match format {
            Format::Json => {
                eprintln!("{}", json!({ "error": self.name(), "message": self.to_string() }));
            }
            Format::Plain | Format::Table | Format::Csv => eprintln!("synod: {self}"),
        }
        ExitCode::from(self.exit_code())
    }
}

impl From<synod_client::Error> for Problem {
    fn from(error: synod_client::Error) -> Self {
        use synod_client::Error;
        match error {
            Error::Refused(refusal) => Self::refused_with(&refusal.message),
            Error::Unavailable(text) => Self::Unavailable(text),
            Error::Unknown(text) => Self::Unknown(text),
            Error::Invalid(text) => Self::Usage(text),
            Error::Lost(loss) => Self::Refused(loss.to_string()),
        }
    }
}

impl From<synod_kafka_client::Error> for Problem {
    fn from(error: synod_kafka_client::Error) -> Self {
        use synod_kafka_client::Error;
        match error {
            Error::Absent(text) => Self::Absent(text),
            Error::Unavailable(text) => Self::Unavailable(text),
            Error::Unknown(text) => Self::Unknown(text),
            Error::Refused(text) => Self::Refused(text),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent(text)
            | Self::Usage(text)
            | Self::Query(text)
            | Self::Interrupted(text) => write!(f, "{text}"),
            Self::Unavailable(text) => {
                write!(f, "no member could answer, and nothing was written: {text}")
            }
            Self::Unknown(text) => write!(
                f,
                "it is not known whether the write was done: {text}. Read before trying again"
            ),
            Self::Incomplete(text) => write!(f, "{text}. What was done stays"),
            Self::Refused(text) => write!(f, "refused, and nothing was written: {text}"),
        }
    }
}
