//! Checks that the outcome which each client received agrees with the logs, and that an id has one outcome.

use super::{Checked, Committed, Evidence};
use crate::history::Response;
use crate::transaction_history::CommitRequest;
use crate::violation::{Property, Violation};
use std::collections::BTreeSet;
use synod_consensus::GroupId;
use synod_mvcc::{Refusal, Revision};
use synod_transaction::Outcome;

/// A request, and all that have its id.
struct Requests<'a> {
    evidence: Evidence<'a>,
    own: usize,
    /// Those with its id, itself included.
    all: &'a [usize],
    /// Their commits.
    committed: Vec<&'a Committed<'a>>,
}

/// The requests in `excused` have lost a majority of their voters.
pub(super) fn check(
    evidence: Evidence<'_>,
    committed: &[Committed<'_>],
    excused: &BTreeSet<usize>,
) -> Checked {
    let by_id = evidence.transaction_history.by_id();
    for (own, request) in evidence.transaction_history.commits.iter().enumerate() {
        let alone = [own];
        let all = request.id().map_or(&alone[..], |id| &by_id[id]);
        let committed = committed.iter().filter(|it| all.contains(&it.request)).collect();
        let requests = Requests { evidence, own, all, committed };
        if requests.committed.len() > 1 || !(excused.contains(&own) || requests.agree()) {
            return Err(requests.violation());
        }
    }
    Ok(())
}

impl Requests<'_> {
    fn get(&self, index: usize) -> &CommitRequest {
        &self.evidence.transaction_history.commits[index]
    }

    /// Whether a request is this one, a copy of it, or the one that this one asks about.
    fn is_same(&self, other: usize) -> bool {
        let hash = |index| self.get(index).spec.id.as_ref().and_then(|id| id.request.as_ref());
        hash(self.own).is_none_or(|own| hash(other) == Some(own))
    }

    fn agree(&self) -> bool {
        let commit = self.committed.first();
        let is_own = commit.is_some_and(|it| it.request == self.own);
        let same = commit.filter(|it| self.is_same(it.request));
        match self.get(self.own).outcome() {
            Some(Outcome::Committed { revision, is_repeated }) => same.is_some_and(|commit| {
                let entry = commit.written.get(&GroupId::DEFAULT);
                (is_own || is_repeated)
                    && revision == entry.map_or(Revision(0), |it| it.applied.revision)
            }),
            Some(Outcome::Failed { condition, .. }) => {
                commit.is_none() && self.has_failed(condition)
            }
            Some(Outcome::IdTaken) => {
                same.is_none() && self.all.iter().any(|it| !self.is_same(*it))
            }
            Some(Outcome::Aborted(..)) => !is_own,
            Some(Outcome::Unknown) | None => true,
        }
    }

    /// Whether there is a cause for this failure, and no response reports another outcome.
    fn has_failed(&self, condition: u32) -> bool {
        let differs = |other: &usize| matches!(self.get(*other).outcome(), Some(Outcome::Failed { condition: told, .. }) if told != condition);
        let is_cause = |other: &usize| match condition {
            0 => self.get(*other).spec.parts.is_empty(),
            _ => self.is_same(*other) && self.was_refused(self.get(*other), condition),
        };
        self.all.iter().any(is_cause) && !self.all.iter().any(differs)
    }

    /// Whether a group has refused a request because of the condition with this number.
    fn was_refused(&self, request: &CommitRequest, condition: u32) -> bool {
        request.operations.iter().any(|operation| {
            let operation = &self.evidence.history.operations()[*operation];
            let Response::Applied { applied, .. } = &operation.response else { return false };
            let Err(Refusal::ConditionFailed { at }) = applied.result else { return false };
            let part = request.spec.parts.get(&operation.group);
            part.is_some_and(|part| part.condition_numbers.get(at) == Some(&condition))
        })
    }

    fn violation(&self) -> Violation {
        let request = self.get(self.own);
        let told: Vec<_> = self.all.iter().map(|it| (it, self.get(*it).outcome())).collect();
        let committed: Vec<usize> = self.committed.iter().map(|it| it.request).collect();
        let detail = format!(
            "the requests {committed:?} took effect, and clients received {told:?}; request {} is {:?}",
            self.own, request.spec
        );
        Violation { property: Property::Atomicity, at: request.invoked, detail }
    }
}
