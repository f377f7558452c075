//! Checks that a history of registers is linearizable.
//!
//! A *version* is a write together with the reads that have returned its value. The history is linearizable if the versions of each
//! register have one order (Gibbons and Korach, "Testing Shared Memories", 1997). A read of a missing register fits any deletion, so
//! such reads are checked one by one.

use crate::payload::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    /// Acknowledged at this time.
    Done(Duration),
    NotDone(String),
    Unknown,
}

#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) names: Vec<String>,
    /// `None` deletes.
    pub(super) value: Option<Value>,
    /// For a compare-and-swap: what it replaces.
    pub(super) expected: Option<Option<Value>>,
    pub(super) began: Duration,
    pub(super) outcome: Outcome,
    #[expect(dead_code, reason = "the text of a violation has it")]
    pub(super) node: String,
}

#[derive(Clone, Debug)]
pub(super) struct Read {
    pub(super) name: String,
    pub(super) found: Option<Value>,
    pub(super) began: Duration,
    pub(super) ended: Duration,
    #[expect(dead_code, reason = "the text of a violation has it")]
    pub(super) node: String,
}

#[derive(Debug)]
pub(super) struct Version<'a> {
    /// `None` for the missing register at the start.
    pub(super) write: Option<&'a Write>,
    /// It has taken effect by this time, because it was acknowledged or seen.
    pub(super) in_effect_by: Duration,
    /// It has been the current version at some time after this one.
    pub(super) current_after: Duration,
}

impl Version<'_> {
    pub(super) fn value(&self) -> Option<Value> {
        self.write.and_then(|write| write.value)
    }

    pub(super) fn precedes(&self, other: &Self) -> bool {
        !std::ptr::eq(self, other) && self.in_effect_by < other.current_after
    }
}

type Verdict = Result<(), String>;

/// The versions and the reads of one register.
pub(super) struct Register<'a> {
    pub(super) versions: Vec<Version<'a>>,
    reads: Vec<&'a Read>,
}

/// By name. An error is a read that no write explains.
pub(super) fn registers<'a>(
    writes: &'a [Write],
    reads: &'a [Read],
) -> Result<BTreeMap<&'a str, Register<'a>>, String> {
    let first_seen = first_sightings(writes, reads)?;
    let mut by_name: BTreeMap<&str, (Vec<&Write>, Vec<&Read>)> = BTreeMap::new();
    for write in writes.iter().filter(|write| !matches!(write.outcome, Outcome::NotDone(_))) {
        write.names.iter().for_each(|name| by_name.entry(name).or_default().0.push(write));
    }
    reads.iter().for_each(|read| by_name.entry(&read.name).or_default().1.push(read));
    let register = |(name, (writes, reads)): (_, (Vec<_>, Vec<_>))| {
        (name, Register { versions: versions(&writes, &reads, &first_seen), reads })
    };
    Ok(by_name.into_iter().map(register).collect())
}

pub(super) fn check(writes: &[Write], reads: &[Read]) -> Verdict {
    for (name, Register { versions, reads }) in registers(writes, reads)? {
        let mut missing = reads.iter().filter(|read| read.found.is_none());
        check_order(&versions)
            .and_then(|()| check_swaps(&versions))
            .and_then(|()| missing.try_for_each(|read| check_missing(&versions, read)))
            .map_err(|violation| format!("{name} {violation}"))?;
    }
    Ok(())
}

/// When each value was first read in any of its registers. By then all of them have it.
fn first_sightings(writes: &[Write], reads: &[Read]) -> Result<BTreeMap<Value, Duration>, String> {
    let by_value: BTreeMap<_, _> = writes.iter().filter_map(|it| Some((it.value?, it))).collect();
    let mut first_seen = BTreeMap::new();
    for read in reads {
        let Some(value) = read.found else { continue };
        let write = by_value.get(&value).filter(|write| write.names.contains(&read.name));
        let write = write.ok_or_else(|| format!("nobody has written {read:?}"))?;
        if matches!(write.outcome, Outcome::NotDone(_)) || read.ended < write.began {
            return Err(format!("{read:?} shows a write that was refused or is later: {write:?}"));
        }
        let first = first_seen.entry(value).or_insert(read.ended);
        *first = read.ended.min(*first);
    }
    Ok(first_seen)
}

fn versions<'a>(
    writes: &[&'a Write],
    reads: &[&Read],
    first_seen: &BTreeMap<Value, Duration>,
) -> Vec<Version<'a>> {
    let start =
        Version { write: None, in_effect_by: Duration::ZERO, current_after: Duration::ZERO };
    let version = |write: &&'a Write| {
        let acknowledged = if let Outcome::Done(at) = write.outcome { at } else { Duration::MAX };
        let seen = write.value.and_then(|value| first_seen.get(&value).copied());
        let own = reads.iter().filter(|read| read.found.is_some() && read.found == write.value);
        Version {
            write: Some(write),
            in_effect_by: acknowledged.min(seen.unwrap_or(Duration::MAX)),
            current_after: own.map(|read| read.began).fold(write.began, Duration::max),
        }
    };
    [start].into_iter().chain(writes.iter().map(version)).collect()
}

