//! Clusters that begin with the data of a real etcd.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common::clients::Clients;
use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::command::{json, restore, synod};
use crate::common::contents::{Contents, lease_client};
use crate::common::{POLL_INTERVAL, within_timeout};
use pb::alarm_request::AlarmAction;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_testkit::oracle::{Oracle, installed};
use synod_testkit::{budget, synod_binary};

const ETCD: &str = "/usr/bin/etcd";

/// etcd writes nothing to its database before this has passed, or a compaction has ended.
const LATE: [&str; 4] = ["--backend-batch-interval", "1h", "--backend-batch-limit", "1000000"];

/// The lease of some keys.
const LEASE: i64 = 77;

/// How many keys one transaction writes at most.
const TXN_KEYS: usize = 100;

/// Waits until an etcd serves.
async fn serving(etcd: &Oracle) -> Clients {
    let serving = async {
        loop {
            if let Ok(mut clients) = Clients::try_connect(&etcd.endpoint).await {
                clients.get_all().await;
                return clients;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    within_timeout("for etcd", serving).await
}

/// A write of a key, every third time with a lease.
fn numbered(key: String, number: usize) -> pb::RequestOp {
    let lease = if number.is_multiple_of(3) { LEASE } else { 0 };
    let value = format!("value {number}").into();
    operation(Request::RequestPut(pb::PutRequest {
        key: key.into(),
        value,
        lease,
        ..Default::default()
    }))
}

async fn commit(clients: &mut Clients, success: Vec<pb::RequestOp>) {
    clients.kv.txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
}

/// Writes, overwrites and deletes keys, some of them with a lease. Returns the revision of a
/// compaction in the middle. `SYNOD_SEARCH=whole` adds 100,000 keys, a tenth of them written twice.
async fn fill(endpoint: &str) -> i64 {
    let mut clients = Clients::connect(endpoint).await;
    let lease = pb::LeaseGrantRequest { ttl: 600, id: LEASE };
    lease_client(endpoint).await.lease_grant(lease).await.unwrap();
    let mut compacted = 0;
    for number in 0..60 {
        let keys = [format!("key-{}", number % 11), format!("other-{}", number % 7)];
        commit(&mut clients, keys.map(|key| numbered(key, number)).into()).await;
        if number % 5 == 0 {
            let key = format!("key-{}", number % 11).into();
            let delete = pb::DeleteRangeRequest { key, ..Default::default() };
            let deleted = clients.kv.delete_range(delete).await.unwrap().into_inner();
            if number == 40 {
                // At a deletion: watches may still ask for it.
                compacted = deleted.header.unwrap().revision;
                let request = pb::CompactionRequest { revision: compacted, physical: true };
                clients.kv.compact(request).await.unwrap();
            }
        }
    }
    let many = budget(0, 100_000);
    for first in (0..many + many / 10).step_by(TXN_KEYS) {
        let puts = (first..first + TXN_KEYS).map(|it| numbered(format!("many-{}", it % many), it));
        commit(&mut clients, puts.collect()).await;
    }
    compacted
}

/// Leaves a half-filled data directory: the kernel kills the command once a file outgrows 512 bytes.
fn kill_a_restore(snapshot: &str, data: &Path) {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", r#"ulimit -c 0; ulimit -f 1; exec "$@""#, "sh"]).arg(synod_binary());
    shell.args(["backup", "restore", snapshot, "--data-dir"]).arg(data);
    let ended = shell.output().unwrap();
    assert!(ended.status.signal().is_some(), "{ended:?}");
    assert!(data.join("engine").exists(), "the kill came too early");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_from_a_snapshot_of_etcd_continues_its_revisions_and_history() {
    if !installed("etcd") {
        return;
    }
    let etcd = Oracle::start();
    let mut clients = serving(&etcd).await;
    let compacted = fill(&etcd.endpoint).await;
    let mut blobs =
        clients.maintenance.snapshot(pb::SnapshotRequest {}).await.unwrap().into_inner();
    let mut snapshot = Vec::new();
    while let Some(response) = blobs.message().await.unwrap() {
        snapshot.extend_from_slice(&response.blob);
    }

    let mut new = Cluster::plan(PROTOCOLS[0], &["n1"]);
    let file = new.directory.path().join("etcd.db").to_str().unwrap().to_owned();
    fs::write(&file, snapshot).unwrap();
    kill_a_restore(&file, &new.nodes[0].data);
    restore(&new, &file, &["--bump-revision", "0"]);
    new.start_all();
    let (old, new_endpoint) =
        (Contents::of(&etcd.endpoint, compacted).await, new.nodes[0].endpoint());
    Contents::of(&new_endpoint, compacted).await.assert_equal(&old);
    let mut clients = Clients::connect(&new_endpoint).await;
    let request =
        pb::RangeRequest { key: "key-1".into(), revision: compacted - 1, ..Default::default() };
    let refused = clients.kv.range(request).await.unwrap_err();
    assert!(refused.message().contains("compacted"), "{refused}");
    assert_eq!(clients.put("key-1", "new").await, old.revision + 1);
}

fn operation(request: Request) -> pb::RequestOp {
    pb::RequestOp { request: Some(request) }
}

fn put(key: &str, value: &str) -> pb::PutRequest {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    pb::PutRequest { key, value, ..Default::default() }
}

/// Holds if the key was last written at `revision`.
fn modified_at(key: &str, revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Mod.into(),
        key: key.to_owned().into(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Default::default()
    }
}

/// Writes whose effect depends on what was written before.
async fn write_conditionally(clients: &mut Clients) {
    let revision = clients.put("guard", "1").await;
    for (compared, expected) in [(revision, "kept"), (revision - 1, "replaced")] {
        let inner = pb::TxnRequest {
            compare: vec![modified_at("guard", compared)],
            success: vec![operation(Request::RequestPut(put("inner", "kept")))],
            failure: vec![
                operation(Request::RequestPut(put("inner", "replaced"))),
                operation(Request::RequestDeleteRange(pb::DeleteRangeRequest {
                    key: "other-".into(),
                    range_end: "other-3".into(),
                    ..Default::default()
                })),
            ],
        };
        let success = vec![
            operation(Request::RequestPut(put("outer", expected))),
            operation(Request::RequestTxn(inner)),
        ];
        clients.kv.txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
        assert_eq!(clients.get("inner").await.as_deref(), Some(expected));
    }
}

/// Grants and revokes leases, and moves keys between them.
async fn write_with_leases(clients: &mut Clients, endpoint: &str) {
    let mut leases = lease_client(endpoint).await;
    for id in 100..104 {
        leases.lease_grant(pb::LeaseGrantRequest { ttl: 1000 + id, id }).await.unwrap();
        let leased = pb::PutRequest { lease: id, ..put(&format!("leased-{id}"), "value") };
        clients.kv.put(leased).await.unwrap();
    }
    let moved = pb::PutRequest { ignore_value: true, lease: 103, ..put("leased-102", "") };
    clients.kv.put(moved).await.unwrap();
    let stays = pb::PutRequest { ignore_lease: true, ..put("leased-101", "new value") };
    clients.kv.put(stays).await.unwrap();
    for id in [100, 102] {
        leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
    }
}

/// etcd logs these, too.
async fn write_in_vain(clients: &mut Clients) {
    let without_lease = pb::PutRequest { lease: 555, ..put("refused", "") };
    clients.kv.put(without_lease).await.unwrap_err();
    let without_key = pb::PutRequest { ignore_value: true, ..put("refused", "") };
    clients.kv.put(without_key).await.unwrap_err();
    let future = pb::CompactionRequest { revision: 1_000_000, physical: false };
    clients.kv.compact(future).await.unwrap_err();
}

/// Length and time of the last change of each file.
fn files(directory: &Path) -> BTreeMap<PathBuf, (u64, SystemTime)> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let (path, metadata) =
            entry.map(|entry| (entry.path(), entry.metadata().unwrap())).unwrap();
        if metadata.is_dir() {
            files.extend(self::files(&path));
        }
        files.insert(path, (metadata.len(), metadata.modified().unwrap()));
    }
    files
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_acknowledged_is_lost_with_an_etcd_that_was_killed() {
    if !installed("etcd") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    let etcd = Oracle::start_with(ETCD.as_ref(), data.path(), &LATE);
    let mut clients = serving(&etcd).await;
    let compacted = fill(&etcd.endpoint).await;
    write_conditionally(&mut clients).await;
    write_with_leases(&mut clients, &etcd.endpoint).await;
    write_in_vain(&mut clients).await;
    clients.put("last", "write").await;
    drop(etcd);

    let before = files(data.path());
    let directory = data.path().to_str().unwrap();
    let [mut restored, mut imported] = [0, 1].map(|_| Cluster::plan(PROTOCOLS[0], &["n1"]));
    restore(&restored, directory, &["--bump-revision", "0"]);
    imported.start_all();
    let count = json(&synod(&imported.endpoints(), &["import", "etcd", directory]));
    assert_eq!(files(data.path()), before, "the directory is as it was");

    let etcd = Oracle::start_with(ETCD.as_ref(), data.path(), &[]);
    serving(&etcd).await;
    let old = Contents::of(&etcd.endpoint, compacted).await;
    restored.start_all();
    Contents::of(&restored.nodes[0].endpoint(), compacted).await.assert_equal(&old);
    assert_eq!(count, serde_json::json!({ "keys": old.keys.len(), "leases": old.leases.len() }));
    let new = Contents::of(&imported.nodes[0].endpoint(), 1).await;
    assert_eq!(new.leases, old.leases);
    let values = |contents: Contents| {
        contents.keys.into_iter().map(|kv| (kv.key, kv.value, kv.lease)).collect::<Vec<_>>()
    };
    assert_eq!(values(new), values(old));
}

/// Restores the directory of an etcd that was killed, and compares it with the etcd after its restart: the
/// events since a revision, and everything else.
async fn assert_continued(data: &Path, since: i64) {
    let mut restored = Cluster::plan(PROTOCOLS[0], &["n1"]);
    restore(&restored, data.to_str().unwrap(), &["--bump-revision", "0"]);
    restored.start_all();
    let etcd = Oracle::start_with(ETCD.as_ref(), data, &LATE);
    serving(&etcd).await;
    let old = Contents::of(&etcd.endpoint, since).await;
    Contents::of(&restored.nodes[0].endpoint(), since).await.assert_equal(&old);
}

/// The files of the log in their order.
fn log_files(data: &Path) -> Vec<PathBuf> {
    let paths = files(&data.join("member/wal")).into_keys();
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "wal")).collect()
}

/// etcd starts a new file after 64 MB, and removes old ones once it has saved snapshots.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_several_files_is_read() {
    if !installed("etcd") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    let fill_files = async |flags: &[&str]| {
        let etcd = Oracle::start_with(ETCD.as_ref(), data.path(), flags);
        let mut clients = serving(&etcd).await;
        for number in 0..70 {
            let value = number.to_string().repeat(1 << 19);
            clients.put(&format!("large-{}", number % 2), &value).await;
        }
        clients.put("last", "write").await
    };
    let since = fill_files(&LATE).await;
    assert_eq!(log_files(data.path()).len(), 2);
    assert_continued(data.path(), since).await;

    let since = fill_files(&["--snapshot-count", "10"]).await;
    fs::remove_file(&log_files(data.path())[0]).unwrap();
    assert_continued(data.path(), since).await;
}

