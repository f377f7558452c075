//! `synod backup` on real clusters: a backup under writes, damage, and a restore.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

mod commits;
mod files;
mod key_spaces;
mod recovery;

use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::{json, restore, synod};
use crate::common::contents::Contents;
use crate::common::history::{Attempt, Outcome, Seen};
use crate::common::load::Load;
use bytes::Bytes;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Instant;
use synod_backup::BackupDirectory;
use synod_etcd_server::proto::mvccpb::KeyValue;
use synod_testkit::budget;

const WRITERS: usize = 4;

/// The history of a cluster up to a revision.
async fn history(cluster: &Cluster, revision: i64) -> Vec<Seen> {
    let load = Load::new(cluster.endpoints());
    load.end_watches_at(revision);
    let mut seen = load.watch(0).await;
    seen.retain(|seen| seen.revision <= revision);
    seen
}

fn newest_acknowledged(attempts: &[Attempt], before: Instant) -> i64 {
    let revision = |attempt: &Attempt| match attempt.outcome {
        Outcome::Acknowledged(revision) if attempt.ended < before => revision,
        _ => 0,
    };
    attempts.iter().map(revision).max().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_under_writes_has_all_that_was_acknowledged_before_it() {
    for protocol in PROTOCOLS.repeat(budget(1, 10)) {
        let cluster = Cluster::start(protocol);
        let directory = cluster.directory.path().join("backups").to_str().unwrap().to_owned();
        let load = Load::new(cluster.endpoints());
        let writers: Vec<_> =
            (0..WRITERS).map(|writer| tokio::spawn(load.clone().write(writer))).collect();
        load.wait_for_writes(200).await;
        let begun = Instant::now();
        let (endpoints, to) = (cluster.endpoints(), directory.clone());
        let create = move || json(&synod(&endpoints, &["backup", "create", &to]));
        let backup = tokio::task::spawn_blocking(create).await.unwrap();
        load.wait_for_writes(1).await;
        load.stop();
        let mut attempts = Vec::new();
        for writer in writers {
            attempts.extend(writer.await.unwrap());
        }
        let revision = backup["revision"].as_i64().unwrap();
        assert!(revision >= newest_acknowledged(&attempts, begun), "{backup}");

        let mut new = Cluster::plan(protocol, &["n1"]);
        restore(&new, &directory, &["--bump-revision", "0"]);
        new.start_all();
        let mut client = new.clients(0).await;
        let all = client.get_all().await;
        assert_eq!(all.header.unwrap().revision, revision, "and nothing newer");
        assert_eq!(history(&new, revision).await, history(&cluster, revision).await);
        let hash = cluster.clients(0).await.hash(revision).await;
        assert_eq!(client.hash(revision).await, hash, "versions and leases of keys");
        assert_eq!(client.put("key", "value").await, revision + 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_from_before_a_restore_are_told_to_start_over() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    let directory = cluster.directory.path().join("backups").to_str().unwrap().to_owned();
    let mut client = cluster.clients(0).await;
    let saved = client.put("key", "saved").await;
    json(&synod(&cluster.endpoints(), &["backup", "create", &directory]));
    let lost = client.put("key", "lost").await;

    let mut new = Cluster::plan(PROTOCOLS[0], &["n1"]);
    restore(&new, &directory, &[]);
    new.start_all();
    let mut client = new.clients(0).await;
    assert_eq!(client.get("key").await.as_deref(), Some("saved"));
    for start in [saved, lost, lost + 1] {
        let mut watching = client.watch_from(start).await.unwrap();
        let created = watching.responses.message().await.unwrap().unwrap();
        let refused = match created.canceled {
            true => created,
            false => watching.responses.message().await.unwrap().unwrap(),
        };
        assert!(refused.canceled && refused.compact_revision > lost, "{refused:?}");
    }
    assert!(client.put("key", "new").await > lost + 1_000_000);
}

/// The largest of the files that the newest backup lists below a title.
fn largest_file(directory: &str, title: &str) -> PathBuf {
    let name = BackupDirectory::at(directory).list().unwrap().pop().unwrap();
    let text = std::fs::read_to_string(format!("{directory}/{name}.backup")).unwrap();
    let lines = text.split_once(&format!("# files of {title}:\n")).unwrap().1.lines();
    let lines = lines.take_while(|line| !line.starts_with("# files"));
    let paths = lines.filter(|line| !line.starts_with('#'));
    let paths = paths.map(|line| Path::new(directory).join(line.split_once("  ").unwrap().1));
    paths.max_by_key(|path| path.metadata().unwrap().len()).unwrap()
}

/// Others can read neither the file nor anything below the directory.
fn assert_private(path: &Path) {
    let metadata = std::fs::metadata(path).unwrap();
    assert_eq!(metadata.permissions().mode() & 0o077, 0, "{path:?}");
    if metadata.is_dir() {
        std::fs::read_dir(path).unwrap().for_each(|entry| assert_private(&entry.unwrap().path()));
    }
}

/// The sample was written when this format was new.
#[tokio::test(flavor = "multi_thread")]
async fn a_released_backup_can_be_restored() {
    let golden = "../../core/backup/tests/golden";
    let mut cluster = Cluster::plan(PROTOCOLS[1], &["n1"]);
    restore(&cluster, golden, &["--bump-revision=0"]);
    assert_private(&cluster.nodes[0].data);
    cluster.start_all();
    let endpoint = cluster.nodes[0].endpoint();
    let contents = Contents::of(&endpoint, 1).await;
    let text = |bytes: &Bytes| String::from_utf8(bytes.to_vec()).unwrap();
    let key = |kv: &KeyValue| (text(&kv.key), text(&kv.value), kv.version);
    let expected = [("greeting", "hello again", 2), ("leased", "value", 1)];
    let expected =
        expected.map(|(key, value, version)| (key.to_owned(), value.to_owned(), version));
    assert_eq!(contents.keys.iter().map(key).collect::<Vec<_>>(), expected);
    assert_eq!((contents.revision, contents.events.len()), (6, 5));
    let leases: Vec<_> = contents.leases.into_values().collect();
    assert_eq!(leases, [(600, vec![Bytes::from_static(b"leased")])]);
}

#[test]
fn damage_and_wrong_directories_are_refused_by_name() {
    let mut cluster = Cluster::plan(PROTOCOLS[0], &["n1"]);
    cluster.start_all();
    json(&synod(&cluster.endpoints(), &["put", "key", "value"]));
    let directory = cluster.directory.path().join("backups").to_str().unwrap().to_owned();
    let created = json(&synod(&cluster.endpoints(), &["backup", "create", &directory]));
    let name = created["backup"].as_str().unwrap();
    assert_private(directory.as_ref());
    let verify = || synod(&[], &["backup", "verify", &directory]);
    assert_eq!(json(&verify())[0]["problems"], serde_json::json!([]));
    assert_eq!(json(&synod(&[], &["backup", "list", &directory]))[0]["backup"], name);

    let data = cluster.nodes[0].data.to_str().unwrap().to_owned();
    let refused = synod(&[], &["backup", "restore", &directory, "--data-dir", &data]);
    assert_eq!(refused.status.code(), Some(5));
    assert!(String::from_utf8_lossy(&refused.stderr).contains(&data));

    let chunk = largest_file(&directory, "group 1");
    let mut content = std::fs::read(&chunk).unwrap();
    content[5] ^= 1;
    std::fs::write(&chunk, content).unwrap();
    let damaged = verify();
    assert_eq!(damaged.status.code(), Some(1));
    let chunk = chunk.to_str().unwrap();
    assert!(String::from_utf8_lossy(&damaged.stdout).contains(chunk));
    let new = cluster.directory.path().join("new").to_str().unwrap().to_owned();
    let refused = synod(&[], &["backup", "restore", &directory, "--data-dir", &new]);
    assert_eq!(refused.status.code(), Some(5));
    assert!(String::from_utf8_lossy(&refused.stderr).contains(chunk));
}
