//! Why a restore has failed. Each kind tells whether anything may have been written.

use synod_backup::BackupError;
use synod_contract::refusals::explain;
use synod_node::RestoreError;

/// Why a restore has failed. Its text says what to do.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// The request is wrong.
    #[error("{0}")]
    Invalid(String),
    /// What it names does not exist in the cluster.
    #[error("{0}")]
    Absent(String),
    /// The backup, the directory or the cluster does not allow it; nothing was written.
    #[error("{0}")]
    Refused(String),
    /// No member could answer; nothing was written.
    #[error("{0}")]
    Unavailable(String),
    /// A write may or may not have been done.
    #[error("{0}")]
    Unknown(String),
    /// It has ended early. What it has written stays.
    #[error("{0}")]
    Incomplete(String),
}

impl Error {
    /// The text without a full stop, for use within a sentence.
    pub(crate) fn clause(&self) -> String {
        self.to_string().trim_end_matches('.').to_owned()
    }
}

impl From<BackupError> for Error {
    fn from(error: BackupError) -> Self {
        Self::Refused(error.to_string())
    }
}

impl From<RestoreError> for Error {
    fn from(error: RestoreError) -> Self {
        match error {
            RestoreError::Member(_) => Self::Invalid(error.to_string()),
            error => Self::Refused(error.to_string()),
        }
    }
}

impl From<synod_client::Error> for Error {
    fn from(error: synod_client::Error) -> Self {
        use synod_client::Error;
        match error {
            Error::Refused(refusal) => Self::Refused(explain(&refusal.message)),
            Error::Unavailable(text) => Self::Unavailable(text),
            Error::Unknown(text) => Self::Unknown(text),
            Error::Invalid(text) => Self::Invalid(text),
            Error::Lost(loss) => Self::Refused(loss.to_string()),
        }
    }
}

impl From<synod_kafka_client::Error> for Error {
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
