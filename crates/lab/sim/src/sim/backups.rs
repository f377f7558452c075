//! An operator who takes backups while clients commit: pauses the key spaces, reads one after the
//! other, and keeps those whose pause has lasted.

use super::drivers::Work;
use super::{Checked, Sim};
use crate::scenario::SetupFault;
use crate::schedule::Event;
use crate::time::{MILLISECOND, SECOND};
use crate::transaction_history::Backup;
use std::collections::BTreeMap;
use synod_consensus::{GroupId, LogIndex};
use synod_transaction::{Pause, pause, resume};

/// Longest time between two backups, in microseconds.
const BACK_UP_EVERY: u64 = 2 * SECOND;
/// Longest time between the reads of two key spaces, in microseconds.
const READ_EVERY: u64 = 30 * MILLISECOND;

/// The backup in progress.
#[derive(Debug, Default)]
pub(super) struct BackupInProgress {
    /// Its pause, from the start of the reads until it is being ended.
    pause: Option<Pause>,
    states: BTreeMap<GroupId, LogIndex>,
}

impl Sim {
    fn back_up_later(&mut self, within: u64) {
        self.schedule.add(self.now.plus(self.choices.between(1, within)), Event::BackUp);
    }

    /// Takes the next step of a backup. At the end of a run, its pause is left to the sweepers.
    pub(super) fn back_up(&mut self) -> Checked {
        if !self.clients_active {
            return Ok(());
        }
        let mut groups = self.key_spaces();
        groups.retain(|group| !self.backup.states.contains_key(group));
        if self.backup.pause.is_some() && !groups.is_empty() {
            let group = *self.choices.pick(&groups);
            self.read_for_backup(group);
            return Ok(());
        }
        let Some(place) = self.place_for_task() else {
            self.back_up_later(READ_EVERY);
            return Ok(());
        };
        let pauses = self.scenario.setup_fault != SetupFault::BackUpWithoutPause;
        groups.retain(|group| pauses && *group != GroupId::DEFAULT);
        let begun = self.backup.pause.take();
        self.begin_task(place, None, |config, seed, now| match begun {
            Some(begun) => Work::Resume(resume(config, seed, now, begun)),
            None => Work::Pause(pause(config, seed, now, groups)),
        })
    }

    /// Takes the oldest or the newest state that a linearizable read may show.
    fn read_for_backup(&mut self, group: GroupId) {
        let (oldest, newest) = (self.history.reached(group), self.reference_logs[&group].last());
        self.backup.states.insert(group, *self.choices.pick(&[oldest, newest]));
        self.back_up_later(READ_EVERY);
    }

    pub(super) fn paused(&mut self, pause: Option<Pause>) {
        self.back_up_later(if pause.is_some() { READ_EVERY } else { BACK_UP_EVERY });
        self.backup.pause = pause;
    }

    pub(super) fn resumed(&mut self, lasted: Vec<GroupId>) {
        let keeps_all = self.scenario.setup_fault == SetupFault::BackUpWithoutPause;
        let mut states = std::mem::take(&mut self.backup.states);
        states.retain(|group, _| keeps_all || *group == GroupId::DEFAULT || lasted.contains(group));
        if states.len() > 1 {
            self.counters.backups += 1;
            self.transaction_history.backups.push(Backup { at: self.now, states });
        }
        self.back_up_later(BACK_UP_EVERY);
    }
}
