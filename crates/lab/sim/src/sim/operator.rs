//! An operator who acts during the fault phase: transfers leadership; adds, promotes, demotes,
//! replaces and removes stores; changes quorum sizes. The only rule is that of
//! `docs/reference/fault-model.md`: a membership must have a quorum without the lost stores.

use super::{Checked, Sim, Waiting};
use crate::history::Response;
use crate::membership_tracker::{can_do_without, promoted};
use crate::network::StoreIndex;
use crate::schedule::Event;
use std::time::Duration;
use synod_consensus::{Change, GroupId, Membership, QuorumSizes, Role, StoreId};
use synod_group::{Consensus, Input, Outcome};

/// How long an operator waits for a result.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(3);
/// Minimum number of voters that an operator keeps.
const VOTERS_MIN: usize = 2;
/// Maximum number of voters that an operator keeps.
const VOTERS_MAX: usize = 7;

/// A request of an operator.
enum Act {
    Transfer(StoreId),
    Change(Change),
}

impl Sim {
    /// Performs an action of the operator, and schedules the next one.
    pub(super) fn operate(&mut self) -> Checked {
        if !self.faults_active {
            return Ok(());
        }
        let every = self.scenario.operate_every;
        let next = self.now.plus(self.operator.between(every / 2, every * 3 / 2));
        self.schedule.add(next, Event::Operate);
        let group = if self.operator.one_in(5) { GroupId::META } else { GroupId::DEFAULT };
        let Some((place, membership)) = self.addressed(group) else { return Ok(()) };
        let Some(act) = self.draw_act(group, place, &membership) else { return Ok(()) };
        self.order(place, group, &act)?;
        self.inject_fault_after(place, &membership, &act)
    }

    /// Returns the store that receives the operator's request, and its membership. It usually
    /// claims to lead.
    fn addressed(&mut self, group: GroupId) -> Option<(StoreIndex, Membership)> {
        let any = self.operator.one_in(10);
        let up: Vec<StoreIndex> =
            (0..self.stores.len()).filter(|place| self.is_up(*place)).collect();
        let leads = |place: &StoreIndex| self.leads(*place, group);
        let candidates: Vec<StoreIndex> =
            up.into_iter().filter(|place| any || leads(place)).collect();
        if candidates.is_empty() {
            return None;
        }
        let place = *self.operator.pick(&candidates);
        let process = self.stores[place].process.as_ref()?;
        Some((place, process.members[&group].group().replica().membership().clone()))
    }

    /// Returns whether a store claims to lead a group.
    pub(crate) fn leads(&self, place: StoreIndex, group: GroupId) -> bool {
        let process = self.stores[place].process.as_ref();
        let member = process.and_then(|process| process.members.get(&group));
        member.is_some_and(|it| it.group().replica().soft_state().role == Role::Leader)
    }

    fn draw_act(
        &mut self,
        group: GroupId,
        place: StoreIndex,
        membership: &Membership,
    ) -> Option<Act> {
        let kinds = self.scenario.operator;
        if kinds.transfer && (!kinds.membership || self.operator.one_in(3)) {
            let voters: Vec<StoreId> = membership.voters.iter().copied().collect();
            return Some(Act::Transfer(*self.operator.pick(&voters)));
        }
        if kinds.quorums && (!kinds.membership || self.operator.one_in(4)) {
            let change = self.draw_quorums(membership);
            return self.prudent(group, membership, change).then_some(Act::Change(change));
        }
        if !kinds.membership {
            return None;
        }
        let lost = self.lost();
        let dead = membership.stores().find(|store| lost.contains(store));
        let change = match dead {
            Some(dead) if self.operator.one_in(2) => Change::Remove(dead),
            // A store that hosts groups stays in group 0, which says what it has to do.
            _ if group == GroupId::META && self.scenario.created_groups > 0 => {
                Change::AddVoter(self.draw_other(membership)?)
            }
            _ => self.draw_change(place, membership)?,
        };
        self.prudent(group, membership, change).then_some(Act::Change(change))
    }

    fn draw_quorums(&mut self, membership: &Membership) -> Change {
        let voters = membership.voters.len() as u64;
        let commit = self.operator.between(1, voters);
        let elect = self.operator.between(voters + 1 - commit, voters);
        let sizes = QuorumSizes { elect: elect as u8, commit: commit as u8 };
        Change::Quorums((!self.operator.one_in(3)).then_some(sizes))
    }

    /// Returns a store that is not in the membership.
    fn draw_other(&mut self, membership: &Membership) -> Option<StoreId> {
        let lost = self.lost();
        let others = self.stores.iter().map(|store| store.id);
        let others = others.filter(|it| !membership.stores().any(|member| member == *it));
        let others: Vec<StoreId> = others.filter(|it| !lost.contains(it)).collect();
        (!others.is_empty()).then(|| *self.operator.pick(&others))
    }

    fn draw_change(&mut self, place: StoreIndex, membership: &Membership) -> Option<Change> {
        let voters: Vec<StoreId> = membership.voters.iter().copied().collect();
        let learners: Vec<StoreId> = membership.learners.iter().copied().collect();
        let voter = if self.operator.one_in(4) {
            // Leaders that remove themselves are the interesting case.
            self.stores[place].id
        } else {
            *self.operator.pick(&voters)
        };
        let pick = |random: &mut crate::random::Random, from: &[StoreId]| {
            (!from.is_empty()).then(|| *random.pick(from))
        };
        let learner = pick(&mut self.operator, &learners);
        let other = self.draw_other(membership);
        match self.operator.below(12) {
            0 => other.map(Change::AddLearner),
            1..=3 => other.or(learner).map(Change::AddVoter),
            4 | 5 => learner.map(Change::Promote),
            6 => Some(Change::Demote(voter)),
            7 | 8 => {
                Some(Change::Remove(learner.filter(|_| voter.0.is_multiple_of(2)).unwrap_or(voter)))
            }
            _ => learner.map(|learner| Change::Replace { voter, learner }),
        }
    }

