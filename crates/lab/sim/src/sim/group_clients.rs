//! Clients of groups that only some stores host. They ask one host after the other, as a node does for the groups
//! that it does not host.

use super::{Checked, Sim, index_of};
use crate::history::{ClientRequest, Response};
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::violation::{Property, Violation};
use synod_catalog::{GroupRecord, GroupState};
use synod_consensus::{GroupId, StoreId};
use synod_group::{Consensus, Outcome};
use synod_transaction::{Hosts, Sent};

/// How long a client waits if no host takes its request, in microseconds.
const PAUSE: u64 = 20_000;

impl Sim {
    /// Returns a group that was created, and its hosts in random order; `None` if the client asks another group. The
    /// client knows what any store knows.
    pub(super) fn draw_created_group(
        &mut self,
    ) -> Result<Option<(GroupId, Vec<StoreId>)>, Violation> {
        let place = self.choices.below(self.stores.len() as u64) as usize;
        let records = self.group_records(place)?;
        let runs = |(_, record): &(GroupId, &GroupRecord)| record.state == GroupState::Running;
        let running: Vec<_> = records.iter().filter(runs).collect();
        if running.is_empty() || self.choices.one_in(4) {
            return Ok(None);
        }
        let (group, record) = *self.choices.pick(&running);
        let everywhere = || self.stores.iter().map(|store| store.id).collect();
        let mut hosts: Vec<StoreId> =
            record.hosts.as_ref().map_or_else(everywhere, |it| it.iter().copied().collect());
        let first = self.choices.below(hosts.len() as u64) as usize;
        hosts.rotate_left(first);
        Ok(Some((group, hosts)))
    }

    /// Sends a client's next request to the first host that runs.
    pub(super) fn ask_a_host(
        &mut self,
        client: usize,
        group: GroupId,
        hosts: Vec<StoreId>,
    ) -> Checked {
        let request = self.workloads.get_mut(&group).expect("it was created").draw(client);
        let hosts = Hosts::new(hosts);
        let repeats = self.scenario.setup_fault == SetupFault::RepeatRequests;
        let mut hosts = if repeats { hosts.repeating() } else { hosts };
        let first = hosts.first();
        self.created.asking.insert(client, (hosts, Vec::new()));
        if !self.ask(client, group, &request, first)? {
            self.schedule.add(self.now.plus(PAUSE), Event::Client(client));
        }
        Ok(())
    }

    /// Sends a request to a host, or to the next one if that host does not run. Returns whether any took it.
    fn ask(
        &mut self,
        client: usize,
        group: GroupId,
        request: &ClientRequest,
        mut host: Option<StoreId>,
    ) -> Result<bool, Violation> {
        while let Some(store) = host {
            let place = index_of(store);
            let (hosts, sent) = self.created.asking.get_mut(&client).expect("the client asks");
            let process = self.stores[place].process.as_ref();
            let at_once = self.scenario.setup_fault == SetupFault::ServeAtOnce;
            let member = process.and_then(|process| process.members.get(&group));
            let serves = member.filter(|member| at_once || member.group().is_up_to_date());
            if let Some(member) = serves {
                let last = member.group().replica().last_index();
                let begun_at = self.created.begun_at.get(&(group, place)).copied();
                if last < begun_at.unwrap_or_default() {
                    let detail = format!(
                        "a client of {group:?} is sent to {store:?}, which has {last} of {begun_at:?} entries"
                    );
                    return Err(Violation { property: Property::DataFirst, at: self.now, detail });
                }
                sent.push(self.history.operations().len());
                self.send_request(client, place, group, request.clone())?;
                return Ok(true);
            }
            host = hosts.after(Sent::CertainlyNot);
        }
        Ok(false)
    }

    /// Sends a client's request to another host if the last one did not carry it out. Returns whether it did.
    pub(super) fn asks_another_host(
        &mut self,
        operation: usize,
        response: &Response,
    ) -> Result<bool, Violation> {
        let pending = &self.history.operations()[operation];
        let (client, group) = (pending.client, pending.group);
        if group < GroupId::FIRST_CREATED {
            return Ok(false);
        }
        let sent = match response {
            Response::Ended(Outcome::Refused(_)) => Sent::CertainlyNot,
            Response::Ended(Outcome::Unknown(_)) | Response::ConnectionLost => Sent::Perhaps,
            _ => {
                self.counters.answered_by_created += 1;
                return Ok(false);
            }
        };
        let mut request = pending.client_request.clone();
        if let ClientRequest::Command { origin, .. } = &mut request {
            *origin = None;
        }
        let Some((hosts, operations)) = self.created.asking.get_mut(&client) else {
            return Ok(false);
        };
        if operations.last() != Some(&operation) {
            return Ok(false);
        }
        let next = hosts.after(sent);
        let asked = self.ask(client, group, &request, next)?;
        if asked && let Some((_, operations)) = self.created.asking.get(&client) {
            self.created.repeated.push(operations.clone());
        }
        Ok(asked)
    }

    /// Checks that no request to several hosts took effect more than once.
    pub(crate) fn check_repeated(&self) -> Checked {
        for operations in &self.created.repeated {
            let took_effect = |operation: &&usize| {
                let operation = &self.history.operations()[**operation];
                let log = &self.reference_logs[&operation.group];
                let origin = match &operation.client_request {
                    ClientRequest::Command { origin, .. } => *origin,
                    _ => None,
                };
                origin.is_some_and(|origin| log.holds(origin))
            };
            let took_effect: Vec<&usize> = operations.iter().filter(took_effect).collect();
            if let [first, .., last] = took_effect.as_slice() {
                let request = &self.history.operations()[**first].client_request;
                let detail = format!("{request:?} took effect twice, as {first} and {last}");
                return Err(Violation { property: Property::ProposalFate, at: self.now, detail });
            }
        }
        Ok(())
    }
}
