//! What a key space knows of rights: which keys a reader shows, and how recently a command was
//! checked. Users, roles and the checks themselves belong to the layers above.
//!
//! Rights are kept in another log than the keys, and two logs have no common order. So a key space
//! requires that the commands of clients were checked with rights of at least one version. Once that
//! version is in the state, a command that was checked earlier is refused, whichever node sent it and
//! however long it was on its way.

use crate::{KeyRange, RangeEnd, Revision};
use bytes::Bytes;

/// What the proposer of a command has checked.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct RightsCheck {
    /// The version of the rights.
    pub version: u64,
    /// If the command ends a lease: the revision up to which the keys of the lease were checked. A
    /// lease with a key that was attached later is not ended.
    pub attached_through: Option<Revision>,
}

impl RightsCheck {
    /// Nothing was checked, since there are no rights yet.
    pub const NONE: Self = Self { version: 0, attached_through: None };
    /// Nothing needs to be checked, since a node proposes the command for itself.
    pub const BY_NODE: Self = Self { version: u64::MAX, attached_through: None };

    /// A check of rights of this version.
    #[must_use]
    pub const fn at(version: u64) -> Self {
        Self { version, attached_through: None }
    }
}

/// A set of keys, made of ranges.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeySet {
    /// Ascending, without gaps of zero keys between them. An end of `None` is unbounded.
    ranges: Vec<(Bytes, Option<Bytes>)>,
}

impl KeySet {
    /// Whether every key of `range` is in the set. A range of no keys is in it if one of its bounds
    /// would be: the client that asks for it must not learn more than that.
    #[must_use]
    pub fn contains(&self, range: &KeyRange) -> bool {
        let (start, end) = bounds(range);
        let at = self.ranges.partition_point(|(first, _)| *first <= start);
        let Some((_, last)) = at.checked_sub(1).map(|at| &self.ranges[at]) else { return false };
        match (last, end) {
            (None, _) => true,
            (Some(last), Some(end)) => start < *last && end <= *last,
            (Some(_), None) => false,
        }
    }

    /// The parts of `range` that are in the set, in order.
    pub(crate) fn within(&self, range: &KeyRange) -> Vec<KeyRange> {
        let (start, end) = bounds(range);
        let parts = self.ranges.iter().filter_map(|(first, last)| {
            let start = first.max(&start).clone();
            match last.iter().chain(&end).min() {
                None => Some(KeyRange { start, end: RangeEnd::Unbounded }),
                Some(end) => (start < end).then(|| KeyRange::from(start..end.clone())),
            }
        });
        parts.collect()
    }
}

impl<'a> FromIterator<&'a KeyRange> for KeySet {
    fn from_iter<T: IntoIterator<Item = &'a KeyRange>>(ranges: T) -> Self {
        let mut all: Vec<_> = ranges.into_iter().map(bounds).collect();
        all.retain(|(start, end)| end.as_ref().is_none_or(|end| start < end));
        all.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        let mut ranges: Vec<(Bytes, Option<Bytes>)> = Vec::new();
        for (start, end) in all {
            match ranges.last_mut() {
                Some((_, None)) => break,
                Some((_, Some(last))) if start <= *last => match end {
                    Some(end) if end <= *last => {}
                    further => ranges.last_mut().expect("it was just matched").1 = further,
                },
                _ => ranges.push((start, end)),
            }
        }
        Self { ranges }
    }
}

/// The first key of a range, and the first one behind it.
fn bounds(range: &KeyRange) -> (Bytes, Option<Bytes>) {
    let end = match &range.end {
        RangeEnd::Single => Some(Bytes::from([&range.start[..], &[0]].concat())),
        RangeEnd::Before(end) => Some(end.clone()),
        RangeEnd::Unbounded => None,
    };
    (range.start.clone(), end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn before(start: &str, end: &str) -> KeyRange {
        let end = RangeEnd::Before(Bytes::from(end.to_owned()));
        KeyRange { start: Bytes::from(start.to_owned()), end }
    }

    fn single(key: &str) -> KeyRange {
        KeyRange::single(Bytes::from(key.to_owned()))
    }

    #[test]
    fn a_range_is_cut_to_the_set() {
        let set: KeySet =
            [&before("a", "c"), &single("e"), &before("m", "p")].into_iter().collect();
        let parts = [before("b", "c"), before("e", "e\0"), before("m", "n")];
        assert_eq!(set.within(&before("b", "n")), parts);
        assert_eq!(set.within(&KeyRange::all()).len(), 3);
        assert_eq!(set.within(&before("c", "e")), []);
    }

    #[test]
    fn ranges_that_touch_are_one() {
        let set: KeySet =
            [&before("m", "p"), &before("a", "c"), &before("c", "e")].into_iter().collect();
        assert!(set.contains(&before("a", "e")) && set.contains(&single("d")));
        assert!(!set.contains(&before("a", "f")) && !set.contains(&before("d", "n")));
        assert!(!set.contains(&single("e")) && !set.contains(&single("0")));
        let open = KeyRange { start: Bytes::from_static(b"m"), end: RangeEnd::Unbounded };
        assert!(!set.contains(&open));
        let set: KeySet = [&open, &before("a", "z")].into_iter().collect();
        assert!(set.contains(&open) && set.contains(&before("b", "zz")));
    }

    #[test]
    fn one_key_is_that_key_alone() {
        let set: KeySet = [&single("k")].into_iter().collect();
        assert!(set.contains(&single("k")));
        assert!(!set.contains(&before("k", "l")) && !set.contains(&single("k\0")));
        assert!(!KeySet::default().contains(&single("")));
    }

    fn any_range() -> impl Strategy<Value = KeyRange> {
        let key = || "[a-c]{0,2}".prop_map(Bytes::from);
        (
            key(),
            prop_oneof![
                Just(RangeEnd::Single),
                key().prop_map(RangeEnd::Before),
                Just(RangeEnd::Unbounded)
            ],
        )
            .prop_map(|(start, end)| KeyRange { start, end })
    }

    proptest! {
        /// A range lies in the set if, and only if, each of its keys does.
        #[test]
        fn a_set_is_the_union_of_its_ranges(
            ranges in prop::collection::vec(any_range(), 0..5), asked in any_range(),
        ) {
            // All keys that can tell the ranges apart.
            let texts = ["", "a", "b", "c", "d"];
            let pairs = texts.iter().flat_map(|one| texts.iter().map(move |two| format!("{one}{two}")));
            let keys = pairs.flat_map(|key| [key.clone(), key + "\0"]);
            let inside = |key: &String| ranges.iter().any(|range| range.contains(key.as_bytes()));
            let asked_for: Vec<String> = keys.filter(|key| asked.contains(key.as_bytes())).collect();
            let set: KeySet = ranges.iter().collect();
            if !asked_for.is_empty() {
                prop_assert_eq!(set.contains(&asked), asked_for.iter().all(inside));
            }
        }
    }
}
