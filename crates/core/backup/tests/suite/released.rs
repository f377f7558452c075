//! The formats that earlier releases have written. `synod backup create` wrote each sample, and the tests of the binary restore them.

use super::writing::{Group, Plan};
use super::{damaged, files, flip, keep_one, names};
use std::fs;
use std::path::{Path, PathBuf};
use synod_backup::{Backup, BackupDirectory, BackupError};
use tempfile::TempDir;

/// Opens a sample, and checks every byte.
fn sample(name: &str) -> Backup {
    let root = &Path::new("tests").join(name);
    let backup = BackupDirectory::at(root).newest_cluster().unwrap();
    assert_eq!(damaged(root, backup.name()), Vec::<PathBuf>::new());
    backup
}

fn copy_of(name: &str) -> TempDir {
    let (from, to) = (Path::new("tests").join(name), tempfile::tempdir().unwrap());
    for file in files(&from) {
        let copy = to.path().join(file.strip_prefix(&from).unwrap());
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(file, copy).unwrap();
    }
    to
}

#[test]
fn the_samples_are_read() {
    let first = sample("golden");
    let part = first.manifest().first();
    assert_eq!(first.records(part).map(Result::unwrap).count() as u64, part.records);

    let with_streams = sample("golden_with_streams");
    let streams = with_streams.manifest().service("streams").unwrap();
    assert_eq!(with_streams.records(&streams.part).map(Result::unwrap).count(), 15);
    assert_eq!(with_streams.records(&streams.data[0]).map(Result::unwrap).count(), 4);

    let with_services = sample("golden_with_services");
    let services = with_services.manifest().services.iter();
    let found: Vec<_> = services.map(|it| (&*it.name, it.part.records, it.data.len())).collect();
    assert_eq!(found, [("sagas", 5, 0), ("streams", 17, 1)]);

    let with_files = sample("golden_with_files");
    let mut records = with_files.file_records().map(Result::unwrap);
    let record = records.find(|it| it.key == "ophotos\0note.txt").unwrap();
    let bytes = with_files.file_bytes().of(&record).collect::<Result<Vec<_>, _>>().unwrap();
    assert_eq!(bytes, ["a small note\n"]);
}

#[test]
fn damage_of_any_file_is_found_and_named() {
    for name in ["golden_with_files", "golden_with_services", "golden_with_users"] {
        let root = copy_of(name);
        for file in files(root.path()) {
            flip(&file);
            assert_eq!(damaged(root.path(), sample(name).name()), std::slice::from_ref(&file));
            flip(&file);
        }
    }
}

#[test]
fn a_backup_that_lost_its_whole_manifest_does_not_pass_for_a_smaller_one() {
    let root = copy_of("golden_with_extract");
    let whole = root.path().join("2026-12-25T18-56-55Z.manifest");
    fs::remove_file(&whole).unwrap();
    let opened = BackupDirectory::at(root.path()).newest_cluster();
    assert!(matches!(opened, Err(BackupError::Damaged { path, .. }) if path == whole));
}

#[test]
fn an_old_backup_stays_whole_until_new_ones_have_replaced_all_its_parts() {
    let (root, old) = (copy_of("golden_with_files"), sample("golden_with_files"));
    let (root, mut group) = (root.path(), Group::new(1, ""));
    (0..old.manifest().first().source.applied).for_each(|_| group.put("key", "value"));
    let plan = Plan { cluster: old.manifest().cluster.clone(), ..Plan::of(&[&group]) };
    let without_files = plan.write(root);
    assert_eq!(keep_one(root), [old.name(), &without_files.name]);
    assert!(damaged(root, old.name()).is_empty());

    let objects = Some((u64::MAX, [(1, vec![1])].into()));
    let whole = Plan { objects, ..plan }.write(root);
    assert_eq!(keep_one(root), names([&whole]));
    assert_eq!(files(root).len(), files(&root.join("repository")).len() + 1);
}
