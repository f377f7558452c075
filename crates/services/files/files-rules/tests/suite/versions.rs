//! Versions against a reference model, with the sizes that follow from them. Appends and undeletions.

use crate::common::{BUCKET, Group, inline, name};
use proptest::prelude::*;
use std::collections::BTreeMap;
use synod_files_rules::{
    BucketChange, Conditions, Content, Decision, Entry, Error, PieceId, PutOptions, Refusal,
    Undeletion, Upload, VersionId, Versioning,
};

#[derive(Clone, Debug)]
enum Request {
    Put(&'static str, u64),
    Delete(&'static str),
    DeleteVersion(&'static str, usize),
    Versioning(bool),
}

fn requests() -> impl Strategy<Value = Request> {
    let key = || prop::sample::select(&["a", "a/b", "b"][..]);
    prop_oneof![
        4 => (key(), 1..1000_u64).prop_map(|(key, size)| Request::Put(key, size)),
        2 => key().prop_map(Request::Delete),
        3 => (key(), 0..3_usize).prop_map(|(key, at)| Request::DeleteVersion(key, at)),
        1 => any::<bool>().prop_map(Request::Versioning),
    ]
}

/// For each key the ids and sizes of its versions, the newest first. A delete marker has no size.
type Model = BTreeMap<&'static str, Vec<(VersionId, Option<u64>)>>;

/// A request that was decided, and the id that it creates or deletes.
type Decided = (Request, Option<(Entry, VersionId)>);

fn decide(group: &Group, model: &Model, request: Request) -> Decided {
    fn proposed<T>(
        decision: Decision<T>,
        id: impl Fn(T) -> VersionId,
    ) -> Option<(Entry, VersionId)> {
        let Decision::Propose(entry, result) = decision else { return None };
        Some((entry, id(result)))
    }
    let (state, now, any) = (group.state(), group.now(), Conditions::default());
    let entry = match request {
        Request::Put(key, size) => {
            let content = (group.blob(), &Content::Piece(group.piece(size)));
            proposed(state.put(&name(key), &PutOptions::default(), content, now).unwrap(), |it| {
                it.version.id()
            })
        }
        Request::Delete(key) => {
            proposed(state.delete(&name(key), &any, now).unwrap(), |it| it.unwrap_or_default().id())
        }
        Request::DeleteVersion(key, at) => {
            let id = model.get(key).and_then(|it| it.get(at)).map_or(VersionId::Null, |it| it.0);
            proposed(state.delete_version(&name(key), (id, &any), false, now).unwrap(), |_| id)
        }
        Request::Versioning(is_on) => proposed(
            state.change_bucket(BUCKET, &BucketChange::Versioning(is_on), now).unwrap(),
            |()| VersionId::Null,
        ),
    };
    (request, entry)
}

fn apply(model: &mut Model, versioning: Versioning, request: &Request, id: VersionId) {
    let (key, new) = match *request {
        Request::Put(key, size) => (key, Some(Some(size))),
        Request::Delete(key) => (key, (versioning != Versioning::Never).then_some(None)),
        Request::DeleteVersion(key, _) => (key, None),
        Request::Versioning(_) => return,
    };
    let versions = model.entry(key).or_default();
    if let Some(size) = new {
        assert_eq!(id != VersionId::Null, versioning == Versioning::Enabled);
        assert!(id == VersionId::Null || versions.iter().all(|it| it.0 != id));
        versions.retain(|it| it.0 != id);
        versions.insert(0, (id, size));
    } else {
        versions.retain(|it| it.0 != id);
    }
}

proptest! {
    /// An entry may come late, after those that were decided behind it.
    #[test]
    fn versions_and_sizes_are_those_of_the_model(steps in prop::collection::vec((requests(), 0..4), 1..40)) {
        let (mut group, mut model, mut late) = (Group::new(), Model::new(), None::<Decided>);
        let mut tally = group.state().count_tally().unwrap();
        for (request, delay) in steps {
            let decided = decide(&group, &model, request);
            let due = if delay == 0 { late.replace(decided) } else { Some(decided) };
            let Some((request, Some((entry, id)))) = due else { continue };
            let versioning = group.state().bucket(BUCKET).unwrap().settings.versioning;
            let is_done = group.commit(&entry);
            prop_assert!(is_done || delay == 0);
            if is_done {
                apply(&mut model, versioning, &request, id);
                prop_assert!(!group.commit(&entry));
            }
            let expected: Vec<_> = model.iter().flat_map(|(key, all)| all.iter().map(|it| (key.to_string(), *it))).collect();
            let listed = group.versions().into_iter().map(|(key, it)| (key, (it.version.id(), (!it.version.is_marker).then_some(it.size))));
            prop_assert_eq!(&listed.collect::<Vec<_>>(), &expected);
            for (key, versions) in &model {
                prop_assert_eq!(group.object(key).map(|it| it.size), versions.first().and_then(|it| it.1));
            }
            prop_assert!(tally.follow(&group.state()).unwrap());
            prop_assert_eq!(&tally, &group.state().count_tally().unwrap());
            let bytes = tally.buckets.get(BUCKET).map_or(0, |it| it.total_bytes());
            let sizes = group.versions().into_iter().map(|(_, object)| (object.blob, object.size));
            let blobs: BTreeMap<_, _> = sizes.collect();
            prop_assert_eq!(bytes, blobs.values().sum::<u64>());
        }
        group.collect();
    }
}

#[test]
fn parts_count_until_their_upload_ends_and_a_saved_tally_goes_on() {
    let mut group = Group::new();
    let (mut tally, blob) = (group.state().count_tally().unwrap(), group.blob());
    group.run(|state, _| state.create_upload(&name("key"), blob, &Upload::default())).unwrap();
    for (part, size) in [(1, 10), (2, 20), (1, 5)] {
        let piece = group.piece(size);
        group.run(|state, _| state.put_part(&name("key"), PieceId { blob, part }, &piece)).unwrap();
    }
    assert!(tally.follow(&group.state()).unwrap());
    assert_eq!(
        (tally.buckets[BUCKET].upload_bytes, &tally),
        (25, &group.state().count_tally().unwrap())
    );
    assert!(group.commit(&group.state().save_tally(&tally).unwrap()));
    group.run(|state, now| state.abort_upload(&name("key"), blob, now)).unwrap();
    group.collect();
    let mut saved = group.state().saved_tally().unwrap().unwrap();
    assert!(
        saved.buckets == tally.buckets
            && saved.follow(&group.state()).unwrap()
            && saved.buckets.is_empty()
    );
}

#[test]
fn an_undeletion_brings_back_what_a_name_had_at_a_time() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    let [.., overwritten] =
        ["earlier", "twice", "kept", "overwritten"].map(|key| group.put(key, &inline("old")));
    group.delete("earlier");
    let at_ms = group.now().time_ms;
    for key in ["overwritten", "new"] {
        group.put(key, &inline("newer"));
    }
    for key in ["twice", "twice", "overwritten", "new"] {
        group.delete(key);
    }
    let (deleted, more) = group.state().deleted_names(BUCKET, "", "").unwrap();
    assert_eq!(
        (deleted, more),
        (["earlier", "new", "overwritten", "twice"].map(name).into(), None)
    );
    let steps = ["earlier", "kept", "new", "overwritten", "twice", "twice"]
        .map(|key| group.run(|state, now| state.undelete(&name(key), at_ms, true, now)).unwrap());
    let (same, copy) = (Undeletion::Unchanged, Undeletion::Copy(overwritten.version.id()));
    assert_eq!(
        steps,
        [same, same, Undeletion::TooNew, copy, Undeletion::Partial, Undeletion::Complete]
    );
    assert_eq!(group.object("twice").unwrap().size, 3);
}

#[test]
fn a_rename_keeps_the_old_versions_of_both_names() {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    for (key, text) in [("from", "1"), ("from", "22"), ("to", "333")] {
        group.put(key, &inline(text));
    }
    group
        .run(|state, now| state.rename(&name("from"), &name("to"), &Conditions::default(), now))
        .unwrap();
    let sizes: Vec<_> =
        group.versions().into_iter().map(|(key, it)| format!("{key} {}", it.size)).collect();
    assert_eq!(
        (sizes, group.object("from")),
        (["from 0", "from 2", "from 1", "to 2", "to 3"].map(String::from).into(), None)
    );
    group.collect();
}

#[test]
fn of_two_appends_that_began_together_one_takes_effect() {
    let mut group = Group::new();
    let begun = group.put("key", &Content::Piece(group.piece(10)));
    let append = |group: &Group| {
        group.state().append(
            &name("key"),
            &begun,
            (begun.blob, &[Content::Piece(group.piece(3))]),
            group.now(),
        )
    };
    let entries = [(); 2].map(|()| group.entry(|_, _| append(&group)));
    assert_eq!(entries.map(|entry| group.commit(&entry)), [true, false]);
    assert_eq!(append(&group).err(), Some(Error::from(Refusal::ChangedDuringAppend)));
    assert_eq!(group.object("key").unwrap().size, 13);
    group.collect();
}
