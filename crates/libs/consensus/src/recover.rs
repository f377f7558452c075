//! Merges the logs that phase 1 has read into the one that the new leader proposes.
//!
//! Acceptors accept positions in order, and truncate their log where a newer ballot has another
//! value. So two logs match up to some position, and from there on nothing in the one with the
//! lower ballot can be chosen: a position is chosen only together with everything before it.
//!
//! # Invariants
//! - The result is one leader's log, not a mixture, and each of its memberships may follow the one
//!   before.
//! - A position for which any log holds the chosen entry has this entry.

use crate::fault::ConsensusFault;
use crate::replica::Replica;
use crate::{Entry, EntryKind, Membership};

/// Whether both entries have the same value, whatever ballots they were accepted under.
pub(crate) fn same_value(one: &Entry, other: &Entry) -> bool {
    (one.kind, one.origin, &one.payload) == (other.kind, other.origin, &other.payload)
}

/// Merges `other` into `merged`; both are consecutive from the same position.
pub(crate) fn merge(merged: &mut Vec<Entry>, other: &[Entry]) {
    for (offset, entry) in other.iter().enumerate() {
        match merged.get_mut(offset) {
            Some(known) if same_value(known, entry) => {
                known.ballot = known.ballot.max(entry.ballot);
            }
            // The rest of `other` follows a value that lost.
            Some(known) if known.ballot >= entry.ballot => return,
            Some(_) | None => {
                merged.truncate(offset);
                return merged.extend_from_slice(&other[offset..]);
            }
        }
    }
}

/// Injected fault: where two logs differ, the one with the lower ballot wins.
pub(crate) fn merge_lower(merged: &mut Vec<Entry>, other: &[Entry]) {
    for (offset, entry) in other.iter().enumerate() {
        match merged.get(offset) {
            Some(known) if same_value(known, entry) || known.ballot <= entry.ballot => {}
            Some(_) | None => {
                merged.truncate(offset);
                return merged.extend_from_slice(&other[offset..]);
            }
        }
    }
}

/// Injected fault: takes the highest ballot of each position by itself, whatever is before it.
pub(crate) fn merge_by_position(merged: &mut Vec<Entry>, other: &[Entry]) {
    for (offset, entry) in other.iter().enumerate() {
        match merged.get_mut(offset) {
            Some(known) if known.ballot >= entry.ballot => {}
            Some(known) => *known = entry.clone(),
            None => merged.push(entry.clone()),
        }
    }
}

/// Truncates `log` at the first membership that cannot have been proposed after `before`: it is
/// left over from a leader that did not know of `before`, and nothing from there on can be chosen.
pub(crate) fn truncate_stray_memberships(log: &mut Vec<Entry>, before: &Membership) {
    let mut current = before.clone();
    let stray = log.iter().filter(|entry| entry.kind == EntryKind::Membership).find(|entry| {
        let next = membership_in(entry);
        let follows = next.follows(&current);
        current = next;
        !follows
    });
    if let Some(at) = stray.map(|entry| entry.index) {
        log.retain(|entry| entry.index < at);
    }
}

/// Decodes the membership in a membership entry.
pub(crate) fn membership_in(entry: &Entry) -> Membership {
    Membership::decode(&entry.payload).expect("a membership is checked before it reaches a replica")
}

impl Replica {
    /// Whether this log holds another, older value at the entry's position.
    pub(crate) fn conflicts_with(&self, entry: &Entry) -> bool {
        let other = |known: &Entry| !same_value(known, entry);
        self.log.get(entry.index).is_some_and(other)
            && !self.has_fault(ConsensusFault::KeepStrayTail)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Ballot, Change, LogIndex, Origin, StoreId};
    use bytes::Bytes;

    /// Entries from position 5, each a round and a value.
    fn log(entries: &[(u64, &'static str)]) -> Vec<Entry> {
        let entry = |(offset, (round, value)): (usize, &(u64, &'static str))| Entry {
            index: LogIndex(5 + offset as u64),
            ballot: Ballot::new(*round, StoreId(1)),
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: Bytes::from_static(value.as_bytes()),
        };
        entries.iter().enumerate().map(entry).collect()
    }

    fn merged(logs: &[&[(u64, &'static str)]]) -> Vec<Entry> {
        let mut result = Vec::new();
        logs.iter().for_each(|it| merge(&mut result, &log(it)));
        result
    }

    #[test]
    fn the_longer_of_two_logs_that_agree_is_taken_with_the_highest_ballots() {
        let (short, long): (&[_], &[_]) = (&[(4, "a")], &[(2, "a"), (2, "b")]);
        assert_eq!(merged(&[short, long]), log(&[(4, "a"), (2, "b")]));
        assert_eq!(merged(&[long, short]), log(&[(4, "a"), (2, "b")]));
    }

    #[test]
    fn where_two_logs_part_nothing_of_the_older_one_is_left() {
        let old: &[_] = &[(3, "a"), (3, "x"), (3, "y"), (3, "z")];
        let new: &[_] = &[(3, "a"), (4, "b"), (4, "c")];
        assert_eq!(merged(&[old, new]), log(new));
        assert_eq!(merged(&[new, old]), log(new));
    }

    #[test]
    fn a_membership_that_does_not_follow_is_cut_with_everything_behind_it() {
        let before = Membership::of_voters([1, 2, 3].map(StoreId));
        let other = Membership::of_voters([1, 2, 4].map(StoreId));
        let joint = |it: &Membership| it.changed(Change::Remove(StoreId(1))).expect("two are left");
        let mut entries = log(&[(3, "a"), (3, ""), (3, "b")]);
        entries[1].kind = EntryKind::Membership;
        for (membership, kept) in [
            (joint(&before), 3),
            (joint(&other), 1),
            (joint(&before).left(), 1),
            (before.changed(Change::AddLearner(StoreId(9))).expect("it is new"), 3),
        ] {
            entries[1].payload = membership.encode();
            let mut cut = entries.clone();
            truncate_stray_memberships(&mut cut, &before);
            assert_eq!(cut.len(), kept, "{membership:?}");
        }
    }
}
