//! Clients that meet intents: their store resolves the intent, and they repeat the request. When
//! all faults have ended, no intent may outlive its transaction's lease by more than
//! [`INTENT_SLACK`].

use super::{Checked, Sim, Waiting};
use crate::history::{ClientRequest, Response};
use crate::network::StoreIndex;
use crate::time::{Micros, SECOND};
use crate::violation::{Property, Violation};
use std::collections::BTreeMap;
use synod_consensus::{GroupId, LogIndex};
use synod_mvcc::TransactionId;

/// How long an intent may outlive its lease without faults, in microseconds: for an election or
/// two, in its group and in those that decide, and for the intervals at which it is checked.
pub(crate) const INTENT_SLACK: u64 = 3 * SECOND;

/// The state since all faults ended.
#[derive(Debug)]
struct Calm {
    /// Position up to which each group had committed then.
    committed: BTreeMap<GroupId, LogIndex>,
    /// When each store had applied all of that. Until then its clients wait for that, not for
    /// intents.
    caught_up: BTreeMap<StoreIndex, Micros>,
}

/// How long clients wait for intents.
#[derive(Default, Debug)]
pub(crate) struct IntentWaits {
    /// For each operation, the transaction that blocks it, and when its client first learned of
    /// that.
    waiting: BTreeMap<usize, (TransactionId, Micros)>,
    /// `None` while there are faults.
    calm: Option<Calm>,
    /// The longest wait for one transaction since then, in microseconds.
    pub longest: u64,
    /// Number of times that a request met an intent.
    pub met: u64,
}

impl Sim {
    /// Handles the response to a client. If it met an intent, its store resolves that first.
    pub(super) fn on_client_response(
        &mut self,
        place: StoreIndex,
        operation: usize,
        response: &Response,
    ) -> Checked {
        let Some(owner) = response.blocking_intent() else {
            // The duration of the last request itself does not count.
            self.waited(place, operation, self.history.operations()[operation].invoked)?;
            self.intent_waits.waiting.remove(&operation);
            self.client_later(operation);
            return Ok(());
        };
        self.intent_waits.met += 1;
        match self.intent_waits.waiting.get(&operation) {
            Some((known, _)) if *known == owner => {
                self.waited(place, operation, self.now)?;
            }
            _ => _ = self.intent_waits.waiting.insert(operation, (owner, self.now)),
        }
        let group = self.history.operations()[operation].group;
        self.resolve_intent(place, (group, owner), None, Some(operation))
    }

    /// Records that all faults have ended. From now on, the time that clients wait for intents is
    /// limited.
    pub(crate) fn begin_calm(&mut self) {
        let mut committed = BTreeMap::<GroupId, LogIndex>::new();
        for process in self.stores.iter().filter_map(|store| store.process.as_ref()) {
            for (group, member) in &process.members {
                let upto = committed.entry(*group).or_default();
                *upto = member.group().replica().committed().max(*upto);
            }
        }
        self.intent_waits.calm = Some(Calm { committed, caught_up: BTreeMap::new() });
        (0..self.stores.len()).for_each(|place| self.note_caught_up(place));
    }

    /// Records when a store has applied everything that was committed when the faults ended.
    pub(super) fn note_caught_up(&mut self, place: StoreIndex) {
        let Some(calm) = &mut self.intent_waits.calm else { return };
        let Some(process) = &self.stores[place].process else { return };
        let has_applied = |(group, upto): (&GroupId, &LogIndex)| process.applied(*group) >= *upto;
        if !calm.caught_up.contains_key(&place) && calm.committed.iter().all(has_applied) {
            calm.caught_up.insert(place, self.now);
        }
    }

    /// Checks how long an operation has waited for an intent, up to `until`.
    fn waited(&mut self, place: StoreIndex, operation: usize, until: Micros) -> Checked {
        let Some((id, since)) = self.intent_waits.waiting.get(&operation).copied() else {
            return Ok(());
        };
        let calm =
            self.intent_waits.calm.as_ref().and_then(|calm| calm.caught_up.get(&place).copied());
        let Some(calm) = calm else { return Ok(()) };
        let waited = until.0.saturating_sub(since.max(calm).0);
        self.intent_waits.longest = self.intent_waits.longest.max(waited);
        if waited <= self.intent_time_max() {
            return Ok(());
        }
        let pending = &self.history.operations()[operation];
        let detail = format!(
            "{:?} of {:?} has waited {} ms for {id}",
            pending.client_request,
            pending.group,
            waited / 1_000
        );
        Err(Violation { property: Property::IntentsEnd, at: self.now, detail })
    }

    /// Returns how long an intent may exist, in microseconds.
    pub(crate) fn intent_time_max(&self) -> u64 {
        let lease = self.scenario.lease_assumed.as_micros();
        u64::try_from(lease).expect("a lease is short") + INTENT_SLACK
    }

    /// Repeats a request that met an intent.
    pub(super) fn repeat_request(&mut self, place: StoreIndex, operation: usize) -> Checked {
        let it = &self.history.operations()[operation];
        let (client, group) = (it.client, it.group);
        if self.is_deleted(group) {
            self.client_later(operation);
            return Ok(());
        }
        let client_request = match it.client_request.clone() {
            ClientRequest::Command { command, .. } => {
                ClientRequest::Command { command, origin: None }
            }
            client_request => client_request,
        };
        let again = self.history.operations().len();
        if let Some(since) = self.intent_waits.waiting.remove(&operation) {
            self.intent_waits.waiting.insert(again, since);
        }
        self.send_request(client, place, group, client_request)
    }

    /// Returns whether any task of a transaction is running, or waits for a response.
    pub(crate) fn is_transacting(&self) -> bool {
        let at_work = |store: &crate::store::Store| {
            store.process.as_ref().is_some_and(|process| !process.tasks.is_idle())
        };
        self.stores.iter().any(at_work)
            || self.waiting.values().any(|it| matches!(it, Waiting::Driver { .. }))
    }
}
