//! Watchers, which poll for events periodically and after every applied entry.

use super::{Checked, Sim};
use crate::network::StoreIndex;
use crate::schedule::Event;
use synod_consensus::GroupId;

impl Sim {
    pub(super) fn watcher_looks(&mut self, watcher: usize) -> Checked {
        let again = self.now.plus(self.random.between(5_000, 100_000));
        self.schedule.add(again, Event::Watcher(watcher));
        let place = match self.watchers[watcher].place() {
            Some(place) => place,
            None => self.any_member(GroupId::DEFAULT),
        };
        let now = self.now;
        let Some(member) = self.member(place, GroupId::DEFAULT) else { return Ok(()) };
        let reader = member.published.clone();
        let watcher = &mut self.watchers[watcher];
        if watcher.place().is_none() {
            watcher.connect(place, &reader);
        }
        watcher.poll(&reader, now)
    }

    pub(super) fn poll_watchers(&mut self, place: StoreIndex) -> Checked {
        let now = self.now;
        let Some(member) = self.member(place, GroupId::DEFAULT) else { return Ok(()) };
        let reader = member.published.clone();
        for watcher in self.watchers.iter_mut().filter(|watcher| watcher.place() == Some(place)) {
            watcher.poll(&reader, now)?;
        }
        Ok(())
    }
}
