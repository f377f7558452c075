//! Requests of clients, and the responses to them.

use crate::time::Micros;
use std::collections::BTreeMap;
use synod_consensus::{GroupId, LogIndex, Origin};
use synod_group::Outcome;
use synod_mvcc::ClaimStatus;
use synod_mvcc::{Applied, Command, LeaseId, Range, RangeReply, Refusal, Revision, TransactionId};
use synod_transaction::{Found, Query, Response as TaskResponse, Snapshot};

/// A request of a client, and the response.
#[derive(Clone, Debug)]
pub struct Operation {
    /// Index of the client.
    pub client: usize,
    /// The group that received the request.
    pub group: GroupId,
    /// The request.
    pub client_request: ClientRequest,
    /// When the client sent the request.
    pub invoked: Micros,
    /// When the client received the response, if it did.
    pub ended: Option<Micros>,
    /// The response.
    pub response: Response,
    /// Minimum log position of the response: the highest that any response had shown when the
    /// request was sent.
    pub not_before: LogIndex,
}

/// A request of a client.
#[derive(Clone, Debug)]
pub enum ClientRequest {
    /// Replicates a command.
    Command {
        /// The command.
        command: Command,
        /// Origin of the proposal, if the group accepted it.
        origin: Option<Origin>,
    },
    /// Reads a range.
    Read(Range),
    /// Renews a lease.
    Renew(LeaseId),
    /// Reads for a transaction over several groups.
    Query(Query),
    /// Looks at the queue of a lock on behalf of a lock client.
    Look {
        /// Index of the lock client.
        lock_client: usize,
    },
}

/// The response to a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Response {
    /// No response yet.
    Nothing,
    /// The result of a command.
    Applied {
        /// Log position of the command.
        index: LogIndex,
        /// Result of the command.
        applied: Applied,
    },
    /// The result of reading a range.
    Read {
        /// Log position of the state that was read.
        index: LogIndex,
        /// Newest revision of that state.
        revision: Revision,
        /// The range, or why it was refused.
        reply: Result<RangeReply, Refusal>,
    },
    /// The result of a query.
    Queried {
        /// Log position of the state that was read.
        index: LogIndex,
        /// What was found.
        response: TaskResponse,
    },
    /// Whether a claim holds its lock.
    Looked {
        /// Log position of the state that was examined.
        index: LogIndex,
        /// Newest revision of that state.
        revision: Revision,
        /// The status of the claim.
        look: ClaimStatus,
    },
    /// The lease lives this many seconds from the request on. `None` if it does not exist.
    Renewed(Option<i64>),
    /// Any other outcome.
    Ended(Outcome),
    /// The store went down before it responded.
    ConnectionLost,
}

impl Response {
    /// Returns the intent that blocked the request, if there was one.
    #[must_use]
    pub fn blocking_intent(&self) -> Option<TransactionId> {
        let refusal = match self {
            Self::Applied { applied, .. } => applied.result.as_ref().err(),
            Self::Read { reply, .. } => reply.as_ref().err(),
            Self::Queried { response: TaskResponse::Found(Found::Keys(keys)), .. } => {
                return keys.as_ref().err().copied();
            }
            _ => None,
        };
        match refusal {
            Some(Refusal::BlockedByIntent(owner)) => Some(*owner),
            _ => None,
        }
    }

    /// Returns the keys that a query has found, and the log position of their state.
    #[must_use]
    pub fn keys(&self) -> Option<(LogIndex, &Snapshot)> {
        match self {
            Self::Queried { index, response: TaskResponse::Found(Found::Keys(Ok(snapshot))) } => {
                Some((*index, snapshot))
            }
            _ => None,
        }
    }

    /// Returns the log position that, according to the response, was reached.
    #[must_use]
    pub fn index(&self) -> Option<LogIndex> {
        match self {
            Self::Applied { index, .. }
            | Self::Read { index, .. }
            | Self::Queried { index, .. }
            | Self::Looked { index, .. } => Some(*index),
            Self::Nothing | Self::Renewed(_) | Self::Ended(_) | Self::ConnectionLost => None,
        }
    }
}

/// All requests of all clients, in the order they were sent.
#[derive(Clone, Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
    /// The highest position of each group that any response has shown.
    reached: BTreeMap<GroupId, LogIndex>,
}

impl History {
    /// Records a request, and returns its index.
    pub fn invoke(
        &mut self,
        client: usize,
        group: GroupId,
        client_request: ClientRequest,
        now: Micros,
    ) -> usize {
        let not_before = self.reached(group);
        self.operations.push(Operation {
            client,
            group,
            client_request,
            invoked: now,
            ended: None,
            response: Response::Nothing,
            not_before,
        });
        self.operations.len() - 1
    }

    /// Records the response to an operation.
    ///
    /// # Panics
    /// If there already is one: every request has one outcome.
    pub fn end(&mut self, operation: usize, response: Response, now: Micros) {
        let it = &mut self.operations[operation];
        assert!(
            it.ended.is_none(),
            "operation {operation} has a second outcome: {response:?}, {it:?}"
        );
        let reached = self.reached.entry(it.group).or_default();
        *reached = (*reached).max(response.index().unwrap_or_default());
        it.response = response;
        it.ended = Some(now);
    }

    /// Returns the highest position of a group that any response has shown.
    #[must_use]
    pub fn reached(&self, group: GroupId) -> LogIndex {
        self.reached.get(&group).copied().unwrap_or_default()
    }

    /// Records the origin of a proposed command.
    pub fn named(&mut self, operation: usize, name: Origin) {
        if let ClientRequest::Command { origin, .. } =
            &mut self.operations[operation].client_request
        {
            *origin = Some(name);
        }
    }

    /// Returns the operations on one group.
    pub fn of(&self, group: GroupId) -> impl Iterator<Item = &Operation> {
        self.operations.iter().filter(move |operation| operation.group == group)
    }

    /// Returns all operations.
    #[must_use]
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }
}