fn check_order(versions: &[Version<'_>]) -> Verdict {
    for one in versions {
        if let Some(other) = versions.iter().find(|it| one.precedes(it) && it.precedes(one)) {
            return Err(format!("is stale or lost: {one:?} and {other:?}"));
        }
    }
    Ok(())
}

fn check_swaps(versions: &[Version<'_>]) -> Verdict {
    let mut replaced = BTreeSet::new();
    for swap in versions.iter().filter(|version| version.in_effect_by < Duration::MAX) {
        let Some(expected) = swap.write.and_then(|write| write.expected) else { continue };
        let old = versions.iter().find(|it| it.value() == expected).expect("it was read");
        if let Some(between) = versions.iter().find(|it| old.precedes(it) && it.precedes(swap)) {
            return Err(format!("was {between:?} before {swap:?}"));
        }
        if !replaced.insert(expected) {
            return Err(format!("had {expected:?} replaced twice, last by {swap:?}"));
        }
    }
    Ok(())
}

fn check_missing(versions: &[Version<'_>], read: &Read) -> Verdict {
    let is_earlier = |it: &&Version<'_>| it.value().is_some() && it.in_effect_by < read.began;
    let earlier: Vec<_> = versions.iter().filter(is_earlier).collect();
    let explains = |deletion: &Version<'_>| {
        let is_in_time = deletion.value().is_none() && deletion.current_after <= read.ended;
        is_in_time && !earlier.iter().any(|value| deletion.precedes(value))
    };
    let outlasts = earlier.iter().any(|value| read.ended < value.current_after);
    if outlasts || !versions.iter().any(explains) {
        let newest = earlier.iter().max_by_key(|value| value.in_effect_by);
        return Err(format!("is missing in {read:?} after {newest:?}"));
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A write that takes a second from `second` on. Value 0 deletes.
    pub(in crate::checks) fn write(names: &str, value: Value, second: u64) -> Write {
        Write {
            names: names.split(' ').map(str::to_owned).collect(),
            value: Some(value).filter(|value| *value != 0),
            expected: None,
            began: Duration::from_secs(second),
            outcome: Outcome::Done(Duration::from_secs(second + 1)),
            node: String::new(),
        }
    }

    pub(in crate::checks) fn unknown(write: Write) -> Write {
        Write { outcome: Outcome::Unknown, ..write }
    }

    fn swap(expected: Value, value: Value, second: u64) -> Write {
        Write { expected: Some(Some(expected)), ..write("a", value, second) }
    }

    fn read(name: &str, value: Value, second: u64) -> Read {
        let (began, ended) = (Duration::from_secs(second), Duration::from_secs(second + 1));
        let found = Some(value).filter(|value| *value != 0);
        Read { name: name.to_owned(), found, began, ended, node: String::new() }
    }

    #[track_caller]
    fn assert_refused(writes: &[Write], reads: &[Read], text: &str) {
        let violation = check(writes, reads).unwrap_err();
        assert!(violation.contains(text), "{violation}");
    }

    #[test]
    fn a_write_with_an_unknown_outcome_may_take_effect_late_but_only_once() {
        let writes = [unknown(write("a", 1, 10)), write("a", 2, 20)];
        check(&writes, &[read("a", 0, 15), read("a", 2, 30), read("a", 1, 40)]).unwrap();
        assert_refused(&writes, &[read("a", 1, 15), read("a", 1, 40)], "stale or lost");
    }

    #[test]
    fn a_register_is_missing_only_after_a_deletion() {
        let writes = [write("a", 0, 5), write("a", 1, 10), unknown(write("a", 0, 20))];
        check(&writes, &[read("a", 0, 10), read("a", 1, 25), read("a", 0, 30)]).unwrap();
        assert_refused(&writes, &[read("a", 0, 15)], "is missing");
        assert_refused(&writes, &[read("a", 0, 25), read("a", 1, 30)], "is missing");
    }

    #[test]
    fn a_read_shows_only_a_write_that_may_have_happened() {
        let refused = Write { outcome: Outcome::NotDone(String::new()), ..write("a", 1, 10) };
        assert_refused(&[refused], &[read("a", 1, 20)], "refused");
        assert_refused(&[write("a", 1, 10)], &[read("a", 1, 5)], "later");
        assert_refused(&[write("a", 1, 10)], &[read("b", 1, 20)], "nobody");
    }

    #[test]
    fn a_swap_directly_follows_what_it_expects() {
        check(&[write("a", 1, 10), swap(1, 2, 20), unknown(swap(1, 3, 20))], &[]).unwrap();
        assert_refused(&[write("a", 1, 10), swap(1, 2, 20), swap(1, 3, 20)], &[], "twice");
        assert_refused(&[write("a", 1, 10), write("a", 2, 20), swap(1, 3, 30)], &[], "before");
    }

    #[test]
    fn a_write_of_several_registers_shows_whole() {
        let writes = [unknown(write("a b", 1, 10))];
        check(&writes, &[read("b", 0, 15), read("a", 1, 20)]).unwrap();
        assert_refused(&writes, &[read("a", 1, 20), read("b", 0, 25)], "b is missing");
    }
}
