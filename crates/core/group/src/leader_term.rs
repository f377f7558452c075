//! Deduplicates forwarded proposals within one leader term, so that a leader takes each at most
//! once and reports "not taken" only if that is certain.

use std::collections::BTreeMap;
use synod_consensus::{Ballot, StoreId};

/// The proposals seen in this store's latest leader term, kept until its next term begins.
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderTerm {
    ballot: Ballot,
    /// For each sender, its incarnation and the last sequence number that was taken or refused.
    seen: BTreeMap<StoreId, (u64, u64)>,
}

/// Whether to take a forwarded proposal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    /// Take it: it is new and addressed to this term.
    New,
    /// Do not answer: it may have been taken before.
    MaybeTaken,
}

impl LeaderTerm {
    pub(crate) fn begin(&mut self, ballot: Ballot) {
        if self.ballot != ballot {
            *self = Self { ballot, seen: BTreeMap::new() };
        }
    }

    /// Checks a proposal addressed to `ballot`, and registers it if it is new.
    pub(crate) fn check(
        &mut self,
        ballot: Ballot,
        from: StoreId,
        incarnation: u64,
        sequence: u64,
    ) -> Verdict {
        if ballot != self.ballot {
            // Addressed to an earlier term, perhaps of an earlier process: it may have been taken.
            return Verdict::MaybeTaken;
        }
        let last = self.seen.entry(from).or_insert((incarnation, 0));
        let newer = (incarnation, sequence) > *last && incarnation >= last.0;
        if newer {
            *last = (incarnation, sequence);
            return Verdict::New;
        }
        Verdict::MaybeTaken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LED: Ballot = Ballot::new(3, StoreId(1));

    fn leader_term() -> LeaderTerm {
        let mut leader_term = LeaderTerm::default();
        leader_term.begin(LED);
        leader_term
    }

    #[test]
    fn a_proposal_that_comes_twice_is_taken_once() {
        let mut leader_term = leader_term();
        assert_eq!(leader_term.check(LED, StoreId(2), 1, 5), Verdict::New);
        assert_eq!(leader_term.check(LED, StoreId(2), 1, 5), Verdict::MaybeTaken);
        assert_eq!(leader_term.check(LED, StoreId(2), 1, 4), Verdict::MaybeTaken);
        assert_eq!(leader_term.check(LED, StoreId(3), 1, 5), Verdict::New);
    }

    #[test]
    fn what_was_meant_for_another_term_is_never_taken() {
        let mut leader_term = leader_term();
        assert_eq!(
            leader_term.check(Ballot::new(2, StoreId(1)), StoreId(2), 1, 1),
            Verdict::MaybeTaken
        );
    }

    #[test]
    fn a_sender_that_restarted_counts_from_one_again() {
        let mut leader_term = leader_term();
        assert_eq!(leader_term.check(LED, StoreId(2), 1, 9), Verdict::New);
        assert_eq!(leader_term.check(LED, StoreId(2), 2, 1), Verdict::New);
        assert_eq!(leader_term.check(LED, StoreId(2), 1, 10), Verdict::MaybeTaken);
    }
}
