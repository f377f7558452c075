//! One history for each way to break a rule, and random histories of a correct store.

use super::*;
use crate::Outcome::{Read, Refused, Unknown, Written};
use crate::Request::{CompareAndSwap, Get, Put, Range};
use crate::{Operation, Outcome, Request, Revision, Version, Watch};
use std::ops::RangeInclusive;
use std::time::Duration;
use synod_random::SplitMix64;

fn during(times_ms: RangeInclusive<u64>, request: Request, outcome: Outcome) -> Operation {
    let [began, ended] = [*times_ms.start(), *times_ms.end()].map(Duration::from_millis);
    Operation { node: 0, began, ended, request, outcome }
}

/// A version of key 0.
fn version(revision: Revision, value: u64) -> Version {
    Version { key: 0, revision, value: Some(value) }
}

fn put(times_ms: RangeInclusive<u64>, value: u64, outcome: Outcome) -> Operation {
    during(times_ms, Put { key: 0, value }, outcome)
}

fn get(times_ms: RangeInclusive<u64>, revision: Revision, versions: &[Version]) -> Operation {
    during(times_ms, Get { key: 0 }, Read(revision, versions.to_vec()))
}

fn swap(expected: Revision, outcome: Outcome) -> Operation {
    during(40..=50, CompareAndSwap { key: 0, expected, value: 40 }, outcome)
}

const FIRST: Version = Version { key: 0, revision: 2, value: Some(20) };
const SECOND: Version = Version { key: 0, revision: 3, value: Some(30) };

