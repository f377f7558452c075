//! The steps of ballots.

use super::state::{Ballot, Group, Phase, RESOLVERS_MAX, State, Vote};
use super::{Reply, Rule, Step, ThreePhase};
use crate::commit::{Fate, Part};

type Steps = Vec<(Step, State)>;

/// Added to the number of a ballot with a reduced quorum.
const REDUCED: u8 = RESOLVERS_MAX as u8;

impl ThreePhase {
    pub(super) fn usual_quorum(&self) -> u8 {
        (self.majority() - usize::from(!self.obeys(Rule::Majority))) as u8
    }

    /// Resolvers choose their numbers freely, also equal ones. One that has not learned of
    /// deletions still asks for a majority.
    pub(super) fn begin_steps(&self, state: &State, out: &mut Steps) {
        let is_unused = |proposer: &usize| state.ballots[*proposer].phase == Phase::Unused;
        let Some(proposer) = (1..=self.resolvers).find(is_unused) else { return };
        if state.groups.iter().all(|it| it.part == Part::Waiting) {
            return;
        }
        for number in 1..=self.resolvers as u8 {
            let (phase, quorum) = (Phase::Promising, self.usual_quorum());
            let ballot = Ballot { phase, number, quorum, ..Ballot::default() };
            let begun = state.with(|it| it.ballots[proposer] = ballot);
            out.push((Step::Begin(proposer, number, false), begun));
            if !self.has_majority(state) {
                out.push((Step::Begin(proposer, number, true), self.reduced(begun, proposer)));
            }
        }
    }

    fn reduced(&self, mut state: State, proposer: usize) -> State {
        state.ballots[proposer].quorum = (self.voters() - state.deleted()) as u8;
        if self.obeys(Rule::ReducedBallotsWin) {
            state.ballots[proposer].number += REDUCED;
        }
        state.groups.iter_mut().for_each(|it| it.is_left_out[proposer] = it.is_deleted);
        state
    }

    /// The requests of a proposer's earlier phases can still arrive.
    pub(super) fn voter_steps(
        &self,
        state: &State,
        group: usize,
        proposer: usize,
        out: &mut Steps,
    ) {
        let (voter, ballot) = (state.groups[group], state.ballots[proposer]);
        if ballot.phase == Phase::Unused || voter.is_left_out[proposer] {
            return;
        }
        let mut answer = |step: fn(usize, usize, Reply) -> Step, phase, voter: Group| {
            let after = state.with(|it| it.groups[group] = voter);
            out.push((step(group + 1, proposer, Reply::Lost), after));
            if ballot.phase == phase {
                let counted = self.counted(after, group, proposer);
                out.push((step(group + 1, proposer, Reply::Arrives), counted));
            }
        };
        if proposer > 0 && self.may_promise(&voter, &ballot) {
            answer(Step::Promise, Phase::Promising, Group { promised: ballot.number, ..voter });
        }
        if ballot.phase >= Phase::Accepting && self.may_accept(&voter, &ballot) {
            answer(Step::Accept, Phase::Accepting, accepting(voter, &ballot));
        }
        if ballot.phase == Phase::Chosen && voter.part == Part::Prepared {
            let applied = self.applying(voter, &ballot);
            let after = applied.map(|voter| state.with(|it| it.groups[group] = voter));
            out.extend(after.map(|after| (Step::Apply(group + 1, proposer), after)));
        }
    }

    fn may_promise(&self, voter: &Group, ballot: &Ballot) -> bool {
        ballot.number > voter.promised
            || (ballot.number == voter.promised && !self.obeys(Rule::PromiseOnce))
    }

    fn may_accept(&self, voter: &Group, ballot: &Ballot) -> bool {
        let is_below_floor = ballot.number == 0 && voter.has_floor;
        (ballot.number >= voter.promised || !self.obeys(Rule::KeepPromises))
            && (!is_below_floor || !self.obeys(Rule::FloorRefusesBallotZero))
    }

    /// The participant after it has applied a chosen decision; `None` if it refuses.
    fn applying(&self, voter: Group, ballot: &Ballot) -> Option<Group> {
        let resolved = Group { part: voter.part.resolved(ballot.vote.fate), ..voter };
        if ballot.number < voter.promised {
            return (!self.obeys(Rule::ApplyKeepsPromises)).then_some(resolved);
        }
        Some(if self.obeys(Rule::ApplyAccepts) { accepting(resolved, ballot) } else { resolved })
    }

    /// The state after a proposer has got a group's reply. A quorum ends its phase.
    fn counted(&self, mut state: State, group: usize, proposer: usize) -> State {
        state.groups[group].is_counted[proposer] = true;
        let (voter, ballot) = (state.groups[group], &mut state.ballots[proposer]);
        ballot.saw_floor |= voter.has_floor && proposer > 0;
        let adopts = self.obeys(Rule::AdoptHighest) || ballot.vote == Vote::default();
        if ballot.phase == Phase::Promising && adopts {
            ballot.vote = ballot.vote.max(voter.accepted);
        }
        let replies = state.groups.iter().filter(|it| it.is_counted[proposer]).count();
        if replies >= usize::from(ballot.quorum) {
            ballot.vote = Vote { ballot: ballot.number, fate: ballot.vote.fate.max(Fate::Aborted) };
            ballot.phase =
                if ballot.phase == Phase::Promising { Phase::Accepting } else { Phase::Chosen };
            state.groups.iter_mut().for_each(|it| it.is_counted[proposer] = false);
        }
        state
    }
}

fn accepting(voter: Group, ballot: &Ballot) -> Group {
    Group { promised: voter.promised.max(ballot.number), accepted: ballot.vote, ..voter }
}
