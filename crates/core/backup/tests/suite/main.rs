//! Tests of backups in real directories: damage, interruptions, and what several backups share.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod objects;
mod origins;
mod released;
mod writing;

use bytes::Bytes;
use std::fs;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use synod_backup::repository::RecoveryKey;
use synod_backup::{BackupDirectory, BackupError, Created, Record, Removed, Verifier};
use synod_mvcc::{Append, CHUNK_BYTES_MAX, PartitionCommand, SnapshotChunk};
use synod_partitions::{BatchRecipe, PartitionId, TopicId};
use synod_random::SplitMix64;
use writing::{Group, Plan, with_key};

fn noise(seed: u64, bytes: usize) -> Vec<u8> {
    let mut random = SplitMix64::new(seed);
    std::iter::repeat_with(|| random.draw().to_le_bytes()).flatten().take(bytes).collect()
}

/// Keys with about 4 MB together, which no chunk has room for.
fn keys() -> Group {
    let mut group = Group::new(1, "");
    (0..400).for_each(|number| group.put(format!("key/{number}"), noise(number, 10_000)));
    group
}

fn records_of(group: &Group) -> Vec<Record> {
    let (mut records, mut after) = (Vec::new(), None);
    loop {
        let chunk = group.state.reader().export_chunk(after.as_ref(), CHUNK_BYTES_MAX).unwrap();
        records.extend(SnapshotChunk::decode(chunk.bytes).unwrap().records);
        after = chunk.resume_after;
        if after.is_none() {
            return records;
        }
    }
}

fn records_in(root: &Path, created: &Created) -> Result<Vec<Record>, BackupError> {
    let backup = with_key(root).open(&created.name)?;
    backup.records(backup.manifest().first()).collect()
}

/// All files below a directory that have a content.
fn files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else if fs::metadata(&path).unwrap().len() > 0 {
            files.push(path);
        }
    }
    files.sort();
    files
}

fn manifest_path(root: &Path, created: &Created) -> PathBuf {
    root.join(format!("{}.backup", created.name))
}

/// The files that a manifest lists below a title.
fn listed(root: &Path, created: &Created, title: &str) -> Vec<PathBuf> {
    let text = fs::read_to_string(manifest_path(root, created)).unwrap();
    let lines = text.split_once(&format!("# files of {title}:\n")).unwrap().1.lines();
    let lines = lines.take_while(|line| !line.starts_with("# files"));
    lines.filter(|line| !line.starts_with('#')).map(|line| root.join(&line[66..])).collect()
}

/// The files that a check without the key names.
fn damaged(root: &Path, name: &str) -> Vec<PathBuf> {
    let path = |error| match error {
        BackupError::Damaged { path, .. } => path,
        other => panic!("{other}"),
    };
    Verifier::default().verify(&BackupDirectory::at(root), name).into_iter().map(path).collect()
}

fn flip(path: &Path) {
    let mut content = fs::read(path).unwrap();
    *content.last_mut().unwrap() ^= 1;
    fs::write(path, content).unwrap();
}

fn keep(root: &Path, count: usize) -> Result<Removed, BackupError> {
    BackupDirectory::at(root).remove_old(NonZero::new(count).unwrap())
}

/// The backups that stay.
fn keep_one(root: &Path) -> Vec<String> {
    keep(root, 1).unwrap();
    BackupDirectory::at(root).list().unwrap()
}

fn names<const N: usize>(backups: [&Created; N]) -> [&str; N] {
    backups.map(|created| created.name.as_str())
}

#[test]
fn a_second_backup_stores_only_what_changed() {
    let parent = tempfile::tempdir().unwrap();
    let root = &parent.path().join("new/backups");
    let mut group = keys();
    let (first, before) = (Plan::of(&[&group]).write(root), records_of(&group));
    assert!(first.new_bytes > 4_000_000 && listed(root, &first, "group 1").len() > 4, "{first:?}");
    assert!(Plan::of(&[&group]).write(root).new_bytes < 1000, "only the point is new");
    group.put("key/77", "new");

    let second = Plan::of(&[&group]).write(root);
    let old = listed(root, &first, "group 1");
    let new: Vec<_> =
        listed(root, &second, "group 1").into_iter().filter(|it| !old.contains(it)).collect();
    assert!(new.len() <= 4, "two chunks of versions, one of events, and their list: {new:?}");
    assert_eq!(with_key(root).newest_cluster().unwrap().name(), second.name);
    assert!(records_in(root, &first).unwrap() == before);
    assert!(records_in(root, &second).unwrap() == records_of(&group));
}

