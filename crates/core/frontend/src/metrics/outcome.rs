//! How a request ended, and whether that counts as a failure of the cluster.

use std::time::Duration;
use synod_access::{Failure, Refused};
use tonic::Code;

/// A client that gives up after this long has most likely reached its timeout, and has not just lost interest.
const FAILURE_AFTER: Duration = Duration::from_secs(1);

/// How a request ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It was carried out.
    Done,
    /// It was certainly not carried out, because of what it asked for or who asked.
    Refused,
    /// It was certainly not carried out, because the cluster could not.
    Failed,
    /// The cluster does not know whether it was carried out.
    Unknown,
    /// The client or its connection went away before the end.
    Abandoned,
}

impl Outcome {
    /// The values of the label `outcome`.
    pub(super) const LABELS: [&str; 3] = ["done", "refused", "unknown"];

    /// Its place among the [`Self::LABELS`].
    pub(super) fn label(self) -> usize {
        match self {
            Self::Done => 0,
            Self::Refused | Self::Failed => 1,
            Self::Unknown | Self::Abandoned => 2,
        }
    }

    /// Whether a request that `took` this long has failed through no fault of its client.
    pub(super) fn is_failure(self, took: Duration) -> bool {
        match self {
            Self::Done | Self::Refused => false,
            Self::Failed | Self::Unknown => true,
            Self::Abandoned => took >= FAILURE_AFTER,
        }
    }
}

impl From<&Failure> for Outcome {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Refused(
                Refused::NoLeader
                | Refused::LeaderChanged
                | Refused::TooManyRequests
                | Refused::Stopped
                | Refused::DiskFull
                | Refused::Corrupt
                | Refused::OldRights,
            ) => Self::Failed,
            Failure::Refused(_) => Self::Refused,
            Failure::Unknown(_) | Failure::Fatal(_) => Self::Unknown,
        }
    }
}

impl From<Code> for Outcome {
    fn from(code: Code) -> Self {
        match code {
            Code::Ok => Self::Done,
            Code::Cancelled => Self::Abandoned,
            Code::ResourceExhausted | Code::DataLoss => Self::Failed,
            Code::Unavailable | Code::DeadlineExceeded | Code::Internal => Self::Unknown,
            // etcd uses `Unknown` for ordinary responses, such as that an election has no leader.
            _ => Self::Refused,
        }
    }
}