/// etcd logs them, because only applying them shows that there is an alarm.
#[tokio::test(flavor = "multi_thread")]
async fn writes_that_an_alarm_refused_are_left_out() {
    if !installed("etcd") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    let etcd = Oracle::start_with(ETCD.as_ref(), data.path(), &LATE);
    let mut clients = serving(&etcd).await;
    let since = clients.put("before", "alarm").await;
    for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
        let (action, alarm) = (action.into(), pb::AlarmType::Nospace.into());
        let request = pb::AlarmRequest { action, member_id: 1, alarm };
        clients.maintenance.alarm(request).await.unwrap();
        let is_refused = clients.try_put("during", "alarm").await.is_err();
        assert_eq!(is_refused, action == i32::from(AlarmAction::Activate));
    }
    drop(etcd);
    assert_continued(data.path(), since).await;
}

/// Where the records of a file end.
fn end_of_records(file: &[u8]) -> usize {
    file.iter().rposition(|byte| *byte != 0).unwrap() + 1
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_interrupted_write_may_be_damaged() {
    if !installed("etcd") {
        return;
    }
    let data = tempfile::tempdir().unwrap();
    let directory = data.path().to_str().unwrap();
    let etcd = Oracle::start_with(ETCD.as_ref(), data.path(), &LATE);
    let mut clients = serving(&etcd).await;
    let since = clients.put("key", "value").await;
    clients.put("interrupted", &"x".repeat(4000)).await;
    let new = data.path().join("new");
    let restore_to_new =
        || synod(&[], &["backup", "restore", directory, "--data-dir", new.to_str().unwrap()]);
    let in_use = restore_to_new();
    assert_eq!(in_use.status.code(), Some(5));
    assert!(String::from_utf8_lossy(&in_use.stderr).contains("stop the etcd first"));
    drop(etcd);

    let path = &log_files(data.path())[0];
    let good = fs::read(path).unwrap();
    let mut damaged = good.clone();
    let key = damaged.windows(5).position(|bytes| bytes == b"value").unwrap();
    damaged[key] = b'V';
    fs::write(path, damaged).unwrap();
    let refused = restore_to_new();
    assert_eq!(refused.status.code(), Some(5));
    let text = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(text.contains(path.to_str().unwrap()) && text.contains("at byte"), "{text}");

    let mut torn = good;
    let end = end_of_records(&torn);
    torn[end - 2000..end].fill(0);
    fs::write(path, torn).unwrap();
    assert_continued(data.path(), since).await;
}
