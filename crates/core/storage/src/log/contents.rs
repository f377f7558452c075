//! The entries that remain after replaying a part of the log.

use super::item::Item;
use crate::Record;
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::{Entry, GroupId, LogIndex};

/// The entries of one group by index.
pub(super) type Entries = BTreeMap<LogIndex, Entry>;

/// Replays items in order. It can start anywhere in the log: the result for an index depends only
/// on the last item that affects it.
#[derive(Default, Debug)]
pub(super) struct Contents {
    pub(super) groups: BTreeMap<GroupId, Entries>,
}

impl Contents {
    pub(super) fn apply(&mut self, item: Item) {
        match item {
            Item::Record(Record::Entries(group, entries)) => {
                let group = self.groups.entry(group).or_default();
                group.extend(entries.into_iter().map(|entry| (entry.index, detach(entry))));
            }
            Item::Record(Record::Truncate(group, from)) => {
                self.groups.entry(group).or_default().split_off(&from);
            }
            Item::Record(Record::Install(group, _, _)) => {
                self.groups.remove(&group);
            }
            Item::Record(Record::Compact(group, meta)) | Item::Base(group, meta, _) => {
                let entries = self.groups.entry(group).or_default();
                *entries = entries.split_off(&meta.index.next());
            }
            Item::Record(Record::HardState(..) | Record::RemovedBefore(..)) => {}
        }
    }

    /// Takes the entries of one group.
    pub(super) fn take(&mut self, group: GroupId) -> Entries {
        self.groups.remove(&group).unwrap_or_default()
    }
}

/// Copies the payload: a payload that shares the segment's buffer would keep the whole segment in
/// memory.
fn detach(entry: Entry) -> Entry {
    Entry { payload: Bytes::copy_from_slice(&entry.payload), ..entry }
}