/// Returns the rules that break if these follow the puts of [`FIRST`] and [`SECOND`], which end at 30 ms.
fn broken(operations: &[Operation], watches: &[(Revision, &[Version])]) -> Vec<Rule> {
    let puts = [put(0..=10, 20, Written(2)), put(20..=30, 30, Written(3))];
    let watch =
        |&(from, events): &(_, &[Version])| Watch { node: 0, from, events: events.to_vec() };
    let watches = watches.iter().map(watch).collect();
    let history = History { operations: [&puts, operations].concat(), watches };
    check(&history).into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn an_acknowledged_write_that_a_watch_went_past_is_lost() {
    let writes = [put(40..=50, 40, Written(4)), put(60..=70, 50, Written(4))];
    assert_eq!(broken(&writes, &[(1, &[FIRST, SECOND, version(4, 50)])]), [Rule::LostWrite]);
}

#[test]
fn a_write_that_no_watch_has_reached_is_not_lost() {
    assert_eq!(broken(&[], &[(1, &[FIRST])]), []);
    assert_eq!(broken(&[], &[(3, &[SECOND])]), []);
}

#[test]
fn a_revision_has_one_change() {
    assert_eq!(broken(&[put(20..=30, 31, Written(3))], &[]), [Rule::DivergentRevision]);
    let watches: [(_, &[_]); 2] = [(3, &[SECOND]), (3, &[version(3, 31)])];
    assert_eq!(broken(&[put(20..=30, 31, Unknown)], &watches), [Rule::DivergentRevision]);
}

#[test]
fn a_write_has_one_revision_even_if_its_outcome_is_unknown() {
    assert_eq!(broken(&[], &[(3, &[SECOND, version(4, 30)])]), [Rule::DuplicateWrite]);
    let twice = [version(4, 40), version(5, 40)];
    assert_eq!(broken(&[put(40..=50, 40, Unknown)], &[(4, &twice)]), [Rule::DuplicateWrite]);
}

#[test]
fn a_refused_write_and_a_failed_swap_have_no_effect() {
    for write in [put(40..=50, 40, Refused), swap(2, Read(3, vec![SECOND]))] {
        assert_eq!(broken(&[write], &[(4, &[version(4, 40)])]), [Rule::RefusedWriteApplied]);
    }
}

#[test]
fn every_change_has_a_request_for_its_key_and_value() {
    let unknown = [put(40..=50, 40, Unknown)];
    let deleted = Version { value: None, ..version(4, 40) };
    for change in [version(4, 99), deleted, Version { key: 1, ..version(4, 40) }] {
        assert_eq!(broken(&unknown, &[(4, &[change])]), [Rule::ForeignChange], "{change}");
    }
}

#[test]
fn a_read_sees_what_was_acknowledged_before_it_began() {
    assert_eq!(broken(&[get(31..=40, 2, &[FIRST])], &[]), [Rule::StaleRead]);
    assert_eq!(broken(&[get(30..=40, 2, &[FIRST])], &[]), []);
}

#[test]
fn a_read_sees_what_an_earlier_read_saw() {
    let seen = [put(40..=50, 40, Unknown), get(60..=70, 4, &[version(4, 40)])];
    let slow = get(35..=75, 3, &[SECOND]);
    let history = [&seen[..], &[slow, get(80..=90, 3, &[SECOND])]].concat();
    assert_eq!(broken(&history, &[]), [Rule::StaleRead]);
}

#[test]
fn a_write_follows_what_was_acknowledged_before_it_began() {
    assert_eq!(broken(&[put(40..=50, 40, Written(1))], &[]), [Rule::ReorderedWrite]);
}

#[test]
fn no_read_sees_a_write_that_has_not_begun() {
    for outcome in [Written(4), Unknown] {
        let history = [get(40..=50, 4, &[version(4, 40)]), put(60..=70, 40, outcome)];
        assert_eq!(broken(&history, &[]), [Rule::ReorderedWrite]);
    }
}

#[test]
fn a_write_with_an_unknown_outcome_takes_effect_late_or_never() {
    let history = [put(0..=5, 40, Unknown), get(40..=50, 3, &[SECOND])];
    assert_eq!(broken(&history, &[(1, &[FIRST, SECOND])]), []);
    assert_eq!(broken(&history, &[(1, &[FIRST, SECOND, version(4, 40)])]), []);
}

#[test]
fn a_read_has_exactly_the_keys_of_its_revision() {
    let wrong = [
        get(40..=50, 3, &[FIRST]),
        get(40..=50, 3, &[]),
        get(20..=30, 2, &[SECOND]),
        during(40..=50, Range, Read(3, vec![SECOND, SECOND])),
        during(40..=50, Get { key: 1 }, Read(3, vec![SECOND])),
        swap(1, Read(3, vec![FIRST])),
    ];
    for read in wrong {
        assert_eq!(broken(std::slice::from_ref(&read), &[]), [Rule::WrongRead], "{read:?}");
    }
}

#[test]
fn a_swap_writes_exactly_if_the_key_has_the_expected_revision() {
    assert_eq!(broken(&[swap(3, Written(4))], &[]), []);
    assert_eq!(broken(&[swap(2, Read(3, vec![SECOND]))], &[]), []);
    assert_eq!(broken(&[swap(2, Written(4))], &[]), [Rule::WrongComparison]);
    assert_eq!(broken(&[swap(3, Read(3, vec![SECOND]))], &[]), [Rule::WrongComparison]);
    assert_eq!(broken(&[swap(2, Unknown)], &[(4, &[version(4, 40)])]), [Rule::WrongComparison]);
}

#[test]
fn a_watch_neither_repeats_nor_goes_back() {
    let wrong: [(_, &[_]); 3] = [(1, &[FIRST, FIRST]), (1, &[SECOND, FIRST]), (3, &[FIRST])];
    for watch in wrong {
        assert_eq!(broken(&[], &[watch]), [Rule::WatchOutOfOrder], "{watch:?}");
    }
}

#[test]
fn a_watch_skips_nothing_that_another_client_saw() {
    assert_eq!(broken(&[], &[(1, &[SECOND]), (1, &[FIRST])]), [Rule::WatchGap]);
    assert_eq!(broken(&[get(10..=15, 2, &[FIRST])], &[(2, &[SECOND])]), [Rule::WatchGap]);
}

/// A store that executes a request every 10 ms, while other clients use revisions, too.
struct CorrectStore {
    random: SplitMix64,
    revision: Revision,
    changes: Vec<Version>,
    /// The revisions that clients know of each key.
    known: [Revision; 2],
}

impl CorrectStore {
    fn history(seed: u64) -> History {
        let random = SplitMix64::new(seed);
        let mut store = Self { random, revision: 1, changes: Vec::new(), known: [0; 2] };
        let operations = (10..70).map(|step| store.operation(step)).collect();
        let watches = (0..store.random.below(3)).map(|_| store.watch()).collect();
        History { operations, watches }
    }

    fn operation(&mut self, step: u64) -> Operation {
        let (key, value, at_ms) = (self.random.below(2) as usize, step, step * 10);
        let swap = CompareAndSwap { key, expected: self.known[key], value };
        let request = [Put { key, value }, swap, Get { key }, Range][self.random.below(4) as usize];
        let began_ms = at_ms - self.random.below(50);
        self.revision += i64::from(self.random.one_in(5));
        let (ended_ms, outcome) = match self.random.below(8) {
            0 => (at_ms, Refused),
            1 => (at_ms, Unknown),
            // The client gives up before the request takes effect.
            2 => (began_ms, (self.execute(request), Unknown).1),
            _ => (at_ms + self.random.below(50), self.execute(request)),
        };
        let operation = during(began_ms..=ended_ms, request, outcome);
        for version in operation.versions_read().iter().chain(&operation.acknowledged()) {
            self.known[version.key] = version.revision;
        }
        operation
    }

    fn execute(&mut self, request: Request) -> Outcome {
        let last = |key| self.changes.iter().rfind(|version| version.key == key).copied();
        let holds = match request {
            CompareAndSwap { key, expected, .. } => {
                last(key).map_or(0, |it| it.revision) == expected
            }
            Put { .. } | Get { .. } | Range => true,
        };
        let Some((key, value)) = request.write().filter(|_| holds) else {
            return Read(self.revision, request.keys().filter_map(last).collect());
        };
        self.revision += 1;
        self.changes.push(Version { key, revision: self.revision, value: Some(value) });
        Written(self.revision)
    }

    fn watch(&mut self) -> Watch {
        let from = 1 + self.random.below(20) as Revision;
        let events = self.changes.iter().filter(|version| version.revision >= from);
        Watch {
            node: 0,
            from,
            events: events.take(self.random.below(30) as usize).copied().collect(),
        }
    }
}

#[test]
fn a_correct_store_breaks_no_rule() {
    for seed in 0..2000 {
        assert_eq!(check(&CorrectStore::history(seed)), [], "seed {seed}");
    }
}

#[test]
fn any_acknowledged_write_that_no_read_and_no_watch_shows_is_found() {
    for seed in 0..200 {
        let mut history = CorrectStore::history(seed);
        let later = history.operations.iter().rfind(|it| it.request == Range);
        let Some(revision) = later.and_then(|read| read.outcome.revision()) else { continue };
        history.operations.push(during(0..=1000, Put { key: 5, value: 1 }, Written(revision)));
        assert_ne!(check(&history), [], "seed {seed}");
    }
}
