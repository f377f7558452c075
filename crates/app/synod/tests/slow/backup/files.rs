//! Files in backups: all that they keep, damage, lost objects, and restores that are interrupted or repeated.

mod member;

use crate::common::command::{json, synod};
use member::{Member, config, name};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::process::{Command as Process, Output};
use synod_backup::BackupDirectory;
use synod_consensus::LogIndex;
use synod_files_server::{Conditions, RestoreItem, Saved};
use synod_mvcc::{RevisionPolicy, RevisionSkip};
use synod_node::bootstrap::RestoredFrom;
use synod_node::{ClusterId, FirstMember, Node, RestoredState};
use tempfile::TempDir;
use tokio::sync::mpsc;

/// A directory, and the paths in it of backups and of two data directories.
fn paths() -> (TempDir, [String; 3]) {
    let root = tempfile::tempdir().unwrap();
    let paths =
        ["backups", "old", "new"].map(|it| root.path().join(it).to_str().unwrap().to_owned());
    (root, paths)
}

fn bytes(size: usize) -> Vec<u8> {
    (0..size).map(|at| (at % 251) as u8).collect()
}

fn restore(backups: &str, data: &str, more: &[&str]) -> Output {
    synod(&[], &[&["backup", "restore", backups, "--data-dir", data], more].concat())
}

