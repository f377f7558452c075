//! Maintenance of leases by the leaders of simulated groups.

use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::network::StoreIndex;
use synod_consensus::GroupId;
use synod_group::{Evaluate, Input, Proposal, RequestId};

impl Sim {
    pub(super) fn is_keepers(&self, place: StoreIndex, request: RequestId) -> bool {
        matches!(self.waiting.get(&(place, request)), Some(Waiting::Keeper { .. }))
    }

    pub(super) fn propose_for_keeper(&mut self, place: StoreIndex, group: GroupId) -> Checked {
        if group == GroupId::META {
            return Ok(());
        }
        let now = self.stores[place].now(self.now);
        let request = self.number();
        let Some(member) = self.member(place, group) else { return Ok(()) };
        let taken = member.keeper.take_over(now, || member.keyspace.reader());
        taken.map_err(|fatal| self.broken(fatal.to_string()))?;
        let Some(member) = self.member(place, group) else { return Ok(()) };
        let Some(command) = member.keeper.poll(now) else { return Ok(()) };
        // The intents of a deleted key space are never resolved, so its expiries would never end.
        if self.is_deleted(group) {
            return Ok(());
        }
        let deadline = now.after(REQUEST_TIMEOUT);
        let payload = command.encode();
        self.waiting.insert((place, request), Waiting::Keeper { group });
        let member = self.member(place, group).expect("it has just spoken");
        member.handle(now, Input::Propose(vec![Proposal::new(request, payload, deadline)]));
        Ok(())
    }

    pub(super) fn evaluate(&mut self, place: StoreIndex, group: GroupId, evaluate: Evaluate) {
        let (now, waits) = (self.stores[place].now(self.now), self.scenario.questions_wait);
        let Some(member) = self.member(place, group) else { return };
        let Evaluate { ask, question, confirmed_at, index, unapplied } = evaluate;
        let is_early = index > member.keyspace.applied();
        member.keeper.preview(&unapplied);
        let answer = if is_early && waits {
            None
        } else {
            member.keeper.answer(now, confirmed_at, index, question)
        };
        let answered_early = is_early && answer.is_some();
        member.handle(now, Input::Answered { ask, answer });
        self.counters.answered_early += u64::from(answered_early);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{ClientRequest, Response};
    use crate::{Micros, SECOND, Scenario};
    use synod_consensus::Protocol;
    use synod_mvcc::{Command, LeaseId};

    const GROUP: GroupId = GroupId::DEFAULT;
    const STEP: u64 = SECOND / 2;

    /// Sends a request, and returns the response that it has a step later.
    fn request(sim: &mut Sim, place: StoreIndex, request: ClientRequest) -> Response {
        let operation = sim.history.operations().len();
        sim.send_request(0, place, GROUP, request).unwrap();
        sim.run_until(sim.now.plus(STEP)).unwrap();
        sim.history.operations()[operation].response.clone()
    }

    /// Counts the renewals, of 12 through all stores, that succeed at once. Another lease is revoked meanwhile, which takes every
    /// store more than twice the time to live.
    fn renewed_during_long_entry(protocol: Protocol, questions_wait: bool) -> usize {
        let (long_apply, fault_phase) = ((5 * SECOND, 5 * SECOND), 60 * SECOND);
        let quiet = Scenario::quiet(1, protocol, 3);
        let mut sim = Sim::new(Scenario { long_apply, fault_phase, questions_wait, ..quiet });
        sim.clients_active = false;
        sim.run_until(Micros(3 * SECOND)).unwrap();
        let command = |command| ClientRequest::Command { command, origin: None };
        for lease in [LeaseId(1), LeaseId(2)] {
            let grant = Command::LeaseGrant { lease, ttl_seconds: 2, linger_seconds: 0 };
            request(&mut sim, 0, command(grant));
        }
        let members = |sim: &Sim| sim.applied(GROUP).collect::<Vec<_>>();
        let before = members(&sim);
        sim.scenario.long_apply_odds = 1;
        request(&mut sim, 0, command(Command::LeaseRevoke { lease: LeaseId(2) }));
        sim.scenario.long_apply_odds = 0;
        assert_eq!(members(&sim), before);
        let renew = |step: usize| request(&mut sim, step % 3, ClientRequest::Renew(LeaseId(1)));
        (0..12).map(renew).filter(|response| *response == Response::Renewed(Some(2))).count()
    }

    #[test]
    fn renewals_do_not_wait_for_a_long_entry_of_their_group() {
        for protocol in [Protocol::Raft, Protocol::Paxos] {
            assert_eq!(renewed_during_long_entry(protocol, false), 12);
            assert!(renewed_during_long_entry(protocol, true) < 6);
        }
    }
}
