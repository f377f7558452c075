//! The files of backups: what backups share, damage, and removal.

use super::{SOURCE, files};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fs;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use synod_backup::{Backup, BackupDirectory, BackupError, Cluster, Verifier};

/// Objects by the byte that their key and their blob consist of.
type Objects = BTreeMap<u8, Vec<u8>>;

fn objects(sizes: &[(u8, usize)]) -> Objects {
    let content = |id: u8, size| (0..size).map(|at: usize| (at % 251) as u8 ^ id).collect();
    sizes.iter().map(|&(id, size)| (id, content(id, size))).collect()
}

/// Returns the backup, and the objects whose bytes it has asked for. `None` leaves the files out.
fn write(root: &Path, cluster: u64, objects: Option<&Objects>) -> (Backup, Vec<u8>) {
    let directory = BackupDirectory::at(root);
    let (revision, mut asked) = (directory.list().unwrap().len() as u64, Vec::new());
    let mut writer = directory.begin().unwrap();
    writer.part().finish(SOURCE, None, &[]).unwrap();
    if let Some(objects) = objects {
        let mut files = writer.files(cluster);
        files.add_bucket(("b".into(), "bucket".into())).unwrap();
        for (&id, content) in objects {
            let (record, size) = ((vec![b'o', id].into(), "object".into()), content.len() as u64);
            if files.knows([id; 16], size) {
                files.add_known(record, [id; 16], size).unwrap();
                continue;
            }
            asked.push(id);
            let mut object = files.object([id; 16]);
            content.chunks(700_000).for_each(|piece| object.write(piece).unwrap());
            object.finish(record).unwrap();
        }
        files.finish(revision).unwrap();
    } else {
        writer.leave_out_files();
    }
    (writer.finish(Cluster { id: cluster, ..Cluster::default() }).unwrap().0, asked)
}

fn read(backup: &Backup) -> Objects {
    let (mut bytes, records) = (backup.file_bytes(), backup.file_records().skip(1));
    let object = |record: synod_backup::FileRecord| {
        (record.key[1], bytes.of(&record).collect::<Result<Vec<Bytes>, _>>().unwrap().concat())
    };
    records.map(Result::unwrap).map(object).collect()
}

fn damaged(backup: &Backup) -> Vec<PathBuf> {
    let path = |error| match error {
        BackupError::Damaged { path, .. } => path,
        other => panic!("{other}"),
    };
    Verifier::default().verify(backup).into_iter().map(path).collect()
}

fn flip(path: &Path) {
    let mut content = fs::read(path).unwrap();
    *content.last_mut().unwrap() ^= 1;
    fs::write(path, content).unwrap();
}

fn keep_one(root: &Path) -> Vec<String> {
    BackupDirectory::at(root).remove_old(NonZero::<usize>::MIN).unwrap();
    BackupDirectory::at(root).list().unwrap()
}

/// Saves versions of one blob with these sizes. Returns the backup, and the sizes that it has asked for.
fn write_versions(root: &Path, blob: &[u8], sizes: &[usize]) -> (Backup, Vec<usize>) {
    let directory = BackupDirectory::at(root);
    let revision = directory.list().unwrap().len() as u64;
    let mut writer = directory.begin().unwrap();
    writer.part().finish(SOURCE, None, &[]).unwrap();
    let mut files = writer.files(1);
    files.add_bucket(("b".into(), "bucket".into())).unwrap();
    files.note_versions();
    let mut asked = Vec::new();
    for (number, &size) in (0..).zip(sizes) {
        let record = (vec![b'v', number].into(), "version".into());
        if files.knows([7; 16], size as u64) {
            files.add_known(record, [7; 16], size as u64).unwrap();
            continue;
        }
        asked.push(size);
        let mut object = files.object([7; 16]);
        object.write(&blob[..size]).unwrap();
        object.finish(record).unwrap();
    }
    files.finish(revision).unwrap();
    let backup = writer.finish(Cluster { id: 1, ..Cluster::default() }).unwrap().0;
    assert!(read(&backup).values().map(Vec::as_slice).eq(sizes.iter().map(|size| &blob[..*size])));
    (backup, asked)
}

fn data_bytes(root: &Path) -> usize {
    files(&root.join("file-data")).iter().map(|path| fs::read(path).unwrap().len()).sum()
}

#[test]
fn bytes_that_versions_share_are_stored_once_also_over_several_backups() {
    let mut blob = objects(&[(1, 1_500_000)]).remove(&1).unwrap();
    let small = tempfile::tempdir().unwrap();
    assert_eq!(write_versions(small.path(), &blob, &[900, 900, 500]).1, [900]);
    assert_eq!(data_bytes(small.path()), 900);

    let root = tempfile::tempdir().unwrap();
    assert_eq!(
        write_versions(root.path(), &blob, &[1_100_000, 1_200_000, 9]).1,
        [1_100_000, 1_200_000]
    );
    assert_eq!(
        write_versions(root.path(), &blob, &[1_300_000, 1_200_000, 1_100_000]).1,
        [1_300_000]
    );
    assert_eq!(data_bytes(root.path()), 1_300_000);

    // A cluster that was reverted may have extended the blob with other bytes.
    blob[1_250_000] ^= 1;
    let (backup, _) = write_versions(root.path(), &blob, &[1_500_000, 1_260_000]);
    keep_one(root.path());
    assert_eq!((data_bytes(root.path()), damaged(&backup)), (1_500_000, Vec::new()));
}

