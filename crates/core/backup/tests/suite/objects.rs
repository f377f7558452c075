//! The files of backups: what backups share, damage, and removal.

use super::writing::{Group, Objects, Plan, objects_in, with_key};
use super::{damaged, flip, keep_one, listed, names, noise};
use std::fs;
use std::path::Path;
use synod_backup::{BackupDirectory, Created};

fn objects(sizes: &[(u8, usize)]) -> Objects {
    sizes.iter().map(|&(id, size)| (id, noise(id.into(), size))).collect()
}

/// `None` leaves the files out.
fn write(root: &Path, objects: Option<&Objects>) -> Created {
    let revision = BackupDirectory::at(root).list().unwrap().len() as u64;
    let objects = objects.map(|objects| (revision, objects.clone()));
    Plan { objects, ..Plan::of(&[&Group::new(1, "")]) }.write(root)
}

fn read(root: &Path, created: &Created) -> Objects {
    objects_in(&with_key(root).open(&created.name).unwrap())
}

#[test]
fn a_backup_reads_only_new_objects_and_outlives_the_one_that_stored_the_others() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let mut now =
        objects(&[(1, 0), (2, 10), (3, 9 << 20), (4, 900_000), (5, 900_000), (6, 1 << 20), (8, 1)]);
    let first = write(root, Some(&now));
    assert!(read(root, &first) == now && first.read.objects == 7);
    let stored = listed(root, &first, "objects");
    now.retain(|id, _| ![2, 6].contains(id));
    now.extend(objects(&[(7, 30)]));
    write(root, None);
    let second = write(root, Some(&now));
    assert_eq!(second.read.objects, 1);
    assert_eq!(keep_one(root), names([&second]));
    let removed = stored.iter().filter(|path| !path.exists()).count();
    assert_eq!(removed, 1, "only object 6 had a chunk of its own");
    assert!(read(root, &second) == now && damaged(root, &second.name).is_empty());
}

#[test]
fn a_damaged_file_is_stored_again_once_it_is_deleted() {
    let root = tempfile::tempdir().unwrap();
    let (root, now) = (root.path(), objects(&[(1, 10), (2, 20), (3, 1 << 20)]));
    let mut last = write(root, Some(&now));
    for (title, at) in
        [("objects", 0), ("objects", 1), ("the index of objects", 0), ("the point", 0)]
    {
        let path = listed(root, &last, title).remove(at);
        flip(&path);
        assert_eq!(damaged(root, &last.name), std::slice::from_ref(&path));
        fs::remove_file(&path).unwrap();
        last = write(root, Some(&now));
        assert!(last.read.objects > 0 && damaged(root, &last.name).is_empty(), "{title}");
        assert!(read(root, &last) == now);
    }
}

#[test]
fn a_file_that_was_cut_short_is_stored_again() {
    let root = tempfile::tempdir().unwrap();
    let (root, now) = (root.path(), objects(&[(1, 10), (3, 1 << 20)]));
    let path = listed(root, &write(root, Some(&now)), "objects").remove(0);
    fs::write(&path, &fs::read(&path).unwrap()[1..]).unwrap();
    let second = write(root, Some(&now));
    assert!(second.read.objects == 1 && read(root, &second) == now);
}

#[test]
fn the_last_intact_files_stay_and_so_do_the_bytes_of_a_damaged_index() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let intact = write(root, Some(&objects(&[(1, 10)])));
    let without = write(root, None);
    assert_eq!(keep_one(root), names([&intact, &without]));
    let newest = write(root, Some(&objects(&[(2, 10)])));
    let index = &listed(root, &newest, "the index of objects")[0];
    flip(index);
    assert_eq!(keep_one(root), names([&intact, &newest]));
    flip(index);
    assert!(damaged(root, &intact.name).is_empty() && damaged(root, &newest.name).is_empty());
}

#[test]
fn a_backup_during_a_restore_does_not_replace_the_last_one_with_all_files() {
    let root = tempfile::tempdir().unwrap();
    let complete = write(root.path(), Some(&objects(&[(1, 10)])));
    let objects = Some((9, objects(&[(2, 10)])));
    let partial = Plan { objects, is_restore_pending: true, ..Plan::of(&[&Group::new(1, "")]) }
        .write(root.path());
    assert_eq!(keep_one(root.path()), names([&complete, &partial]));
}
