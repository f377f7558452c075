//! Transactions over groups that their coordinator's node does not host.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::abandoned::abandon_before;
use crate::common::transactions::{
    in_three_phases, read, read_together, until_hosted, value, writes_in,
};
use crate::common::{TestEnv, until_done, with_timeout};
use std::collections::BTreeMap;
use synod_access::{Administration, Backend, Context, MemberChange};
use synod_consensus::{GroupId, Protocol};
use synod_mvcc::CommitProtocol;
use synod_node::{Node, NodeConfig, Replicas};
use synod_transaction::{Effect, Outcome, Request, Spec};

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

#[tokio::test(flavor = "multi_thread")]
async fn a_node_commits_in_groups_that_it_does_not_host() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let (_env, nodes, groups) = start(protocol).await;
        let outsider = nodes["d"].handle();
        assert!(groups.iter().all(|group| !outsider.host().groups().contains(group)));
        let spec = |text| writes_in(&groups, &["key"], text);
        for (text, spec) in [("two", spec("two")), ("three", in_three_phases(spec("three")))] {
            let committed = with_timeout(outsider.transactions().commit(spec)).await;
            assert!(matches!(committed, Ok(Outcome::Committed { .. })), "{committed:?}");
            let found = read_together(&outsider, &groups, vec!["key".into()]).await.unwrap();
            assert!(found.values().all(|it| it.keys[0].as_ref().unwrap().value == text));
            for group in &groups {
                assert_eq!(value(&nodes["b"].handle(), *group, "key").await.as_deref(), Some(text));
            }
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

/// Lets a coordinator die before each of its `steps` proposals. `is_committed` says what must become of the commit after so
/// many of them, if that is certain.
async fn die_at_each_step(
    (protocol, commit): (Protocol, CommitProtocol),
    steps: usize,
    is_committed: fn(usize) -> Option<bool>,
) {
    let (env, mut nodes, groups) = start(protocol).await;
    for step in 0..=steps {
        let (key, mut proposals) = (format!("step-{step}"), 0..);
        let is_last = |effect: &Effect| {
            matches!(effect.request, Request::Propose(..)) && proposals.next() == Some(step)
        };
        let outsider = nodes.remove("d").unwrap();
        // A node that has just started may need a second attempt, which would shift the steps.
        let (handle, first) = (outsider.handle(), writes_in(&groups, &["first"], "value"));
        let committed = with_timeout(handle.transactions().commit(first)).await;
        assert!(matches!(committed, Ok(Outcome::Committed { .. })), "{committed:?}");
        drop(handle);
        let spec =
            Spec { protocol: commit, ..in_three_phases(writes_in(&groups, &[&key], "value")) };
        let next = abandon_before(&outsider.handle(), spec, is_last).await;
        assert_eq!(
            next.is_none(),
            step == steps,
            "{protocol} has other steps than this test expects"
        );
        outsider.stop().await;
        let exists = async |at: usize, node: &str| {
            read(&nodes[node].handle(), groups[at], &key).await.is_some()
        };
        let found: [bool; 3] = tokio::join!(exists(0, "a"), exists(1, "b"), exists(2, "c")).into();
        let expected = is_committed(step).unwrap_or(found[0]);
        assert_eq!(found, [expected; 3], "{protocol}, dead before proposal {step}");
        nodes.insert("d".to_owned(), restart(&env).await);
    }
    for node in nodes.into_values() {
        node.stop().await;
    }
}

/// Three prepares, the decision, and three resolutions.
#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_that_dies_at_any_step_leaves_all_or_nothing() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        die_at_each_step((protocol, CommitProtocol::TwoPhase), 7, |step| Some(step > 3)).await;
    }
}

/// Three prepares, pre-commits and resolutions. A single pre-commit counts only if a resolver's majority includes it.
#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_of_three_phases_that_dies_at_any_step_leaves_all_or_nothing() {
    let is_committed = |step| (step != 4).then_some(step > 4);
    die_at_each_step((Protocol::Raft, CommitProtocol::ThreePhase), 9, is_committed).await;
}
