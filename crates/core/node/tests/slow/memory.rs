//! The memory budget of a node. `tests/cluster/test_memory.py` measures real ones.

use crate::common::{TestEnv, put_command, until_done};
use synod_access::{Backend, Context, Failure, Refused};
use synod_consensus::{GroupId, Protocol};
use synod_memory::Budget;
use synod_node::{ClusterVersion, NodeConfig};

#[tokio::test(flavor = "multi_thread")]
async fn a_default_memory_budget_refuses_no_read_of_an_upgraded_cluster() {
    let (default, set) = (Budget::of_machine(), Budget::of(1 << 30));
    for (founding_version, memory, fits) in [
        (ClusterVersion::V3, default, true),
        (ClusterVersion::V3, set, false),
        (ClusterVersion::NEWEST, default, false),
    ] {
        let env = TestEnv::new(&["a"], Protocol::Raft);
        let config = NodeConfig { founding_version, memory, ..env.config("a") };
        let node = env.start_with(config).await.unwrap();
        assert_eq!(node.handle().environment().memory.etcd_responses.fits(1 << 47), fits);
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_put_cannot_use_the_larger_entries_of_messages() {
    let env = TestEnv::new(&["a"], Protocol::Raft);
    let node = env.start_with(env.config("a")).await.unwrap();
    let context = Context::new(GroupId::DEFAULT);
    let [fitting, large] = [2_000_000, 2 << 20].map(|it| put_command("key", &"v".repeat(it)));
    until_done(|| node.handle().propose(&context, &fitting)).await;
    let refused = node.handle().propose(&context, &large).await.err();
    assert_eq!(refused, Some(Failure::Refused(Refused::TooLarge)));
    node.stop().await;
}
