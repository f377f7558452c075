//! Transactions over groups that their coordinator's node does not host.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::abandoned::abandon_before;
use crate::common::transactions::{read, until_hosted, value, write};
use crate::common::{TestEnv, until_done, with_timeout};
use std::collections::BTreeMap;
use synod_backend::{Administration, Backend, Context, MemberChange};
use synod_consensus::{GroupId, Protocol};
use synod_node::{Node, NodeConfig, Replicas};
use synod_transaction::{Effect, Outcome, Part, SnapshotOutcome, Spec};

const META: Context = Context::new(GroupId::META);

/// Three nodes with three groups, and a fourth node that joined later and hosts none of them.
async fn start(protocol: Protocol) -> (TestEnv, BTreeMap<String, Node>, Vec<GroupId>) {
    let mut env = TestEnv::new(&["a", "b", "c"], protocol);
    let mut nodes = env.start_all(|_| {}).await;
    let mut groups = Vec::new();
    until_done(|| nodes["a"].handle().linearize(&META)).await;
    for _ in 0..3 {
        let created = with_timeout(nodes["a"].handle().create_group(Replicas::Few)).await;
        groups.push(created.unwrap());
    }
    for group in &groups {
        until_hosted(&nodes["b"], *group).await;
    }
    env.add("d");
    let peer_urls = vec![env.url("d").to_owned()];
    let addition = || {
        let change = MemberChange::Add { peer_urls: peer_urls.clone(), learner: false };
        nodes["a"].handle().change_members(&META, change)
    };
    until_done(addition).await;
    nodes.insert("d".to_owned(), restart(&env).await);
    (env, nodes, groups)
}

/// Starts the fourth node, which may take part once it knows the groups.
async fn restart(env: &TestEnv) -> Node {
    let config = NodeConfig { may_bootstrap: false, ..env.config("d") };
    let node = env.start_with(config).await.unwrap();
    until_done(|| node.handle().linearize(&META)).await;
    node
}

fn writes(groups: &[GroupId], key: &str, text: &str) -> Spec {
    let part = || Part { writes: vec![write(key, text)], reads: Vec::new() };
    Spec::of(groups.iter().map(|group| (*group, part())))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_commits_in_groups_that_it_does_not_host() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let (_env, nodes, groups) = start(protocol).await;
        let outsider = nodes["d"].handle();
        assert!(groups.iter().all(|group| !outsider.host().groups().contains(group)));
        let committed =
            with_timeout(outsider.transactions().commit(writes(&groups, "key", "of all"))).await;
        assert!(matches!(committed, Ok(Outcome::Committed { .. })), "{committed:?}");
        for group in &groups {
            let found = value(&nodes["b"].handle(), *group, "key").await;
            assert_eq!(found.as_deref(), Some("of all"));
        }
        let keys = groups.iter().map(|group| (*group, vec!["key".into()])).collect();
        let read = with_timeout(outsider.transactions().read_groups(keys)).await.unwrap();
        let SnapshotOutcome::Read(found) = read else { panic!("{read:?}") };
        assert!(found.values().all(|it| it.keys[0].1.as_ref().unwrap().value == "of all"));
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

/// Three prepares, the decision, two resolutions and the end of the record.
const STEPS: usize = 7;

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_that_dies_at_any_step_leaves_all_or_nothing() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let (env, mut nodes, groups) = start(protocol).await;
        for step in 0..=STEPS {
            let (key, mut left) = (format!("step-{step}"), step);
            let is_last = |effect: &Effect| match effect {
                Effect::Propose { .. } if left == 0 => true,
                Effect::Propose { .. } => {
                    left -= 1;
                    false
                }
                _ => false,
            };
            let outsider = nodes.remove("d").unwrap();
            let spec = writes(&groups, &key, "value");
            let ended = abandon_before(&outsider.handle(), spec, is_last).await;
            assert_eq!(ended, step == STEPS, "{protocol} has other steps than this test expects");
            outsider.stop().await;
            let mut found = Vec::new();
            for (group, node) in groups.iter().zip(["a", "b", "c"]) {
                found.push(read(&nodes[node].handle(), *group, &key).await.is_some());
            }
            // The decision is the fourth proposal.
            assert_eq!(found, [step > 3; 3], "{protocol}, dead before proposal {step}");
            nodes.insert("d".to_owned(), restart(&env).await);
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}
