//! Bytes that versions share count once: in what requests add, after an upgrade, and after a restore. `owners.rs` checks the sums.

use crate::common::{BUCKET, Group, digests, inline, name};
use synod_files_rules::limits::{ENTRY_BYTES_MAX, RENAMED_VERSIONS_MAX};
use synod_files_rules::{
    BlobOwner, BucketChange, Conditions, Content, Entry, Name, Object, Path, Piece, Refusal,
    RestoreScope,
};

fn versioned() -> Group {
    let mut group = Group::new();
    group.change(&BucketChange::Versioning(true));
    group
}

fn growth(entry: &Entry) -> u64 {
    entry.growth.as_ref().map_or(0, |(_, bytes)| *bytes)
}

fn piece_of(group: &Group, bytes: &[u8]) -> Content {
    Content::Piece(Piece { digests: digests(bytes), ..group.piece(0) })
}

#[test]
fn an_append_needs_room_for_its_bytes_and_a_rename_for_none() {
    let mut group = versioned();
    let begun = group.put("log", &Content::Piece(group.piece(100)));
    assert_eq!(group.state().is_copied_by_append(&name("log"), &begun), Ok(false));
    let more = [Content::Piece(group.piece(7))];
    let append =
        group.entry(|state, now| state.append(&name("log"), &begun, (begun.blob, &more), now));
    let rename = group.entry(|state, now| {
        state.rename(&name("log"), &name("log.1"), &Conditions::default(), now)
    });
    assert_eq!([growth(&append), growth(&rename)], [7, 0]);
}

#[test]
fn equal_appends_are_merged_before_the_file_runs_out_of_pieces() {
    let mut group = Group::new();
    let mut object = group.put("log", &Content::Piece(group.piece(300_000)));
    assert_eq!(group.state().is_copied_by_append(&name("log"), &object), Ok(false));
    object.runs[0].count = 1000;
    assert_eq!(group.state().is_copied_by_append(&name("log"), &object), Ok(true));
}

#[test]
fn each_bucket_counts_a_blob_that_both_have() {
    let mut group = versioned();
    group.run(|state, now| state.create_bucket("other", now)).unwrap();
    group
        .run(|state, now| state.change_bucket("other", &BucketChange::Versioning(true), now))
        .unwrap();
    group.put("a", &Content::Piece(group.piece(100)));
    let there = Name::new("other", "a").unwrap();
    for (from, to, expected) in [(&name("a"), &there, 100), (&there, &name("b"), 0)] {
        let entry = group.entry(|state, now| state.rename(from, to, &Conditions::default(), now));
        assert_eq!(growth(&entry), expected);
        assert!(group.commit(&entry));
    }
    let buckets = group.state().count_tally().unwrap().buckets;
    assert_eq!([BUCKET, "other"].map(|bucket| buckets[bucket].total_bytes()), [100, 100]);
}

#[test]
fn what_an_older_release_has_shared_counts_once_after_the_upgrade() {
    let mut group = versioned();
    group.indexes_sharing = false;
    let first = group.put("log", &Content::Piece(group.piece(100)));
    group.append("log", 10);
    group.rename("log", "log.1");
    assert_eq!(group.total_bytes(), 320);
    assert_eq!(group.state().index_old_sharers(group.now()), Ok(None));

    group.indexes_sharing = true;
    let late = group.state().index_old_sharers(group.now()).unwrap().unwrap();
    group.erase("log", first.version.id());
    assert!(!group.commit(&late), "it would index a version that is gone");
    while let Some(entry) = group.state().index_old_sharers(group.now()).unwrap() {
        assert!(group.commit(&entry));
    }
    assert_eq!(group.total_bytes(), 110);
}

#[test]
fn a_restored_version_shares_only_the_bytes_that_were_saved() {
    let mut saved = versioned();
    let old = saved.put("log", &piece_of(&saved, b"first"));
    let more = [piece_of(&saved, b"second")];
    let head =
        saved.run(|state, now| state.append(&name("log"), &old, (old.blob, &more), now)).unwrap();
    let (_, old) = saved.versions().remove(1);

    let mut group = versioned();
    let (blob, key, whole) = (group.blob(), name("log"), RestoreScope::Whole);
    let contents = [piece_of(&group, b"first"), piece_of(&group, b"second")];
    let restored = group.run(|state, now| {
        state.restore_version((&key, &head), (blob, &contents, None), whole, now)
    });
    let owner = BlobOwner::of(&key, &restored.unwrap().unwrap());
    let share = |group: &mut Group, version: &Object, owner: &BlobOwner| {
        group.run(|state, now| state.restore_shared_version((&key, version), owner, whole, now))
    };
    let needs_bytes = Err(Refusal::NoSuchVersion.into());
    let other = BlobOwner::of(&name("other"), &group.put("other", &inline("first")));
    assert_eq!(share(&mut group, &old, &other), needs_bytes);
    assert_eq!(share(&mut group, &Object { stored_crc64: 1, ..old.clone() }, &owner), needs_bytes);

    let erasure = group.entry(|state, now| {
        state.delete_version(&key, (owner.id, &Conditions::default()), false, now)
    });
    assert_eq!(share(&mut group, &old, &owner).unwrap().unwrap().blob, blob);
    assert!(!group.commit(&erasure), "it takes the head for the only owner");
    assert_eq!(group.total_bytes(), head.size + other.size);
    group.erase("log", owner.id);
    group.collect();
    assert_eq!(group.total_bytes(), old.size + other.size);
}

#[test]
fn the_index_does_not_lower_the_size_of_a_directory_that_can_be_renamed() {
    let mut group = versioned();
    for number in 0..RENAMED_VERSIONS_MAX {
        group.put(&format!("a/{number:03}"), &inline("x"));
    }
    let from = Path::new(BUCKET, "a").unwrap();
    let rename = |group: &Group, length: usize| {
        let to = Path::new(BUCKET, "b".repeat(length)).unwrap();
        group.entry(|state, now| state.rename_prefix(&from, &to, now))
    };
    group.indexes_sharing = false;
    let [short, longer] = [1, 2].map(|length| rename(&group, length).bytes());
    let longest = (ENTRY_BYTES_MAX - short) / (longer - short) - 1;
    group.indexes_sharing = true;
    let entry = rename(&group, longest);
    assert!(entry.bytes() > ENTRY_BYTES_MAX);
    assert!(Entry::command(&[entry]).encode().len() < 2 << 20);
}