#[test]
fn messages_are_not_stored_again_when_retention_has_deleted_the_first_ones() {
    let root = tempfile::tempdir().unwrap();
    let (mut group, id) = (Group::new(1, ""), PartitionId { topic: TopicId([1; 16]), index: 0 });
    for seed in 0..600 {
        let body = &noise(seed, 20_000);
        let batch = BatchRecipe { records: 1, timestamp_ms: 0, sequence: None, body }.batch();
        group.apply(PartitionCommand::Append(Append::new(0, vec![(id, batch)])));
    }
    let first = Plan::of(&[&group]).write(root.path());
    group.apply(PartitionCommand::Trim(vec![(id, 7)]));
    let second = Plan::of(&[&group]).write(root.path());
    assert!(second.new_bytes < first.new_bytes / 4, "{second:?}");
    let large = |it: &&Record| it.1.len() > 20_000;
    assert_eq!(records_in(root.path(), &second).unwrap().iter().filter(large).count(), 593);
}

#[test]
fn a_backup_of_another_history_takes_nothing_over_that_differs() {
    let root = tempfile::tempdir().unwrap();
    let [mut original, mut reverted] = [(); 2].map(|()| Group::new(1, ""));
    original.put("key", "original");
    reverted.put("key", "reverted");
    reverted.put("later", "value");
    Plan::of(&[&original]).write(root.path());
    let created = Plan::of(&[&reverted]).write(root.path());
    assert_eq!(records_in(root.path(), &created).unwrap(), records_of(&reverted));
}

#[test]
fn a_backup_opens_only_with_its_key_and_its_own_manifest() {
    let root = tempfile::tempdir().unwrap();
    let (root, mut group) = (root.path(), Group::new(1, ""));
    group.put("key", "a value in plain text");
    let created = Plan::of(&[&group]).write(root);
    let is_plain = |path| fs::read(path).unwrap().escape_ascii().to_string().contains("in plain");
    assert!(!files(root).into_iter().any(is_plain));
    let open = |key| BackupDirectory::at(root).with_key(key).open(&created.name);
    assert!(matches!(open(None), Err(BackupError::NeedsKey { .. })));
    assert!(matches!(open(Some(RecoveryKey([8; 32]))), Err(BackupError::OtherKey { .. })));

    let path = manifest_path(root, &created);
    let text = fs::read_to_string(&path).unwrap().replace("# applied: 1", "# applied: 2");
    let head = text.split_once("# SHA-256").unwrap().0;
    let sum = hex::encode(ring::digest::digest(&ring::digest::SHA256, head.as_bytes()));
    fs::write(&path, format!("{head}# SHA-256 of the lines above: {sum}\n")).unwrap();
    assert_eq!(
        BackupDirectory::at(root).manifest(&created.name).unwrap().first().source.applied,
        2
    );
    assert!(matches!(open(Some(writing::KEY)), Err(BackupError::Damaged { .. })));
}

#[test]
fn damage_of_any_file_is_found_and_named() {
    let root = tempfile::tempdir().unwrap();
    let (root, group) = (root.path(), keys());
    let objects = Some((1, [(1, noise(1, 10)), (2, noise(2, 1 << 20))].into()));
    let name = &Plan { objects, ..Plan::of(&[&group]) }.write(root).name;
    assert_eq!(damaged(root, name), Vec::<PathBuf>::new());
    for file in files(root) {
        let content = fs::read(&file).unwrap();
        let changes: [fn(&mut Vec<u8>); 5] = [
            |content| content[0] ^= 1,
            |content| *content.last_mut().unwrap() ^= 0x80,
            |content| {
                let middle = content.len() / 2;
                content[middle] ^= 4;
            },
            |content| content.truncate(content.len() - 1),
            |content| content.push(0),
        ];
        for change in changes {
            let mut changed = content.clone();
            change(&mut changed);
            fs::write(&file, changed).unwrap();
            assert_eq!(damaged(root, name), std::slice::from_ref(&file));
        }
        fs::write(&file, content).unwrap();
    }
    let chunk = files(&root.join("repository")).remove(0);
    fs::remove_file(&chunk).unwrap();
    assert_eq!(damaged(root, name), [chunk]);
}

