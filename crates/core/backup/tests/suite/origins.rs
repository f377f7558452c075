//! Directories with backups of several clusters and key spaces.

use super::writing::{Group, Plan, with_key};
use super::{damaged, files, flip, keep_one, listed, names};
use std::fs;
use std::path::Path;
use synod_backup::{BackupDirectory, BackupError, Cluster, Created};

const KEYS: (u64, &str) = (1, "");
const ORDERS: (u64, &str) = (17, "orders");
const BILLING: (u64, &str) = (18, "billing");

fn cluster(id: u64) -> Cluster {
    Cluster { id, consensus: Some("paxos".into()), ..Cluster::default() }
}

/// Writes a backup whose keys no other has.
fn write(root: &Path, cluster: Cluster, parts: &[(u64, &'static str)]) -> Created {
    write_at(root, cluster, parts, 7)
}

/// The same of states up to the entry `applied`.
fn write_at(root: &Path, cluster: Cluster, parts: &[(u64, &'static str)], applied: u64) -> Created {
    let number = BackupDirectory::at(root).list().unwrap().len();
    let group = |&(id, name)| {
        let mut group = Group::new(id, name);
        (0..applied).for_each(|_| group.put("key", format!("{name} {number}")));
        group
    };
    let groups: Vec<_> = parts.iter().map(group).collect();
    Plan { cluster, groups: groups.iter().collect(), ..Plan::default() }.write(root)
}

/// Damages the keys of a group, and not its users, which backups share.
fn damage(root: &Path, backup: &Created, group: u64) {
    let files = listed(root, backup, &format!("group {group}"));
    flip(files.iter().max_by_key(|path| path.metadata().unwrap().len()).unwrap());
}

#[test]
fn the_backup_of_a_key_space_is_not_taken_for_that_of_the_cluster() {
    let root = tempfile::tempdir().unwrap();
    let (root, directory) = (root.path(), with_key(root.path()));
    let alone = write(root, cluster(1), &[ORDERS]);
    assert_eq!(directory.newest_cluster().unwrap().name(), alone.name, "there is nothing else");
    write(root, cluster(1), &[BILLING]);
    assert!(matches!(directory.newest_cluster(), Err(BackupError::SeveralOrigins { .. })));
    let whole = write(root, cluster(1), &[KEYS, ORDERS, BILLING]);
    let team = write(root, cluster(1), &[ORDERS]);
    assert_eq!(*directory.newest_cluster().unwrap().manifest(), whole.manifest);
    assert_eq!(directory.newest_with("orders").unwrap().name(), team.name);
    assert_eq!(directory.newest_with("billing").unwrap().name(), whole.name);
    assert!(matches!(directory.newest_with("other"), Err(BackupError::NoKeySpace { .. })));
}

#[test]
fn of_several_clusters_only_a_successor_is_chosen() {
    let root = tempfile::tempdir().unwrap();
    let (root, directory) = (root.path(), with_key(root.path()));
    write(root, cluster(1), &[KEYS, ORDERS]);
    let restored = write(root, Cluster { predecessor: Some(1), ..cluster(2) }, &[KEYS, ORDERS]);
    assert_eq!(directory.newest_cluster().unwrap().name(), restored.name);
    // The first cluster still runs, so the second one is a copy.
    write(root, cluster(1), &[KEYS, ORDERS]);
    assert!(matches!(directory.newest_cluster(), Err(BackupError::SeveralOrigins { .. })));
    assert!(matches!(directory.newest_with("orders"), Err(BackupError::SeveralOrigins { .. })));
}

#[test]
fn each_origin_keeps_its_newest_backups() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let origins = [(1, KEYS), (2, KEYS), (1, BILLING)];
    let round = || origins.map(|(id, part)| write(root, cluster(id), &[part]).name);
    let (_, newest) = (round(), round());
    let notes =
        ["notes.manifest", "repository/0000000000000001/chunks/notes"].map(|it| root.join(it));
    notes.iter().for_each(|path| fs::write(path, "not a backup").unwrap());
    assert_eq!(keep_one(root), newest);
    assert!(notes.iter().all(|path| files(root).contains(path)));
    assert!(newest.iter().all(|name| damaged(root, name).is_empty()));
}

#[test]
fn the_last_intact_backup_of_a_key_space_or_cluster_stays() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    write(root, cluster(1), &[KEYS, ORDERS]);
    let with_orders = write(root, cluster(1), &[KEYS, ORDERS]);
    write(root, cluster(1), &[KEYS]);
    let intact = write(root, cluster(1), &[KEYS]);
    let broken = write(root, cluster(1), &[KEYS, ORDERS]);
    [KEYS, ORDERS].iter().for_each(|(group, _)| damage(root, &broken, *group));
    assert_eq!(keep_one(root), names([&with_orders, &intact, &broken]));
    assert!(damaged(root, &with_orders.name).is_empty());
}

#[test]
fn a_later_backup_of_an_older_state_does_not_replace_the_newest_state() {
    let root = tempfile::tempdir().unwrap();
    let (root, directory) = (root.path(), with_key(root.path()));
    let newest = write_at(root, cluster(1), &[KEYS, ORDERS], 8);
    let of_stopped_member = write_at(root, cluster(1), &[KEYS, ORDERS], 7);
    assert_eq!(directory.newest_cluster().unwrap().name(), newest.name);
    assert_eq!(directory.newest_with("orders").unwrap().name(), newest.name);
    assert_eq!(keep_one(root), names([&newest, &of_stopped_member]));
}

#[test]
fn a_damaged_backup_stays_if_a_key_space_has_no_other() {
    let root = tempfile::tempdir().unwrap();
    let root = root.path();
    let broken = write(root, cluster(1), &[KEYS, ORDERS]);
    damage(root, &broken, ORDERS.0);
    let without = write(root, cluster(1), &[KEYS]);
    assert_eq!(keep_one(root), names([&broken, &without]));
    assert_eq!(damaged(root, &broken.name).len(), 1, "its other chunks stay");
}
