//! Derives the number of keys at an older revision from that of the newest one.

use super::Selection;
use crate::key_counts::Part;
use crate::layout::{EventKind, EventRecord};
use crate::{Fatal, KeyRange, Revision};
use bytes::Bytes;
use std::iter::Peekable;
use std::ops::Bound;
use std::vec::IntoIter;

/// An event counts as two keys: it is decoded, and a key is only stepped over.
const KEYS_PER_EVENT: u64 = 2;

/// Deleted keys count for no more than this: how many there are is known only roughly.
const DELETED_KEYS_MAX: u64 = 20_000;

/// The keys of a range that were created or deleted after a revision, in key order.
pub(super) struct LaterChanges {
    /// Each key, and what to add to the newest count: -1 for a creation, 1 for a deletion.
    changes: Peekable<IntoIter<(Bytes, i64)>>,
}

impl LaterChanges {
    /// Reads the changes after `at`; `None` if counting the keys of the range costs less.
    pub(super) fn read(
        selection: &Selection<'_>,
        range: &KeyRange,
        at: Revision,
    ) -> Result<Option<Self>, Fatal> {
        let mut changes = Vec::new();
        if at < selection.newest {
            let events_max = steps_spared(selection, range) / KEYS_PER_EVENT;
            // Every revision has an event.
            if selection.newest.0.abs_diff(at.0) > events_max {
                return Ok(None);
            }
            let first = Bound::Included(selection.layout.event(at.next(), 0));
            let end = Bound::Excluded(selection.layout.event(selection.newest.next(), 0));
            for (read, found) in (0u64..).zip(selection.view.scan((first, end))) {
                if read >= events_max {
                    return Ok(None);
                }
                let event = EventRecord::decode(found?.1)?;
                let change = match event.kind {
                    EventKind::Put if event.previous.is_none() => -1,
                    EventKind::Delete if event.previous.is_some() => 1,
                    EventKind::Put | EventKind::Delete => continue,
                };
                if range.contains(&event.key) {
                    changes.push((event.key, change));
                }
            }
            changes.sort_unstable();
        }
        Ok(Some(Self { changes: changes.into_iter().peekable() }))
    }

    /// The changes in a part. The parts come in order.
    pub(super) fn within(&mut self, part: &Part<'_>) -> PartChanges {
        let is_within = |(key, _): &(Bytes, i64)| part.end.is_none_or(|end| key < end);
        PartChanges(std::iter::from_fn(|| self.changes.next_if(is_within)).collect())
    }
}

/// The later changes in a part.
pub(super) struct PartChanges(Vec<(Bytes, i64)>);

impl PartChanges {
    /// What to add to the newest count.
    pub(super) fn added(&self) -> i64 {
        self.0.iter().map(|(_, change)| change).sum()
    }

    /// The keys that existed before the changes, but do not exist now.
    pub(super) fn deleted(&self) -> impl Iterator<Item = Bytes> {
        let keys = self.0.chunk_by(|(one, _), (next, _)| one == next);
        let deleted =
            keys.filter(|changes| changes.iter().map(|(_, change)| change).sum::<i64>() > 0);
        deleted.map(|changes| changes[0].0.clone())
    }
}

/// The steps that a read need not take if it uses the counts.
fn steps_spared(selection: &Selection<'_>, range: &KeyRange) -> u64 {
    let (mut keys, mut steps) = (0, 0u64);
    let mut parts = selection.counts.parts(range);
    while let Some(part) = parts.next_total() {
        if let Some(known) = part.count.keys {
            keys += known;
            steps = steps.saturating_add(part.count.steps_max);
        }
    }
    steps.min(DELETED_KEYS_MAX).max(keys)
}
