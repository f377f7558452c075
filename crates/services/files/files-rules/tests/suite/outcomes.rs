//! Entries that are repeated, delayed or overtaken.

use crate::common::{BUCKET, Group, WRITER, inline, name};
use synod_files_rules::{Conditions, Content, Error, Etags, Leased, PutOptions, Refusal, WriterId};
use synod_mvcc::{Command, GarbageCollection};

#[test]
fn a_repeated_put_does_not_bring_a_deleted_object_back() {
    let mut group = Group::new();
    let put = group.put_entry("key", &inline("one"), Conditions::absent());
    assert!(group.commit(&put));
    group.delete("key");
    assert!(!group.commit(&put));
    assert_eq!((group.object("key"), put.took_effect(&group.state())), (None, Ok(Some(true))));
}

#[test]
fn of_two_puts_from_one_state_one_takes_effect_and_both_know() {
    let mut group = Group::new();
    let [first, second] =
        [(); 2].map(|()| group.put_entry("key", &inline("same"), Conditions::absent()));
    assert_eq!([&first, &second].map(|it| group.commit(it)), [true, false]);
    group.put("key", &inline("later"));
    assert_eq!(
        [first, second].map(|it| it.took_effect(&group.state()).unwrap()),
        [Some(true), Some(false)]
    );
    group.collect();
}

#[test]
fn an_entry_from_before_a_compaction_is_refused_and_its_outcome_unknown() {
    let mut group = Group::new();
    let put = group.put_entry("key", &inline("one"), Conditions::default());
    assert!(group.commit(&put));
    group.delete("key");
    group.put("other", &inline("two"));
    group.apply(&Command::Compact { revision: group.state().revision() });
    while group.collect_history() == GarbageCollection::More {}
    assert!(!group.commit(&put));
    assert_eq!(put.took_effect(&group.state()), Ok(None));
}

#[test]
fn a_conditional_deletion_does_not_claim_that_of_another_client() {
    let mut group = Group::new();
    let etag = group.put("key", &inline("one")).etag.to_string();
    let conditions =
        Conditions { if_match: Some(Etags::OneOf(vec![etag])), ..Conditions::default() };
    let [conditional, plain] = [conditions, Conditions::default()]
        .map(|it| group.entry(|state, now| state.delete(&name("key"), &it, now)));
    group.delete("key");
    assert_eq!(
        [conditional, plain].map(|it| it.took_effect(&group.state()).unwrap()),
        [None, Some(true)]
    );
}

#[test]
fn a_piece_is_not_committed_after_its_writer_has_ended() {
    let mut group = Group::new();
    let content = Content::Piece(group.piece(3));
    let put = group.put_entry("key", &content, Conditions::default());
    group.apply(&WRITER.end());
    assert!(!group.commit(&put));
    let again = group.state().put(
        &name("key"),
        &PutOptions::default(),
        (group.blob(), &content),
        group.now(),
    );
    assert_eq!(again, Err(Error::Refused(Refusal::WriterEnded)));
}

#[test]
fn a_bucket_is_deleted_or_gets_an_object_but_not_both() {
    for put_is_first in [true, false] {
        let mut group = Group::new();
        let put = group.put_entry("key", &inline("one"), Conditions::default());
        let delete = group.entry(|state, now| state.delete_bucket(BUCKET, now));
        let (first, second) = if put_is_first { (put, delete) } else { (delete, put) };
        assert!(group.commit(&first));
        group.run(|state, now| state.create_bucket(BUCKET, now)).unwrap();
        assert!(!group.commit(&second));
    }
}

#[test]
fn a_rename_keeps_the_blob_and_releases_the_one_that_it_replaces() {
    let mut group = Group::new();
    let [moved, replaced] =
        ["from", "to"].map(|key| group.put(key, &Content::Piece(group.piece(3))));
    let rename = |conditions| {
        move |state: &synod_files_rules::State, now| {
            state.rename(&name("from"), &name("to"), &conditions, now)
        }
    };
    assert_eq!(group.run(rename(Conditions::absent())), Err(Refusal::PreconditionFailed.into()));
    assert_eq!(group.run(rename(Conditions::default())).unwrap().blob, moved.blob);
    group.collect();
    assert_eq!(group.object("from"), None);
    assert_eq!([moved, replaced].map(|it| group.state().parts(it.blob, 1).count()), [1, 0]);
}

#[test]
fn pieces_stay_for_their_time_and_during_a_backup() {
    let (mut group, hold) = (Group::new(), Leased::Hold(WriterId(99)));
    let blob = group.put("key", &Content::Piece(group.piece(3))).blob;
    let before_ms = group.now().time_ms;
    group.delete("key");
    assert_eq!(group.state().collect(before_ms), Ok(None));
    let collect = group.state().collect(u64::MAX).unwrap().unwrap();
    group.begin(hold);
    group.apply(&collect);
    assert_eq!(group.state().parts(blob, 1).count(), 1);
    group.apply(&Leased::end_all_holds());
    group.apply(&collect);
    assert_eq!((hold.exists(&group.state()), group.state().parts(blob, 1).count()), (Ok(false), 0));
}

#[test]
fn the_check_finds_objects_without_bytes_and_bytes_without_an_owner() {
    let mut group = Group::new();
    group.put("small", &inline("one"));
    group.put("large", &Content::Piece(group.piece(3)));
    let mut remove = |prefix: &'static str| {
        let range = synod_mvcc::KeyRange::prefix(prefix);
        group.apply(&Command::Delete(synod_mvcc::Delete { range, want_previous: false }));
        group.state().check().unwrap()
    };
    assert_eq!(remove("i").broken_names, [name("small")]);
    assert_eq!(remove("o").orphans, 1);
}
