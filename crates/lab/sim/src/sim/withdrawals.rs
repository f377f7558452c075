//! An administrator who changes the rights of key spaces while clients commit. Each change
//! withdraws everything that older versions allowed; `users.rs` has real accounts.

use super::drivers::Work;
use super::{Checked, REQUEST_TIMEOUT, Sim, Waiting};
use crate::history::Response;
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::time::MILLISECOND;
use crate::transaction_history::Withdrawal;
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_group::{Input, Proposal};
use synod_mvcc::{Command, RightsCheck};
use synod_transaction::{IntentResolution, drain};

/// Longest time between two changes, and before a step is retried, in microseconds.
const CHANGE_EVERY: u64 = 400 * MILLISECOND;
/// One part in this many is checked by a store that has missed the last change.
const OLD_RIGHTS_ODDS: u64 = 24;

/// The rights of the key spaces.
#[derive(Debug, Default)]
pub(super) struct Rights {
    versions: BTreeMap<GroupId, u64>,
    /// The group whose change has not returned yet.
    changing: Option<GroupId>,
    /// Whether that group requires the new version.
    is_required: bool,
}

impl Rights {
    /// Returns a check with the newest rights of a group.
    pub(super) fn newest(&self, group: GroupId) -> RightsCheck {
        RightsCheck::at(self.versions.get(&group).copied().unwrap_or(0))
    }
}

impl Sim {
    /// Returns the rights with which a store checks a part.
    pub(super) fn draw_rights(&mut self, group: GroupId) -> RightsCheck {
        let behind = u64::from(self.choices.one_in(OLD_RIGHTS_ODDS));
        RightsCheck::at(self.rights.newest(group).version.saturating_sub(behind))
    }

    fn change_rights_later(&mut self) {
        self.schedule
            .add(self.now.plus(self.choices.between(1, CHANGE_EVERY)), Event::ChangeRights);
    }

    /// Takes the next step of a change, or begins one.
    pub(super) fn change_rights(&mut self) -> Checked {
        if !self.clients_active {
            return Ok(());
        }
        let Some(place) = self.place_for_task() else {
            self.change_rights_later();
            return Ok(());
        };
        let changing = self.rights.changing.filter(|group| !self.is_deleted(*group));
        let group = changing.unwrap_or_else(|| self.begin_change_of_rights());
        if self.rights.is_required {
            let start = |config, seed, now| Work::Drain(drain(config, seed, now, group));
            return self.begin_task(place, None, start);
        }
        let request = self.number();
        let deadline = self.stores[place].now(self.now).after(REQUEST_TIMEOUT);
        let payload =
            Command::RequireRights { version: self.rights.newest(group).version }.encode();
        self.waiting.insert((place, request), Waiting::RightsRequired);
        self.input(place, group, Input::Propose(vec![Proposal::new(request, payload, deadline)]))
    }

    fn begin_change_of_rights(&mut self) -> GroupId {
        let groups = self.key_spaces();
        let group = *self.choices.pick(&groups);
        *self.rights.versions.entry(group).or_default() += 1;
        (self.rights.changing, self.rights.is_required) = (Some(group), false);
        group
    }

    pub(super) fn on_rights_required(&mut self, response: &Response) {
        self.rights.is_required = matches!(response, Response::Applied { .. });
        match (self.rights.is_required, self.scenario.setup_fault) {
            (true, SetupFault::ForgetToDrain) => self.drained(Some(IntentResolution::Resolved)),
            (true, _) => self.schedule.add(self.now, Event::ChangeRights),
            (false, _) => self.change_rights_later(),
        }
    }

    pub(super) fn drained(&mut self, resolution: Option<IntentResolution>) {
        let has_returned = resolution == Some(IntentResolution::Resolved);
        if let Some(group) = self.rights.changing.take_if(|_| has_returned) {
            let version = self.rights.newest(group).version;
            let (at, index) = (self.now, self.reference_logs[&group].last());
            self.transaction_history.withdrawals.push(Withdrawal { group, version, at, index });
            self.counters.changes_of_rights += 1;
        }
        self.change_rights_later();
    }
}
