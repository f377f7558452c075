//! The memory budget of a node. `tests/cluster/test_memory.py` measures real ones.

use crate::common::TestEnv;
use synod_access::Backend;
use synod_consensus::Protocol;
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
