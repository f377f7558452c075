//! The current values of the keys that one entry has changed. Most entries change one key, which
//! needs no map.

use crate::KeyValue;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Changed keys; `None` is a deleted one.
#[derive(Default)]
pub(super) struct ChangedKeys {
    /// The key that was changed first.
    first: Option<(Bytes, Option<KeyValue>)>,
    others: BTreeMap<Bytes, Option<KeyValue>>,
}

impl ChangedKeys {
    pub(super) fn get(&self, key: &Bytes) -> Option<&Option<KeyValue>> {
        match &self.first {
            Some((first, now)) if first == key => Some(now),
            _ => self.others.get(key),
        }
    }

    pub(super) fn set(&mut self, key: Bytes, now: Option<KeyValue>) {
        match &mut self.first {
            None => self.first = Some((key, now)),
            Some((first, was)) if *first == key => *was = now,
            Some(_) => _ = self.others.insert(key, now),
        }
    }

    /// The key that was changed first, then the others in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Bytes, &Option<KeyValue>)> {
        self.first.iter().map(|(key, now)| (key, now)).chain(&self.others)
    }
}

impl IntoIterator for ChangedKeys {
    type Item = (Bytes, Option<KeyValue>);
    type IntoIter = std::iter::Chain<
        std::option::IntoIter<Self::Item>,
        std::collections::btree_map::IntoIter<Bytes, Option<KeyValue>>,
    >;

    fn into_iter(self) -> Self::IntoIter {
        self.first.into_iter().chain(self.others)
    }
}
