//! Several groups that are busy at once.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::transactions::until_hosted;
use crate::common::{GROUP, TestEnv, put_command, until_done};
use crate::groups::{create, stop_all};
use bytes::Bytes;
use synod_access::{Backend, Context};
use synod_consensus::{GroupId, Protocol};
use synod_mvcc::{KeyRange, Range, Revision};
use synod_node::{NodeHandle, Replicas};
use tokio::task::JoinSet;

const CLIENTS_PER_GROUP: usize = 4;
const ROUNDS: usize = 100;

/// The value of a key in a node's published state, and the revision that wrote it.
fn published(node: &NodeHandle, context: &Context, key: &str) -> (Bytes, Revision) {
    let range = Range::of(KeyRange::single(key.to_owned().into()));
    let found = node.reader(context).unwrap().range(&range).unwrap().keys.pop().unwrap();
    (found.value, found.mod_revision)
}

/// Writes a key of its own through each node in turn, and reads every write back through all nodes.
async fn client(nodes: Vec<NodeHandle>, group: GroupId, key: String) {
    let (context, mut last) = (Context::new(group), Revision(0));
    for (round, node) in (0..ROUNDS).zip(nodes.iter().cycle()) {
        let value = format!("{group:?} {round}");
        let command = put_command(&key, &value);
        let revision = until_done(|| node.propose(&context, &command)).await.revision;
        assert!(revision > last, "{group:?} has applied {revision:?} after {last:?}");
        last = revision;
        assert_eq!(published(node, &context, &key).0, value, "the response came before the reader");
        for other in &nodes {
            until_done(|| other.linearize(&context)).await;
            let (found, written) = published(other, &context, &key);
            // An attempt with an unknown outcome may have written the value, too.
            assert!(found == value && written >= revision, "{found:?} instead of {value}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn four_busy_groups_keep_their_order_and_show_every_write_on_every_node() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    let mut groups = vec![GROUP];
    while groups.len() < 4 {
        groups.push(create(&nodes["a"], Replicas::Everywhere).await);
    }
    let handles: Vec<NodeHandle> = nodes.values().map(|node| node.handle()).collect();
    for node in nodes.values() {
        for group in &groups {
            until_hosted(node, *group).await;
        }
    }
    let mut clients = JoinSet::new();
    for group in &groups {
        for number in 0..CLIENTS_PER_GROUP {
            clients.spawn(client(handles.clone(), *group, format!("key {number}")));
        }
    }
    clients.join_all().await;
    for context in groups.into_iter().map(Context::new) {
        let mut states = Vec::new();
        for node in &handles {
            until_done(|| node.linearize(&context)).await;
            let reader = node.reader(&context).unwrap();
            states.push((reader.revision(), reader.hash_everything().unwrap()));
        }
        assert!(states.iter().all(|state| *state == states[0]), "{states:?}");
    }
    stop_all(nodes).await;
}