    /// Returns whether an operator who knows which stores are lost would request this change.
    /// Changes that are invalid are requested, too, because they must be refused.
    pub(crate) fn prudent(&self, group: GroupId, before: &Membership, change: Change) -> bool {
        let lost = self.lost();
        let Ok(next) = before.changed(change) else { return true };
        let voters = next.voters.len();
        let shrinks = voters < before.voters.len();
        let promoted = promoted(&next);
        (!shrinks || voters >= VOTERS_MIN)
            && voters + next.promoting.len() <= VOTERS_MAX
            && can_do_without(&next, &lost)
            && can_do_without(&promoted, &lost)
            && self.reference_logs[&group].membership_tracker.survives_without(&lost)
    }

    fn order(&mut self, place: StoreIndex, group: GroupId, act: &Act) -> Checked {
        match act {
            Act::Transfer(to) => {
                let request = self.number();
                let deadline = self.stores[place].now(self.now).after(OPERATOR_TIMEOUT);
                self.waiting.insert((place, request), Waiting::Operator { group, origin: None });
                self.input(place, group, Input::Transfer { request, to: *to, deadline })
            }
            Act::Change(change) => self.change_membership(place, group, *change),
        }
    }

    /// Requests a change of membership from a store.
    pub(crate) fn change_membership(
        &mut self,
        place: StoreIndex,
        group: GroupId,
        change: Change,
    ) -> Checked {
        let request = self.number();
        let now = self.stores[place].now(self.now);
        let deadline = now.after(OPERATOR_TIMEOUT);
        let Some(member) = self.member(place, group) else { return Ok(()) };
        member.handle(now, Input::ChangeMembership { request, change, deadline });
        let origin = Some(member.group().last_origin());
        self.waiting.insert((place, request), Waiting::Operator { group, origin });
        self.pump(place, group)
    }

    /// Handles the response to an operator.
    pub(super) fn on_operator_response(
        &mut self,
        group: GroupId,
        origin: Option<synod_consensus::Origin>,
        response: &Response,
    ) {
        let outcome = if let Response::Ended(outcome) = response { Some(outcome) } else { None };
        match (outcome, origin) {
            (Some(Outcome::Done), Some(_)) => self.counters.changes += 1,
            (Some(Outcome::Done), None) => self.counters.transfers += 1,
            (Some(Outcome::Refused(_)), Some(origin)) => {
                self.counters.changes_refused += 1;
                self.refused_changes.insert((group, origin));
            }
            _ => {}
        }
    }

    /// May inject a fault at the worst moment: cuts off or stops the leader while only some stores
    /// have the change, or partitions the two halves of a joint membership.
    fn inject_fault_after(&mut self, place: StoreIndex, before: &Membership, act: &Act) -> Checked {
        let faults = self.scenario.faults;
        let soon = self.operator.below(4 * self.scenario.links.delay_max + 2_000);
        match self.operator.below(8) {
            0 if faults.partition => self.cut_off(place),
            1 if faults.partition => self.part_halves(before, act),
            2 if faults.crash || faults.leader_crash => {
                let incarnation = self.stores[place].incarnation;
                self.schedule.add(self.now.plus(soon), Event::LosePower(place, incarnation));
            }
            _ => {}
        }
        Ok(())
    }

    fn cut_off(&mut self, place: StoreIndex) {
        for other in (0..self.stores.len()).filter(|other| *other != place) {
            self.network.cut_both(place, other);
        }
        self.heal_later();
    }

    /// Partitions the new voters, except for one, from all other stores.
    fn part_halves(&mut self, before: &Membership, act: &Act) {
        let Act::Change(change) = act else { return };
        let Ok(next) = before.changed(*change) else { return };
        let keeps = *self.operator.pick(&next.voters.iter().copied().collect::<Vec<_>>());
        let side = |store: StoreId| next.voters.contains(&store) && store != keeps;
        let stores: Vec<StoreId> = self.stores.iter().map(|store| store.id).collect();
        for (a, b) in stores.iter().flat_map(|a| stores.iter().map(move |b| (*a, *b))) {
            if side(a) != side(b) {
                self.network.cut_both(super::index_of(a), super::index_of(b));
            }
        }
        self.heal_later();
    }

    /// Checks that no refused change was committed.
    ///
    /// # Errors
    /// Returns the first one that was.
    pub(crate) fn check_operator(&self) -> Checked {
        let done = |(group, origin): &&_| self.reference_logs[group].holds(*origin);
        let Some((group, origin)) = self.refused_changes.iter().find(done) else { return Ok(()) };
        let detail = format!("the change {origin:?} of {group:?} was refused, but is committed");
        let property = crate::violation::Property::ProposalFate;
        Err(crate::violation::Violation { property, at: self.now, detail })
    }

    /// Disconnects watchers from stores that left the group, because these receive no updates.
    pub(super) fn leave_watchers_of_others(&mut self) {
        let members = self.members(GroupId::DEFAULT);
        for watcher in &mut self.watchers {
            if watcher.place().is_some_and(|place| !members.contains(&place)) {
                watcher.disconnect();
            }
        }
    }

    /// Returns a store for a request: usually a member, and always one when the faults have ended.
    pub(crate) fn any_member(&mut self, group: GroupId) -> StoreIndex {
        let members: Vec<StoreIndex> = self.members(group).into_iter().collect();
        if self.faults_active && self.random.one_in(8) || members.is_empty() {
            return self.random.below(self.stores.len() as u64) as StoreIndex;
        }
        *self.random.pick(&members)
    }
}
