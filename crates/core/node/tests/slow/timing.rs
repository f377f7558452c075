//! Nodes with different election timeouts in one cluster.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::{GROUP, TestEnv, get, put, with_timeout};
use std::time::Duration;
use synod_access::{Backend, Context};
use synod_consensus::Protocol;
use synod_node::NodeConfig;

const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// During a rolling change, nodes have old and new values. Here, `slow` sends heartbeats less often
/// than the others expect them.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_different_election_timeouts_form_one_cluster() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "slow"], protocol);
        let change = |config: &mut NodeConfig| {
            if config.name == "slow" {
                config.election_timeout = Duration::from_secs(4);
                config.heartbeat_interval = Duration::from_millis(1200);
            }
        };
        let mut nodes = env.start_all(change).await;
        put(&nodes["a"], "key", "before").await;
        let slow = nodes["slow"].handle();
        with_timeout(async {
            while slow.leadership(&Context::new(GROUP)).leader != Some(slow.store().0) {
                for node in nodes.values() {
                    // Only the leader can, and another may be elected meanwhile.
                    let _ = node.handle().host().transfer(GROUP, slow.store()).await;
                }
            }
        })
        .await;
        put(&nodes["slow"], "key", "led by slow").await;
        for node in nodes.values() {
            assert_eq!(get(node, "key").await.as_deref(), Some("led by slow"), "{protocol}");
        }
        nodes.remove("slow").unwrap().stop().await;
        for node in nodes.values() {
            put(node, "key", "after").await;
            assert_eq!(get(node, "key").await.as_deref(), Some("after"), "{protocol}");
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}
