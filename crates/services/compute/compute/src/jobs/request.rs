//! The kinds of requests that the leader answers.

use super::Call;
use crate::wire::{JobList, MapReduceReply, MapReduceRequest, SqlReply, SqlRequest};

/// A request that the leader answers by a stream of replies.
pub(crate) trait StreamingRequest: Clone + Send + Sync + 'static {
    /// One message of the reply stream.
    type Reply: Send + 'static;

    /// Returns the request's name in the audit log.
    fn name(&self) -> &'static str;
}

impl StreamingRequest for SqlRequest {
    type Reply = SqlReply;

    fn name(&self) -> &'static str {
        "synod.compute.v1.Compute/Sql"
    }
}

impl StreamingRequest for MapReduceRequest {
    type Reply = MapReduceReply;

    fn name(&self) -> &'static str {
        "synod.compute.v1.Compute/MapReduce"
    }
}

impl StreamingRequest for Call {
    type Reply = JobList;

    fn name(&self) -> &'static str {
        match self {
            Self::List => "synod.compute.v1.Jobs/List",
            Self::Show(_) => "synod.compute.v1.Jobs/Show",
            Self::Cancel(_) => "synod.compute.v1.Jobs/Cancel",
            Self::Wait(_) => "synod.compute.v1.Jobs/Wait",
        }
    }
}
