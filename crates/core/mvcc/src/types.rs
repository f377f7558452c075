//! The basic types of a versioned key space.

use bytes::Bytes;
pub use synod_lock::{LeaseId, Revision};

/// A range of keys: one key, or all from `start` up to an end.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct KeyRange {
    /// The first key.
    pub start: Bytes,
    /// The end of the range.
    pub end: RangeEnd,
}

/// The end of a range of keys.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum RangeEnd {
    /// The range is the single key `start`.
    Single,
    /// All keys from `start` up to but not including this one; empty if it is not above `start`.
    Before(Bytes),
    /// All keys from `start`.
    Unbounded,
}

impl From<std::ops::Range<Bytes>> for KeyRange {
    fn from(range: std::ops::Range<Bytes>) -> Self {
        Self { start: range.start, end: RangeEnd::Before(range.end) }
    }
}

impl KeyRange {
    /// The range of one key.
    #[must_use]
    pub fn single(key: Bytes) -> Self {
        Self { start: key, end: RangeEnd::Single }
    }

    /// The range of all keys that begin with `prefix`, which is not empty and ends with an ASCII character.
    #[must_use]
    pub fn prefix(prefix: impl Into<Bytes>) -> Self {
        let start = prefix.into();
        let mut end = start.to_vec();
        *end.last_mut().expect("callers name a prefix") += 1;
        Self { start, end: RangeEnd::Before(end.into()) }
    }

    /// The keys that begin with `prefix` and are longer.
    #[must_use]
    pub fn below(prefix: &[u8]) -> Self {
        let end = match prefix.iter().rposition(|it| *it < u8::MAX) {
            Some(last) => RangeEnd::Before([&prefix[..last], &[prefix[last] + 1]].concat().into()),
            None => RangeEnd::Unbounded,
        };
        Self { start: [prefix, &[0]].concat().into(), end }
    }

    /// The longest beginning that all keys of the range have in common.
    #[must_use]
    pub fn common_prefix(&self) -> &[u8] {
        let end = match &self.end {
            RangeEnd::Single => return &self.start,
            RangeEnd::Unbounded => return &[],
            RangeEnd::Before(end) => end,
        };
        let equal = self.start.iter().zip(end).take_while(|(one, other)| one == other).count();
        let successor = self.start.get(equal).and_then(|byte| byte.checked_add(1));
        let ends_prefix = successor.is_some_and(|byte| end[equal..] == [byte]);
        &self.start[..equal + usize::from(ends_prefix)]
    }

    /// Whether a key is in both ranges.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        let later = self.start.as_ref().max(&other.start);
        self.contains(later) && other.contains(later)
    }

    /// The range of all keys.
    #[must_use]
    pub fn all() -> Self {
        Self { start: Bytes::new(), end: RangeEnd::Unbounded }
    }

    /// Whether `key` is within the range.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        match &self.end {
            RangeEnd::Single => key == self.start,
            RangeEnd::Before(end) => key >= self.start.as_ref() && key < end.as_ref(),
            RangeEnd::Unbounded => key >= self.start.as_ref(),
        }
    }
}

/// A key and its value, as of one revision.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// Its value.
    pub value: Bytes,
    /// The revision that created the key, after its last deletion.
    pub create_revision: Revision,
    /// The revision that wrote this value.
    pub mod_revision: Revision,
    /// The number of writes since the key was created, from 1.
    pub version: i64,
    /// The lease that the key is attached to, or [`LeaseId::NONE`].
    pub lease: LeaseId,
}

/// A change of one key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Event {
    /// The key was written, with this result.
    Put(KeyValue),
    /// The key was deleted.
    Delete {
        /// The key.
        key: Bytes,
        /// The revision of the deletion.
        revision: Revision,
    },
}

impl Event {
    /// The key that changed.
    #[must_use]
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Put(kv) => &kv.key,
            Self::Delete { key, .. } => key,
        }
    }

    /// The revision of the change.
    #[must_use]
    pub fn revision(&self) -> Revision {
        match self {
            Self::Put(kv) => kv.mod_revision,
            Self::Delete { revision, .. } => *revision,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_prefix_of_a_range_is_that_of_its_keys() {
        let of = |start: &'static str, end: &'static str| {
            KeyRange::from(Bytes::from(start)..Bytes::from(end)).common_prefix().to_vec()
        };
        assert_eq!(of("/pods/", "/pods0"), b"/pods/");
        assert_eq!(of("/pods/b\0", "/pods0"), b"/pods/");
        assert_eq!(of("/pods/a", "/pods/c"), b"/pods/");
        assert_eq!(of("/pods/a", "/pods/b1"), b"/pods/");
        assert_eq!(of("ab", "a"), b"a");
        assert_eq!(KeyRange::all().common_prefix(), b"");
    }
}