#[test]
fn an_interrupted_backup_is_not_listed_and_the_next_one_frees_its_space() {
    let root = tempfile::tempdir().unwrap();
    let (root, small) = (root.path(), Group::new(1, ""));
    let first = Plan::of(&[&small]).write(root);
    let before = files(root);
    Plan::of(&[&keys()]).try_write(root, || Err(BackupError::OutOfOrder)).unwrap_err();
    assert!(files(root).len() > before.len() + 3, "it has written chunks");
    assert_eq!(BackupDirectory::at(root).list().unwrap(), names([&first]));
    fs::write(root.join("repository/00000000000000c1/chunks/.partial-1"), "unfinished").unwrap();

    Plan::of(&[&small]).write(root);
    assert_eq!(files(root).len(), before.len() + 2, "a point and its manifest");
    assert!(damaged(root, &first.name).is_empty());
}

#[test]
fn backups_are_written_side_by_side_but_not_removed_meanwhile() {
    let root = tempfile::tempdir().unwrap();
    let (root, group) = (root.path(), keys());
    let meanwhile = || {
        assert!(matches!(keep(root, 1), Err(BackupError::InUse { .. })));
        Plan::of(&[&group]).try_write(root, || Ok(())).map(drop)
    };
    Plan::of(&[&group]).try_write(root, meanwhile).unwrap();
    let names = BackupDirectory::at(root).list().unwrap();
    assert!(names.len() == 2 && names.iter().all(|name| damaged(root, name).is_empty()));
}

#[test]
fn a_backup_refers_to_no_damaged_chunk_of_keys() {
    let root = tempfile::tempdir().unwrap();
    let (root, group) = (root.path(), keys());
    let first = Plan::of(&[&group]).write(root);
    let largest = |path: &PathBuf| fs::metadata(path).unwrap().len();
    flip(&listed(root, &first, "group 1").into_iter().max_by_key(largest).unwrap());
    assert!(matches!(records_in(root, &first), Err(BackupError::Damaged { .. })));
    let second = Plan::of(&[&group]).write(root);
    assert!(damaged(root, &second.name).is_empty() && second.new_bytes < first.new_bytes);
    assert!(records_in(root, &second).unwrap() == records_of(&group));
}

#[test]
fn old_backups_are_removed_with_the_chunks_that_no_other_has() {
    let root = tempfile::tempdir().unwrap();
    let (root, mut group) = (root.path(), keys());
    let backups = ["1", "2", "3"].map(|value| {
        group.put("key/77", Bytes::from(value));
        Plan::of(&[&group]).write(root)
    });
    assert_eq!(keep(root, 3).unwrap(), Removed::default());

    let size =
        || files(&root.join("repository")).iter().map(|it| it.metadata().unwrap().len()).sum();
    let before: u64 = size();
    let removed = keep(root, 1).unwrap();
    assert_eq!(removed.backups, names([&backups[0], &backups[1]]));
    assert_eq!(removed.bytes, before - size());
    let last = &backups[2];
    let mut needed = [listed(root, last, "the point"), listed(root, last, "group 1")].concat();
    needed.sort();
    assert_eq!(files(&root.join("repository")), needed);
    assert!(records_in(root, last).unwrap() == records_of(&group));

    // What a damaged manifest needs is not known.
    flip(&manifest_path(root, last));
    assert_eq!(keep_one(root), names([last]));
    fs::write(manifest_path(root, last), "damage").unwrap();
    assert!(matches!(keep(root, 1), Err(BackupError::Damaged { .. })));
    fs::remove_file(manifest_path(root, last)).unwrap();
    assert!(matches!(keep(root, 1), Err(BackupError::NoManifests { .. })));
    assert_eq!(files(&root.join("repository")), needed);
}

#[test]
fn the_last_backup_of_a_key_stays() {
    let root = tempfile::tempdir().unwrap();
    let (root, group) = (root.path(), Group::new(1, ""));
    let [_, encrypted] = [(); 2].map(|()| Plan::of(&[&group]).write(root));
    let [_, plain] = [(); 2].map(|()| Plan { is_plain: true, ..Plan::of(&[&group]) }.write(root));
    assert_eq!(keep_one(root), names([&encrypted, &plain]));
}

#[test]
fn a_backup_of_a_clock_that_was_ahead_does_not_outlive_later_ones() {
    let root = tempfile::tempdir().unwrap();
    let (root, group) = (root.path(), Group::new(1, ""));
    let ahead = Plan::of(&[&group]).write(root);
    fs::rename(manifest_path(root, &ahead), root.join("2999-01-01T00-00-00Z.backup")).unwrap();
    let later = [(); 2].map(|()| Plan::of(&[&group]).write(root));
    assert_eq!(with_key(root).newest_cluster().unwrap().name(), later[1].name);
    keep(root, 2).unwrap();
    assert_eq!(BackupDirectory::at(root).list().unwrap(), names(later.each_ref()));
}