#[track_caller]
fn assert_ends(output: &Output, code: i32, text: &str) {
    let said = String::from_utf8_lossy(&[&output.stderr[..], &output.stdout].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(text), "{}: {said}", output.status);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_has_every_file_as_it_was_and_unchanged_ones_are_read_once() {
    let (_root, [backups, old, new]) = paths();
    let old = Member::start(old.as_ref()).await;
    assert_eq!(old.back_up(&backups), json!(null));
    old.create_bucket().await;
    old.files.create_bucket(&old.access, "empty").await.unwrap();
    for size in [0, 1, 4096, 4097, (1 << 20) + 1] {
        old.put(&format!("size/{size}\n"), &bytes(size)).await;
    }
    old.upload("parts", &[(2, &bytes(5 << 20)), (7, &bytes(4 << 20))]).await;
    old.upload("one part", &[(1, b"small")]).await;
    old.upload("no bytes", &[(1, b"")]).await;
    assert_eq!(old.back_up(&backups)["read_objects"], 8);
    old.files
        .rename(&old.access, &name("parts"), &name("moved"), &Conditions::default())
        .await
        .unwrap();
    old.put("size/1\n", b"new").await;
    let files = old.back_up(&backups);
    assert_eq!([&files["objects"], &files["read_objects"], &files["read_bytes"]], [8, 1, 3]);
    assert_eq!(
        json(&synod(&[], &["backup", "remove", &backups, "--keep", "1"]))["spared"],
        json!([])
    );

    json(&restore(&backups, &new, &[]));
    let new = Member::start(new.as_ref()).await;
    assert_eq!(new.files.is_restore_pending(), Ok(false));
    let (expected, found) = (old.contents().await, new.contents().await);
    assert!(expected.keys().eq(found.keys()), "{:?}", found.keys());
    for (expected, found) in expected.values().zip(found.values()) {
        assert_eq!(found.0, expected.0);
        assert!(found.1 == expected.1, "{:?}", found.0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_follow_the_keys_undo_nothing_that_clients_have_done() {
    let (_root, [backups, old, new]) = paths();
    let old = Member::start(old.as_ref()).await;
    old.create_bucket().await;
    for key in ["a", "b", "c", "d", "e"] {
        old.put(key, b"old").await;
    }
    old.upload("f", &[(1, b"old")]).await;
    old.back_up(&backups);
    assert_ends(&old.run(&["backup", "restore", &backups, "--files"]), 2, "of this cluster itself");
    assert_ends(&restore(&backups, &new, &["--keys-first"]), 0, "--files --backup");
    let new = Member::start(new.as_ref()).await;
    assert!(new.contents().await.is_empty());
    new.files.create_bucket(&new.access, member::BUCKET).await.unwrap();
    new.put("d", b"new").await;
    new.put("f", b"new").await;

    // It breaks off after `b`, before it has recorded a position.
    let backup = BackupDirectory::at(&backups).newest_with_files().unwrap();
    let (items, received) = mpsc::channel(16);
    for record in backup.file_records().take(3).map(Result::unwrap) {
        items.try_send(RestoreItem::Record(record.key.clone(), record.metadata.clone())).unwrap();
        backup
            .file_bytes()
            .of(&record)
            .for_each(|it| items.try_send(RestoreItem::Data(it.unwrap())).unwrap());
    }
    let begun = new
        .files
        .begin_restore(
            &new.access,
            synod_files_server::RestoreKind::Whole(backup.fingerprint()),
            &[],
        )
        .await
        .unwrap();
    let running = tokio::spawn(begun.run(received));
    let restored = async {
        while new.texts().await.len() < 4 {
            tokio::time::sleep(crate::common::POLL_INTERVAL).await;
        }
    };
    crate::common::within_timeout("for two objects", restored).await;
    items.try_send(RestoreItem::Data("without a record".into())).unwrap();
    running.await.unwrap().unwrap_err();
    new.delete("a").await;

    let files = |more: &[&str]| {
        json(&new.run(&[&["backup", "restore", &backups, "--files"], more].concat()))
    };
    assert_eq!(files(&[])["restored"], 2);
    assert_eq!(new.texts().await, ["b=old", "c=old", "d=new", "e=old", "f=new"]);
    assert!(
        new.files
            .document(&new.access, member::BUCKET, synod_files_server::Document::Cors)
            .await
            .unwrap()
            .is_some()
    );
    new.delete("e").await;
    assert_eq!(
        [&files(&[])["restored"], &files(&[])["skipped"]],
        [0, 0],
        "it continues at the end"
    );
    assert_eq!(files(&["--only", "photos/e"])["restored"], 1);
    assert_eq!(new.texts().await, ["b=old", "c=old", "d=new", "e=old", "f=new"]);
    let other = new.run(&["backup", "restore", &backups, "--files", "--only", "other"]);
    assert_ends(&other, 5, "has no bucket other");
    let typo = new.run(&["backup", "restore", &backups, "--files", "--only", "s3://photos/typo"]);
    assert_ends(&typo, 5, "has no object in photos");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_backup_is_complete_while_a_restore_is_pending() {
    let (_root, [backups, old, data]) = paths();
    let (between, third) = (format!("{backups}-between"), format!("{data}-third"));
    let old = Member::start(old.as_ref()).await;
    old.create_bucket().await;
    old.put("old", b"1").await;
    old.back_up(&backups);
    let status = old.run(&["status"]);
    assert!(status.stderr.is_empty() && json(&status)[0].get("warnings").is_none(), "{status:?}");
    json(&restore(&backups, &data, &["--keys-first"]));
    let stopped = ["backup", "create", &format!("{backups}-stopped"), "--data-dir", &data];
    Member::start(data.as_ref()).await.stop().await;
    assert_ends(&synod(&[], &stopped), 4, "only a running cluster can save its files");

    let new = Member::start(data.as_ref()).await;
    assert_ends(&new.run(&["status"]), 0, "WARNING: files: a restore is pending");
    for command in ["status", "check"] {
        assert_ends(&new.run(&["files", command]), 1, "a restore is pending");
    }
    assert_ends(&new.run(&["backup", "create", &between]), 4, "still pending");
    new.create_bucket().await;
    new.put("new", b"2").await;
    assert_ends(&new.run(&["backup", "create", &between]), 4, "still pending");
    assert_ends(&synod(&[], &["backup", "verify", &between]), 1, "still pending");
    assert_ends(&restore(&between, &third, &[]), 5, "restore of files was pending");
    json(&new.run(&["backup", "restore", &backups, "--files", "--only", "photos"]));
    assert_eq!(new.files.is_restore_pending(), Ok(true));
    json(&new.run(&["backup", "restore", &backups, "--files"]));
    assert_eq!(new.back_up(&backups).get("restore_pending"), None);

    // The files of an incomplete backup leave a restore pending.
    assert_ends(&old.run(&["backup", "restore", &between, "--files"]), 4, "stays pending");
    assert_eq!(old.texts().await, ["new=2", "old=1"]);
    for was_pending in [true, false] {
        assert_eq!(json(&old.run(&["files", "abandon-restore"]))["was_pending"], was_pending);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_and_lost_objects_are_named_and_left_out_only_on_request() {
    let (_root, [backups, data, new]) = paths();
    let old = Member::start(data.as_ref()).await;
    old.create_bucket().await;
    old.put("damaged", &bytes(1 << 20)).await;
    old.put("intact", b"small").await;
    old.back_up(&backups);
    old.put("lost", &bytes(5000)).await;
    old.stop().await;
    let stopped = synod(&[], &["backup", "create", &backups, "--data-dir", &data]);
    assert_ends(&stopped, 4, "only a running cluster can save its files");
    assert_ends(&restore(&backups, &new, &[]), 5, "without the cluster's files");

    fs::remove_dir_all(Path::new(&data).join(synod_files_server::DIRECTORY)).unwrap();
    let old = Member::start(data.as_ref()).await;
    assert_ends(&old.run(&["backup", "create", &backups]), 5, "\\\"photos/lost\\\"");
    assert_eq!(BackupDirectory::at(&backups).list().unwrap().len(), 2);
    assert_ends(&old.run(&["backup", "create", &backups, "--skip-lost-files"]), 4, "photos/lost");
    assert_ends(&restore(&backups, &format!("{new}-lost"), &[]), 4, "lost before the backup");

    let only = |prefix| old.run(&["backup", "restore", &backups, "--files", "--only", prefix]);
    assert_ends(&old.run(&["files", "check"]), 1, "photos/damaged");
    assert_ends(&only("photos/damaged"), 4, "is still lost");
    assert_ends(&only("photos/intact"), 0, "skipped");
    old.delete("damaged").await;
    assert_eq!(json(&only("photos/damaged"))["restored"], 1);

    let chunk = super::largest_file(&backups, "objects");
    let mut content = fs::read(&chunk).unwrap();
    content[100] ^= 1;
    fs::write(&chunk, content).unwrap();
    assert_ends(&synod(&[], &["backup", "verify", &backups]), 1, chunk.to_str().unwrap());
    assert_ends(&restore(&backups, &new, &[]), 5, chunk.to_str().unwrap());
    assert!(!Path::new(&new).exists());
    assert_ends(&restore(&backups, &new, &["--skip-damaged-files"]), 4, "photos/damaged");
    assert_eq!(Member::start(new.as_ref()).await.texts().await, ["intact=small"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_takes_no_bytes_from_one_of_a_history_that_was_reverted() {
    let (_root, [backups, data, new]) = paths();
    let (beginning, copy) = (bytes(2 << 20), format!("{data}-copy"));
    let member = Member::start(data.as_ref()).await;
    member.create_bucket().await;
    member.put("longer", &beginning).await;
    member.put("equal", &beginning).await;
    member.stop().await;
    assert!(Process::new("cp").args(["-a", &data, &copy]).status().unwrap().success());
    for (data, ends) in [(&data, ["undone", "undone"]), (&copy, ["kept for good", "kept!!"])] {
        let member = Member::start(data.as_ref()).await;
        member.append("longer", ends[0].as_bytes()).await;
        member.append("equal", ends[1].as_bytes()).await;
        assert_eq!(member.back_up(&backups)["read_objects"], 2);
        member.stop().await;
    }
    let member = Member::start(copy.as_ref()).await;
    member.append("longer", b"!").await;
    assert_eq!(member.back_up(&backups)["read_bytes"], 1, "its own history is continued");

    json(&restore(&backups, &new, &[]));
    let contents = Member::start(new.as_ref()).await.contents().await;
    let ends = contents.values().filter_map(|(_, bytes)| bytes.strip_prefix(&beginning[..]));
    assert!(ends.eq([&b"kept!!"[..], b"kept for good!"]));
}

/// The sample was written when this format was new.
#[tokio::test(flavor = "multi_thread")]
async fn no_node_starts_before_an_interrupted_restore_of_the_first_backup_with_files_has_ended() {
    let golden = "../../core/backup/tests/golden_with_files";
    let (_root, [_, _, data]) = paths();
    let backup = BackupDirectory::at(golden).newest_cluster().unwrap();
    let (part, cluster) = (backup.manifest().first(), ClusterId(backup.manifest().cluster.id));
    let interrupted = FirstMember {
        name: "default".into(),
        data_directory: data.clone().into(),
        consensus: Default::default(),
        peer_url: "http://127.0.0.1:2380".into(),
        accounts: Default::default(),
        restored_from: RestoredFrom { backup: backup.fingerprint(), cluster },
        awaits_files: true,
        lacks_files: false,
        records: Vec::new(),
        defaults_version: None,
        inventories: None,
    };
    let applied = LogIndex(part.source.applied);
    let keys = RestoredState { records: backup.records(part), applied };
    interrupted
        .restore(keys, Vec::new(), RevisionPolicy { skip: RevisionSkip::Count(0), compact: false })
        .unwrap();
    let refused = Node::start(config(data.as_ref()), Vec::new()).await.unwrap_err();
    assert!(refused.to_string().contains("repeat the same"), "{refused}");
    assert_ends(&restore(golden, &data, &["--name", "other"]), 5, "has files");
    assert_ends(&restore(golden, &data, &[]), 0, "continuing");
    assert_ends(&restore(golden, &data, &[]), 5, "has files");
    let disk = synod_storage::RealDisk::open(Path::new(&data)).unwrap();
    let identity = synod_node::identity::IdentityFile::peek(&disk).unwrap().unwrap();
    assert!(!identity.installed, "its first start still asks for other restores");

    let member = Member::start(data.as_ref()).await;
    assert_eq!(member.texts().await, ["empty=", "note.txt=a small note\n", "parts=one part\n"]);
    let saved: Vec<Saved> = member.contents().await.into_values().map(|(saved, _)| saved).collect();
    let [Saved::Bucket(_, documents), _, _, Saved::Object(_, parts)] = &saved[..] else {
        panic!("{saved:?}")
    };
    assert_eq!(documents.len(), 1);
    assert_eq!(
        (parts.etag.to_string().as_str(), parts.modified_ms),
        ("3c65b6eaeca1ae6e923b9746b4edd9e5-1", 1_798_251_758_185)
    );
    assert_eq!(parts.headers, [("content-type".to_owned(), "text/plain".into())]);
}
