//! Raises the cluster's version without an operator, on nodes that are configured to.

use crate::cluster_version::ClusterVersion;
use crate::handle::NodeHandle;
use std::time::Duration;
use synod_access::{Administration, Context};
use synod_consensus::GroupId;
use tokio::time::sleep;
use tracing::debug;

/// Rare enough to cost nothing, and soon enough after the last member was upgraded.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(5);

/// Raises the version as soon as every member supports the newest one.
pub(crate) async fn upgrade_automatically(node: NodeHandle) {
    while node.cluster_version() < ClusterVersion::NEWEST {
        match node.upgrade_cluster(&Context::new(GroupId::META)).await {
            Ok(versions) if versions.version == versions.newest => return,
            Ok(_) => debug!("a member does not support the newest cluster version yet"),
            Err(failure) => debug!("cannot upgrade the cluster: {failure}"),
        }
        sleep(ATTEMPT_INTERVAL).await;
    }
}
