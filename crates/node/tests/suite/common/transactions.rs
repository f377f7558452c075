//! Helpers for tests of transactions over two groups of three nodes.

use super::{GROUP, TestEnv, put_command, until_done, with_timeout};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_backend::{Backend, Context};
use synod_consensus::{GroupId, Protocol};
use synod_mvcc::{IntentWrite, KeyRange, KeyValue, LeaseId, Range, ReadError, Refusal};
use synod_node::{Node, NodeHandle, Replicas};
use synod_transaction::{Part, Spec};

/// The first group that is created after the one for files.
pub(crate) const SECOND: GroupId = GroupId(17);
pub(crate) const BOTH: [GroupId; 2] = [GROUP, SECOND];
pub(crate) const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// What a dead coordinator's lock may stand beyond its lease: a resolver's longest pause, a few
/// rounds, and a machine on which other builds run.
pub(crate) const SLACK: Duration = Duration::from_millis(1500);

pub(crate) async fn start(protocol: Protocol) -> (TestEnv, BTreeMap<String, Node>) {
    let env = TestEnv::new(&["a", "b", "c"], protocol);
    let nodes = env.start_all(|_| {}).await;
    create_second(&nodes).await;
    (env, nodes)
}

/// Creates the second group, and waits until every node has it.
pub(crate) async fn create_second(nodes: &BTreeMap<String, Node>) {
    let handle = nodes["a"].handle();
    until_done(|| handle.linearize(&Context::new(GroupId::META))).await;
    with_timeout(async {
        while handle.host().groups().len() < 3 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
    assert_eq!(with_timeout(handle.create_group(Replicas::Everywhere)).await, Ok(SECOND));
    for node in nodes.values() {
        until_hosted(node, SECOND).await;
    }
}

/// Waits until requests may use a group on a node.
pub(crate) async fn until_hosted(node: &Node, group: GroupId) {
    until_done(|| node.handle().linearize(&Context::new(group))).await;
}

pub(crate) async fn stop(nodes: BTreeMap<String, Node>) {
    for node in nodes.into_values() {
        node.stop().await;
    }
}

pub(crate) fn write(key: &str, value: &str) -> (Bytes, IntentWrite) {
    let value = Bytes::from(value.to_owned());
    (Bytes::from(key.to_owned()), IntentWrite::Put { value, lease: LeaseId::NONE })
}

/// Blind writes of these keys in both groups.
pub(crate) fn writes(keys: &[&str], value: &str) -> Spec {
    let writes: Vec<_> = keys.iter().map(|key| write(key, value)).collect();
    Spec::of(BOTH.map(|group| (group, Part { writes: writes.clone(), reads: Vec::new() })))
}

/// A linearizable read that resolves the intents that it meets.
pub(crate) async fn read(handle: &NodeHandle, group: GroupId, key: &str) -> Option<KeyValue> {
    let range = Range::of(KeyRange::single(Bytes::from(key.to_owned())));
    loop {
        until_done(|| handle.linearize(&Context::new(group))).await;
        match handle.reader(&Context::new(group)).unwrap().range(&range) {
            Ok(mut found) => return found.keys.pop(),
            Err(ReadError::Refused(Refusal::BlockedByIntent(owner))) => {
                // What could not be resolved now is met again.
                let _ = handle.resolve_intent(&Context::new(group), owner).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

pub(crate) async fn value(handle: &NodeHandle, group: GroupId, key: &str) -> Option<String> {
    let found = read(handle, group, key).await?;
    Some(String::from_utf8(found.value.to_vec()).unwrap())
}

/// A put that resolves the intents that it meets, as client protocols do; how often it met one.
pub(crate) async fn put(handle: &NodeHandle, group: GroupId, key: &str, value: &str) -> usize {
    let command = put_command(key, value);
    for met in 0.. {
        let applied = until_done(|| handle.propose(&Context::new(group), &command)).await;
        match applied.result {
            Ok(_) => return met,
            Err(Refusal::BlockedByIntent(owner)) => {
                let _ = handle.resolve_intent(&Context::new(group), owner).await;
            }
            Err(refusal) => panic!("{refusal:?}"),
        }
    }
    unreachable!("it goes on for ever")
}

/// Waits until no intent and no record of `transactions` is left on any node.
pub(crate) async fn until_nothing_is_left(nodes: &BTreeMap<String, Node>) {
    with_timeout(async {
        for node in nodes.values() {
            for group in BOTH {
                let handle = node.handle();
                while handle.reader(&Context::new(group)).unwrap().intents() > 0 {
                    until_done(|| handle.linearize(&Context::new(group))).await;
                }
            }
        }
    })
    .await;
}
