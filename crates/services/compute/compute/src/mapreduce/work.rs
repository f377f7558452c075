//! What the leader gives to a task.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::job::Job;
use super::shuffle::Source;
use super::split::Split;
use crate::storage::InputFile;

/// What all tasks of one attempt of a job have in common.
#[derive(Clone, Debug)]
pub(super) struct Shared {
    pub(super) job: Arc<Job>,
    pub(super) places: Places,
    /// For each file of the request, its version if it is stored.
    pub(super) versions: Vec<Option<InputFile>>,
    /// The sort keys at which the parts of a sorted output begin.
    pub(super) cuts: Arc<[Vec<u8>]>,
}

/// Where tasks leave their results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Places {
    /// The id that `synod job` shows. Nodes keep map output under it, for as long as that job runs.
    pub(super) job_id: String,
    /// The URL or path below which tasks write parts, with a slash at its end. Each attempt of the job has its own.
    pub(super) staging: String,
    /// Whether tasks record their parts there, because a later attempt of the job may need them.
    pub(super) has_records: bool,
}

/// What one task does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Work {
    /// Maps a window of the input, and reports a sample of the keys.
    Sample(Split),
    /// Maps a split. In a job without reducers, it writes a part.
    Map { split: Split, fingerprint: u64 },
    /// Writes a part.
    Reduce {
        part: u32,
        fingerprint: u64,
        /// Too large for JSON, so the codec encodes it separately.
        #[serde(skip)]
        input: Arc<ReduceInput>,
    },
}

/// One output of each map task.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReduceInput {
    #[prost(message, repeated, tag = "1")]
    pub(super) sources: Vec<Source>,
    /// Depends on the lines of all outputs, and not on where they are.
    #[prost(fixed64, tag = "2")]
    pub(super) digest: u64,
}
