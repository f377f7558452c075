//! Divides clients' commands into turns of the core, so that a group with large ones does not hold up heartbeats.

use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_group::Proposal;

/// The commands of each group, in order.
type Proposals = BTreeMap<GroupId, Vec<Proposal>>;

/// The commands that wait for a later turn. Their number is limited with that of all requests.
#[derive(Debug, Default)]
pub(super) struct ProposalTurns(Proposals);

impl ProposalTurns {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Lets these commands wait behind the earlier ones.
    pub(super) fn hold(&mut self, new: Proposals) {
        for (group, mut proposals) in new {
            self.0.entry(group).or_default().append(&mut proposals);
        }
    }

    /// Returns what each group proposes now: the oldest commands, of about `turn_bytes`. `new` come last.
    pub(super) fn take(&mut self, mut new: Proposals, turn_bytes: usize) -> Proposals {
        for (group, mut earlier) in std::mem::take(&mut self.0) {
            let later = new.entry(group).or_default();
            earlier.append(later);
            *later = earlier;
        }
        for (group, proposals) in &mut new {
            let mut bytes = 0;
            let exceeds = |proposal: &Proposal| {
                bytes += proposal.payload.len();
                bytes > turn_bytes
            };
            // A command that is larger than a turn has one of its own.
            let taken = proposals.iter().position(exceeds).map(|taken| taken.max(1));
            if let Some(taken) = taken.filter(|taken| *taken < proposals.len()) {
                self.0.insert(*group, proposals.split_off(taken));
            }
        }
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_consensus::Instant;
    use synod_group::RequestId;

    const TURN_BYTES: usize = 1 << 20;

    fn proposals(group: u64, numbers: impl IntoIterator<Item = u64>, bytes: usize) -> Proposals {
        let proposal =
            |number| Proposal::new(RequestId(number), vec![7; bytes].into(), Instant::NEVER);
        BTreeMap::from([(GroupId(group), numbers.into_iter().map(proposal).collect())])
    }

    fn requests(taken: &Proposals) -> Vec<(u64, Vec<u64>)> {
        let requests =
            |proposals: &Vec<Proposal>| proposals.iter().map(|it| it.request.0).collect();
        taken.iter().map(|(group, proposals)| (group.0, requests(proposals))).collect()
    }

    #[test]
    fn large_commands_take_turns_in_order_and_small_ones_do_not_wait() {
        let mut turns = ProposalTurns::default();
        let mut new = proposals(1, 1..=3, TURN_BYTES / 2 + 1);
        new.append(&mut proposals(2, 4..=5, 100));
        assert_eq!(requests(&turns.take(new, TURN_BYTES)), [(1, vec![1]), (2, vec![4, 5])]);
        let later = proposals(1, [6], 100);
        assert_eq!(requests(&turns.take(later, TURN_BYTES)), [(1, vec![2])]);
        assert!(!turns.is_empty());
        assert_eq!(requests(&turns.take(Proposals::new(), TURN_BYTES)), [(1, vec![3, 6])]);
        assert!(turns.is_empty());
    }

    #[test]
    fn held_commands_keep_their_order() {
        let mut turns = ProposalTurns::default();
        turns.hold(proposals(1, 1..=2, 100));
        turns.hold(proposals(1, [3], 100));
        assert_eq!(
            requests(&turns.take(proposals(1, [4], 100), TURN_BYTES)),
            [(1, vec![1, 2, 3, 4])]
        );
    }

    #[test]
    fn a_command_that_is_larger_than_a_turn_is_taken() {
        let mut turns = ProposalTurns::default();
        let new = proposals(1, 1..=2, 2 * TURN_BYTES);
        assert_eq!(requests(&turns.take(new, TURN_BYTES)), [(1, vec![1])]);
        assert_eq!(requests(&turns.take(Proposals::new(), TURN_BYTES)), [(1, vec![2])]);
        assert!(turns.is_empty());
    }
}
