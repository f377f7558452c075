//! The steps around the vote: the coordinator's, prepares, deletions and the clean-up.

use super::state::{Ballot, Group, Phase, State, Vote};
use super::{Rule, Step, ThreePhase};
use crate::commit::{Fate, Part};

type Steps = Vec<(Step, State)>;

impl ThreePhase {
    pub(super) fn coordinator_steps(&self, state: &State, out: &mut Steps) {
        if state.has_given_up {
            return;
        }
        let has_proposed = state.ballots[0].phase != Phase::Unused;
        // The replies to the prepares may be old: a resolver may have aborted since.
        let have_prepared = !state.has_refusal
            && state.groups[..self.participants].iter().all(|it| it.part != Part::Waiting);
        if !has_proposed && (have_prepared || !self.obeys(Rule::PrepareAll)) {
            let vote = Vote { ballot: 0, fate: Fate::Committed };
            let (phase, quorum) = (Phase::Accepting, self.usual_quorum());
            let ballot = Ballot { phase, quorum, vote, ..Ballot::default() };
            out.push((Step::PreCommit, state.with(|it| it.ballots[0] = ballot)));
        }
        if !has_proposed || !self.obeys(Rule::AbortBeforeProposal) {
            out.push((Step::GiveUp, state.with(|it| it.has_given_up = true)));
        }
    }

    pub(super) fn participant_steps(&self, state: &State, group: usize, out: &mut Steps) {
        let Group { part, has_floor, is_deleted, .. } = state.groups[group];
        let with_part = |part| state.with(|it| it.groups[group].part = part);
        if part == Part::Waiting {
            if !has_floor || !self.obeys(Rule::FloorRefusesPrepares) {
                out.push((Step::Prepare(group + 1), with_part(Part::Prepared)));
            }
            let refused = with_part(Part::Aborted).with(|it| it.has_refusal = true);
            out.push((Step::Refuse(group + 1), refused));
        }
        if part == Part::Prepared && state.has_given_up {
            out.push((Step::Drop(group + 1), with_part(Part::Aborted)));
        }
        if !is_deleted && state.deleted() < self.deletions {
            let deleted = state.with(|it| it.groups[group].is_deleted = true);
            out.push((Step::Delete(group + 1), deleted));
        }
    }

    /// A floor can rise at any time, because the clean-up of other attempts raises it, too.
    pub(super) fn clean_up_steps(&self, state: &State, group: usize, out: &mut Steps) {
        let Group { promised, accepted, has_floor, .. } = state.groups[group];
        if !has_floor {
            let raised = state.with(|it| it.groups[group].has_floor = true);
            out.push((Step::RaiseFloor(group + 1), raised));
        }
        if (promised > 0 || accepted != Vote::default()) && self.is_over(state) {
            let removed = Group {
                promised: 0,
                accepted: Vote::default(),
                has_floor: has_floor || self.obeys(Rule::RaiseOwnFloor),
                ..state.groups[group]
            };
            out.push((Step::RemoveVote(group + 1), state.with(|it| it.groups[group] = removed)));
        }
    }

    /// A node asks one participant after the other. One step does here, because each answer stays
    /// true once the floor is raised.
    fn is_over(&self, state: &State) -> bool {
        state.groups[..self.participants].iter().filter(|it| !it.is_deleted).all(|it| {
            (it.has_floor || !self.obeys(Rule::RaiseFloors))
                && (it.part != Part::Prepared || !self.obeys(Rule::RemoveWhenResolved))
        })
    }
}
