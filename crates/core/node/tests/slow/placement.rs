//! Groups that move to where a plan wants them.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{TestEnv, until_done, with_timeout};
use crate::groups::{create, read, stop_all, write};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_access::{Administration, Backend, Context, MemberChange};
use synod_consensus::{GroupId, Protocol};
use synod_node::{Node, NodeConfig, Replicas};
use tokio::time::sleep;

const META: Context = Context::new(GroupId::META);
const GROUPS: usize = 4;

/// Starts four members that vote, and `e`, which does not.
async fn start(protocol: Protocol) -> (TestEnv, BTreeMap<String, Node>) {
    let mut env = TestEnv::new(&["a", "b", "c", "d"], protocol);
    let mut nodes = env.start_all(|_| {}).await;
    env.add("e");
    let add = MemberChange::Add { peer_urls: vec![env.url("e").into()], learner: true };
    until_done(|| nodes["a"].handle().change_members(&META, add.clone())).await;
    let newcomer = NodeConfig { may_bootstrap: false, ..env.config("e") };
    nodes.insert("e".into(), env.start_with(newcomer).await.unwrap());
    (env, nodes)
}

/// The groups that a node hosts, beside those of every member.
fn hosted(node: &Node, groups: &[GroupId]) -> usize {
    let hosted = node.handle().host().groups();
    groups.iter().filter(|group| hosted.contains(group)).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_empties_a_member_while_the_others_stay_ready() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let (_env, nodes) = start(protocol).await;
        let a = nodes["a"].handle();
        let mut groups = Vec::new();
        for _ in 0..GROUPS {
            let group = create(&nodes["a"], Replicas::Few).await;
            let is_host = |node: &&Node| node.handle().host().groups().contains(&group);
            write(nodes.values().find(is_host).unwrap(), group, &group.to_string()).await;
            groups.push(group);
        }
        until_done(|| a.drain_member(a.store().0, true)).await;
        assert!(!until_done(|| a.plan_placement(true)).await.moves.is_empty());
        with_timeout(async {
            loop {
                let learners = ["b", "c", "d"].map(|it| nodes[it].handle().status(&META).learner);
                assert_eq!(learners, [false; 3], "a group that moves has enough votes elsewhere");
                let plan = until_done(|| a.plan_placement(false)).await;
                if plan.moves.is_empty() && !plan.has_begun && hosted(&nodes["a"], &groups) == 0 {
                    break;
                }
                sleep(Duration::from_millis(5)).await;
            }
        })
        .await;
        let shares = ["b", "c", "d", "e"].map(|name| hosted(&nodes[name], &groups));
        assert_eq!(shares, [GROUPS * 3 / 4; 4]);
        let e = nodes["e"].handle();
        assert!(e.status(&META).learner, "it has no vote in the cluster");
        for group in groups {
            let context = Context::new(group);
            for host in nodes.values().filter(|node| node.handle().host().groups().contains(&group))
            {
                assert!(!host.handle().status(&context).learner, "{group} counts on it");
                assert_eq!(read(host, group).await, Some(group.to_string()));
            }
        }
        stop_all(nodes).await;
    }
}