#[test]
fn the_versions_before_a_lost_append_keep_their_bytes() {
    let root = tempfile::tempdir().unwrap();
    let directory = BackupDirectory::at(root.path());
    let mut writer = directory.begin().unwrap();
    let mut files = writer.files(1);
    files.add_bucket(("b".into(), "bucket".into())).unwrap();
    files.note_versions();
    let mut object = files.object([7; 16]);
    object.write(b"intact").unwrap();
    object.break_off().unwrap();
    assert_eq!([6, 7].map(|size| files.knows([7; 16], size)), [true, false]);
}

#[test]
fn a_backup_asks_only_for_new_blobs_and_outlives_the_one_that_stored_the_others() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let mut now =
        objects(&[(1, 0), (2, 10), (3, 9 << 20), (4, 900_000), (5, 900_000), (6, 1 << 20), (8, 1)]);
    let (first, asked) = write(root, 1, Some(&now));
    assert_eq!((read(&first) == now, asked), (true, vec![1, 2, 3, 4, 5, 6, 8]));
    now.retain(|id, _| ![2, 6].contains(id));
    now.extend(objects(&[(7, 30)]));
    write(root, 1, None);
    let (second, asked) = write(root, 1, Some(&now));
    assert_eq!(asked, [7]);
    let before = files(&root.join("file-data")).len();
    assert_eq!(keep_one(root), [second.name()]);
    assert_eq!(
        files(&root.join("file-data")).len(),
        before - 1,
        "only object 6 had a chunk of its own"
    );
    assert!(read(&second) == now && damaged(&second).is_empty());
    assert_eq!(write(root, 2, Some(&now)).1, [1, 3, 4, 5, 7, 8], "blobs of another cluster");
}

#[test]
fn every_damaged_file_is_named_and_stored_again_once_it_is_deleted() {
    let root = tempfile::tempdir().unwrap();
    let (root, now) = (root.path(), objects(&[(1, 10), (2, 20), (3, 1 << 20)]));
    let (backup, _) = write(root, 1, Some(&now));
    let paths = [files(&root.join("file-data")), files(&root.join("file-index"))].concat();
    assert_eq!(paths.len(), 3);
    for path in paths {
        flip(&path);
        assert_eq!(damaged(&backup), std::slice::from_ref(&path));
        fs::remove_file(&path).unwrap();
        assert!(!write(root, 1, Some(&now)).1.is_empty());
        assert!(damaged(&backup).is_empty());
    }
}

#[test]
fn the_last_intact_files_stay_and_so_do_the_bytes_of_a_damaged_index() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let (intact, _) = write(root, 1, Some(&objects(&[(1, 10)])));
    let (without, _) = write(root, 1, None);
    assert_eq!(keep_one(root), [intact.name(), without.name()]);
    let (newest, _) = write(root, 1, Some(&objects(&[(2, 10)])));
    let index = root.join(newest.manifest().files.as_ref().unwrap().chunks[0].path());
    flip(&index);
    assert_eq!(keep_one(root), [intact.name(), newest.name()]);
    flip(&index);
    assert!(damaged(&intact).is_empty() && damaged(&newest).is_empty());
}

#[test]
fn a_backup_that_cannot_write_leaves_the_earlier_ones_whole() {
    let root = tempfile::tempdir().unwrap();
    let (root, directory) = (root.path(), BackupDirectory::at(root.path()));
    let (first, _) = write(root, 1, Some(&objects(&[(1, 10)])));
    let mut writer = directory.begin().unwrap();
    let mut files = writer.files(1);
    files.add_bucket(("b".into(), "bucket".into())).unwrap();
    fs::rename(root.join("file-data"), root.join("away")).unwrap();
    assert!(matches!(files.object([0; 16]).write(&vec![0; 8 << 20]), Err(BackupError::Io { .. })));
    fs::rename(root.join("away"), root.join("file-data")).unwrap();
    assert_eq!(directory.list().unwrap(), [first.name()]);
    assert!(damaged(&first).is_empty());
}

/// `tests/golden_with_files/` was written by `synod backup create`. The tests of the binary restore it.
#[test]
fn the_first_backup_with_files_is_read() {
    let golden = Path::new("tests/golden_with_files");
    let backup = BackupDirectory::at(golden).newest_with_files().unwrap();
    assert!(damaged(&backup).is_empty());
    let record =
        backup.file_records().map(Result::unwrap).find(|it| it.key == "ophotos\0note.txt").unwrap();
    let bytes = backup.file_bytes().of(&record).collect::<Result<Vec<_>, _>>().unwrap();
    assert_eq!(bytes, ["a small note\n"]);
}

#[test]
fn a_backup_during_a_restore_does_not_replace_the_last_one_with_all_files() {
    let root = tempfile::tempdir().unwrap();
    let complete = write(root.path(), 1, Some(&objects(&[(1, 10)]))).0;
    let mut writer = BackupDirectory::at(root.path()).begin().unwrap();
    writer.part().finish(SOURCE, None, &[]).unwrap();
    writer.note_pending_restore();
    let mut files = writer.files(1);
    files.add_bucket(("b".into(), "bucket".into())).unwrap();
    files.finish(9).unwrap();
    let partial = writer.finish(Cluster { id: 1, ..Cluster::default() }).unwrap().0;
    assert_eq!(keep_one(root.path()), [complete.name(), partial.name()]);
}
