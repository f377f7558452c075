//! Automatic compaction, and the space that a compaction frees.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{GROUP, TestEnv, get, put, put_command, until, until_done, with_timeout};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use synod_access::{Backend, Context, Failure, Refused};
use synod_consensus::{GroupId, Protocol};
use synod_files_rules::FILES;
use synod_mvcc::{Command, Retention, Revision};
use synod_node::Node;

const CONTEXT: Context = Context::new(GROUP);

const QUOTA_BYTES: u64 = 4 << 20;

/// Writes versions of one key until the quota is used up. Returns the last revision.
async fn fill(node: &Node) -> Revision {
    let command = put_command("key", &"x".repeat(64 << 10));
    let mut last = Revision(0);
    loop {
        match node.handle().propose(&CONTEXT, &command).await {
            Ok(applied) => last = applied.revision,
            Err(Failure::Refused(Refused::DiskFull)) => return last,
            // An election is under way.
            Err(_) => tokio::task::yield_now().await,
        }
    }
}

fn tables(data: &Path) -> BTreeSet<String> {
    let files = std::fs::read_dir(data.join("engine/tables")).unwrap();
    files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn defragmentation_frees_the_compacted_history_of_every_node() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let nodes = env.start_all(|config| config.quota_bytes = Some(QUOTA_BYTES)).await;
    let last = with_timeout(fill(&nodes["a"])).await;
    let compact = Command::Compact { revision: last };
    let compacted = until_done(|| nodes["a"].handle().propose(&CONTEXT, &compact)).await;
    assert!(compacted.result.is_ok());
    for (name, node) in &nodes {
        // Others may be a little below the quota.
        assert!(node.handle().host().size().engine_bytes > QUOTA_BYTES * 3 / 4, "{name}");
        with_timeout(node.handle().defragment(&CONTEXT)).await.unwrap();
        assert!(node.handle().host().size().engine_bytes < QUOTA_BYTES / 4, "{name}");
        let written = node.handle().propose(&CONTEXT, &put_command(name, "accepted")).await;
        assert!(written.unwrap().result.is_ok());
        let rewritten = tables(&env.data(name));
        with_timeout(node.handle().defragment(&CONTEXT)).await.unwrap();
        assert_eq!(tables(&env.data(name)), rewritten, "{name}: nothing was compacted since");
    }
    assert_eq!(get(&nodes["b"], "key").await.unwrap().len(), 64 << 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn history_is_compacted_automatically_on_every_node() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let retention = Retention::Period(Duration::from_millis(300));
    let nodes = env.start_all(|config| config.auto_compaction = Some(retention)).await;
    put(&nodes["a"], "key", "old").await;
    let last = put(&nodes["a"], "key", "new").await.revision;
    for (name, node) in &nodes {
        let compacted = || node.handle().reader(&CONTEXT).unwrap().compact_revision();
        with_timeout(async {
            while compacted() < last {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        })
        .await;
        assert_eq!(get(node, "key").await.as_deref(), Some("new"), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_for_key_spaces_do_not_apply_to_files() {
    let env = TestEnv::new(&["a"], Protocol::Raft);
    let nodes = env
        .start_all(|config| {
            config.quota_bytes = Some(64 << 10);
            config.auto_compaction = Some(Retention::Period(Duration::from_millis(100)));
        })
        .await;
    let a = nodes["a"].handle();
    let group = || FILES.group(&a.reader(&Context::new(GroupId::META)).unwrap()).unwrap();
    until(|| group().is_some()).await;
    let files = Context::new(group().unwrap());
    let large = put_command("key", &"x".repeat(64 << 10));
    for _ in 0..4 {
        until_done(|| a.propose(&files, &large)).await;
    }
    // Two compactions of the key space show that more than its period has passed.
    for value in ["one", "two"] {
        let last = put(&nodes["a"], "key", value).await.revision;
        until(|| a.reader(&CONTEXT).unwrap().compact_revision() >= last).await;
    }
    assert!(a.reader(&files).unwrap().compact_revision() <= Revision(0));
}
