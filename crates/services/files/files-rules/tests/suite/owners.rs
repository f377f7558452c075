//! Versions that share a blob keep their bytes, and the last one frees them, however late entries and collections arrive. Their
//! bucket counts those bytes once.

use crate::common::{BUCKET, Group, inline, name};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use synod_files_rules::{BucketChange, Conditions, Content, Decision, Entry, Error, Path, Refusal};
use synod_mvcc::{Command, KeyRange, Range};

#[derive(Clone, Debug)]
enum Request {
    Put(&'static str, bool),
    Rename(&'static str, &'static str),
    RenameDirectory([&'static str; 2]),
    Append(&'static str, u64),
    Erase(prop::sample::Index),
    Versioning(bool),
    Collect,
}

fn requests() -> impl Strategy<Value = Request> {
    let key = || prop::sample::select(&["a/1", "a/2", "b/1"][..]);
    prop_oneof![
        2 => (key(), any::<bool>()).prop_map(|(key, is_inline)| Request::Put(key, is_inline)),
        5 => (key(), key()).prop_map(|(from, to)| Request::Rename(from, to)),
        2 => Just(["a", "b"]).prop_shuffle().prop_map(Request::RenameDirectory),
        3 => (key(), 1..1000_u64).prop_map(|(key, size)| Request::Append(key, size)),
        5 => any::<prop::sample::Index>().prop_map(Request::Erase),
        1 => any::<bool>().prop_map(Request::Versioning),
        3 => Just(Request::Collect),
    ]
}

fn command_of<T>(decided: Result<Decision<T>, Error>) -> Option<Command> {
    let Ok(Decision::Propose(entry, _)) = decided else { return None };
    Some(Entry::command(&[entry]))
}

fn decide(group: &Group, request: &Request) -> Option<Command> {
    let state = group.state();
    let now = group.now();
    let any = Conditions::default();
    match *request {
        Request::Put(key, is_inline) => {
            let content = if is_inline { inline("text") } else { Content::Piece(group.piece(9)) };
            Some(Entry::command(&[group.put_entry(key, &content, any)]))
        }
        Request::Rename(from, to) => command_of(state.rename(&name(from), &name(to), &any, now)),
        Request::RenameDirectory(keys) => {
            let [from, to] = keys.map(|key| Path::new(BUCKET, key).unwrap());
            command_of(state.rename_prefix(&from, &to, now))
        }
        Request::Append(key, size) => {
            let begun = group.object(key).filter(|object| !object.runs.is_empty())?;
            command_of(state.append(
                &name(key),
                &begun,
                (begun.blob, &[Content::Piece(group.piece(size))]),
                now,
            ))
        }
        Request::Erase(index) => {
            let versions = Some(group.versions()).filter(|versions| !versions.is_empty())?;
            let (key, object) = index.get(&versions);
            command_of(state.delete_version(&name(key), (object.version.id(), &any), false, now))
        }
        Request::Versioning(is_on) => {
            command_of(state.change_bucket(BUCKET, &BucketChange::Versioning(is_on), now))
        }
        Request::Collect => state.collect(u64::MAX).unwrap(),
    }
}

/// The size of the largest version of each blob.
fn bytes_of_blobs(group: &Group) -> u64 {
    let mut largest = BTreeMap::<_, u64>::new();
    for (_, object) in group.versions() {
        let size = largest.entry(object.blob).or_default();
        *size = object.size.max(*size);
    }
    largest.values().sum()
}

proptest! {
    #[test]
    fn every_version_has_its_bytes_and_none_are_left(steps in prop::collection::vec((requests(), 0..3), 1..50)) {
        let mut group = Group::new();
        group.change(&BucketChange::Versioning(true));
        let mut late = None;
        let mut tally = group.state().count_tally().unwrap();
        for (request, delay) in steps {
            let Some(decided) = decide(&group, &request) else { continue };
            let Some(due) = (if delay == 0 { late.replace(decided) } else { Some(decided) }) else { continue };
            prop_assert!(group.apply(&due).result.is_ok());
            let check = group.state().check().unwrap();
            prop_assert_eq!((check.broken, check.orphans), (0, 0));
            let live: BTreeSet<_> = group.versions().iter().map(|(_, object)| object.blob).collect();
            prop_assert!(group.state().deleted_among(&live).unwrap().is_empty());
            prop_assert!(tally.follow(&group.state()).unwrap());
            prop_assert_eq!(&tally, &group.state().count_tally().unwrap());
            prop_assert_eq!(group.total_bytes(), bytes_of_blobs(&group));
        }
        for (key, object) in group.versions() {
            group.erase(&key, object.version.id());
        }
        group.collect();
        let records = group.state().0.range(&Range::of(KeyRange::all())).unwrap().keys;
        prop_assert!(records.iter().all(|record| b"bmw".contains(&record.key[0])), "{:?}", records);
    }
}

#[test]
fn of_two_owners_only_one_extends_their_blob() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    let begun = group.put("a", &Content::Piece(group.piece(10)));
    group.rename("a", "b");
    group.erase("a", group.versions()[0].1.version.id());
    let append = |group: &Group, key| {
        group.state().append(
            &name(key),
            &begun,
            (begun.blob, &[Content::Piece(group.piece(3))]),
            group.now(),
        )
    };
    let entries = ["a", "b"].map(|key| group.entry(|_, _| append(&group, key)));
    assert_eq!(entries.map(|entry| group.commit(&entry)), [true, false]);
    assert_eq!(append(&group, "b").err(), Some(Refusal::ChangedDuringAppend.into()));
    assert!(group.versions().iter().map(|(_, object)| object.size).eq([13, 10, 10]));
}
