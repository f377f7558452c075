//! The client of a recovery run. It proposes at regular intervals to every store that claims to
//! lead, without waiting for earlier responses, and immediately to a new leader. It records when
//! proposals complete.

use std::collections::VecDeque;
use synod_consensus::{Ballot, LogIndex};

/// Proposals to one leader since the failure that have not completed.
#[derive(Default, Debug)]
pub(super) struct PendingProposals {
    pub(super) ballot: Ballot,
    uncommitted: VecDeque<LogIndex>,
    unanswered: VecDeque<LogIndex>,
}

impl PendingProposals {
    /// Records that a store leads under `ballot`. Returns whether that is new.
    pub(super) fn led_by(&mut self, ballot: Ballot) -> bool {
        let new = self.ballot != ballot;
        if new {
            *self = Self { ballot, ..Self::default() };
        }
        new
    }

    pub(super) fn add(&mut self, index: LogIndex) {
        self.uncommitted.push_back(index);
        self.unanswered.push_back(index);
    }

    /// Removes the proposals up to `index`. Returns whether there were any.
    fn reached(proposals: &mut VecDeque<LogIndex>, index: LogIndex) -> bool {
        let before = proposals.len();
        while proposals.pop_front_if(|it| *it <= index).is_some() {}
        proposals.len() < before
    }
}

/// When proposals that were made since the failure completed, in microseconds.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Completions {
    /// The first time, if there was any.
    pub(super) first_at: Option<u64>,
    pub(super) last_at: Option<u64>,
    /// The longest time without a completion, up to `last_at`.
    pub(super) longest: u64,
}

impl Completions {
    fn note(&mut self, since: u64, now: u64) {
        self.first_at.get_or_insert(now);
        self.longest = self.longest_at(since, now);
        self.last_at = Some(now);
    }

    /// Returns the longest time without a completion between `since` and `now`.
    pub(super) fn longest_at(&self, since: u64, now: u64) -> u64 {
        self.longest.max(now - self.last_at.unwrap_or(since))
    }
}

/// What the client observed since the failure.
#[derive(Default, Debug)]
pub(super) struct Client {
    /// Time of the failure. Nothing is recorded before it.
    pub(super) since: Option<u64>,
    /// When proposals were known to be committed at their leader.
    pub(super) committed: Completions,
    /// When the leader could also apply them and respond.
    pub(super) answered: Completions,
    /// Number of times that a store became leader.
    pub(super) elections: u64,
}

impl Client {
    /// Records up to where a leader has committed and may apply its log.
    pub(super) fn note(
        &mut self,
        now: u64,
        pending: &mut PendingProposals,
        committed: LogIndex,
        applicable: LogIndex,
    ) {
        let Some(since) = self.since else { return };
        if PendingProposals::reached(&mut pending.uncommitted, committed) {
            self.committed.note(since, now);
        }
        if PendingProposals::reached(&mut pending.unanswered, applicable) {
            self.answered.note(since, now);
        }
    }
}
