//! What clients and operators asked of several groups at once, and what they were told.

use crate::time::Micros;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{GroupId, LogIndex};
use synod_transaction::{Outcome, Snapshot, Spec};

/// A request to commit. One without parts asks for the outcome of an id.
#[derive(Clone, Debug)]
pub(crate) struct CommitRequest {
    /// Its conditions and writes.
    pub spec: Spec,
    /// The log position at which the client read the keys of its conditions.
    pub read_at: BTreeMap<GroupId, LogIndex>,
    /// When the client sent it.
    pub invoked: Micros,
    /// The requests of its coordinator to single groups.
    pub operations: Vec<usize>,
    /// When the client received which outcome.
    pub response: Option<(Micros, Outcome)>,
}

impl CommitRequest {
    /// The outcome that the client received.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        self.response.map(|(_, outcome)| outcome)
    }

    /// The key of its id.
    pub(crate) fn id(&self) -> Option<&Bytes> {
        self.spec.id.as_ref().map(|id| &id.key)
    }

    /// Whether the response says that no copy of the request will commit from now on.
    pub(crate) fn is_settled(&self) -> bool {
        matches!(
            self.outcome(),
            Some(Outcome::Committed { .. } | Outcome::Failed { .. } | Outcome::IdTaken)
        )
    }
}

/// The keys that a client has read in each group, and the log position of that state.
pub(crate) type Seen = BTreeMap<GroupId, (LogIndex, Snapshot)>;

/// A read of several groups as of one moment.
#[derive(Clone, Debug)]
pub(crate) struct ReadRequest {
    /// The keys.
    pub keys: BTreeMap<GroupId, Vec<Bytes>>,
    /// When the client sent it.
    pub invoked: Micros,
    /// The requests of its task to single groups.
    pub operations: Vec<usize>,
    /// When the client received which keys.
    pub response: Option<(Micros, Seen)>,
}

/// The request for which a task works.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Requester {
    /// The commit with this index.
    Commit(usize),
    /// The read with this index.
    Read(usize),
    /// None of a client.
    Node,
}

/// A change of rights that has returned.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Withdrawal {
    /// The group.
    pub group: GroupId,
    /// Older versions of its rights allow nothing any more.
    pub version: u64,
    /// When the change returned.
    pub at: Micros,
    /// The length of the group's log then.
    pub index: LogIndex,
}

/// A backup that has succeeded.
#[derive(Clone, Debug)]
pub(crate) struct Backup {
    /// When it ended.
    pub at: Micros,
    /// The log position of each group in it.
    pub states: BTreeMap<GroupId, LogIndex>,
}

/// All operations on several groups, each kind in the order of its requests.
#[derive(Default, Debug)]
pub(crate) struct TransactionHistory {
    pub commits: Vec<CommitRequest>,
    pub reads: Vec<ReadRequest>,
    pub withdrawals: Vec<Withdrawal>,
    pub backups: Vec<Backup>,
    /// The key spaces that were deleted, and when.
    pub deleted: BTreeMap<GroupId, Micros>,
}

impl TransactionHistory {
    /// Records an operation by which a task works for a request.
    pub(crate) fn note(&mut self, requester: Requester, operation: usize) {
        match requester {
            Requester::Commit(commit) => self.commits[commit].operations.push(operation),
            Requester::Read(read) => self.reads[read].operations.push(operation),
            Requester::Node => {}
        }
    }

    /// The indexes of the requests with each id.
    pub(crate) fn by_id(&self) -> BTreeMap<&Bytes, Vec<usize>> {
        let mut by_id: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, commit) in self.commits.iter().enumerate() {
            if let Some(id) = commit.id() {
                by_id.entry(id).or_default().push(index);
            }
        }
        by_id
    }

    /// The ids whose outcome no client knows.
    pub(crate) fn unsettled_ids(&self) -> Vec<Bytes> {
        let is_settled =
            |requests: &[usize]| requests.iter().any(|it| self.commits[*it].is_settled());
        let unsettled = self.by_id().into_iter().filter(|(_, requests)| !is_settled(requests));
        unsettled.map(|(id, _)| id.clone()).collect()
    }
}
