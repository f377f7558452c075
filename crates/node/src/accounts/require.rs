//! Makes groups require the rights of a version, so that commands checked with older ones are refused.

use crate::handle::NodeHandle;
use crate::limits::{MEMBERS_STEP_INTERVAL, RIGHTS_CHECK_INTERVAL};
use synod_auth::{Caller, Change};
use synod_backend::{Backend, Context, Failure};
use synod_consensus::GroupId;
use synod_mvcc::Command;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

impl NodeHandle {
    /// Completes once `group` requires this version or a newer one.
    pub(crate) async fn require_in(&self, group: GroupId, version: u64) -> Result<(), Failure> {
        let command = Command::RequireRights { version };
        self.propose(&Context::new(group), &command).await.map(|_| ())
    }
}

/// A group never requires a version that group 0 does not have, unless its majority was lost and the cluster
/// continued without it. Then no request could be checked with new enough rights.
async fn continue_after(node: &NodeHandle, group: GroupId, required: u64) {
    let continued = async {
        node.clone().catch_up_accounts(group).await?;
        if node.accounts_of(group)?.accounts.version() >= required {
            return Ok(());
        }
        warn!(required, "the newest users and roles are lost; check those that are left");
        let change = Change::Continue { after: required };
        node.clone().carry_out_accounts(group, change, Caller::Node).await
    };
    if let Err(failure) = continued.await {
        debug!("cannot confirm the users and roles yet: {failure}");
    }
}

/// Completes, while this node leads `group`, the changes of rights that another node has begun. Runs as
/// long as the node.
pub(crate) async fn require_rights(node: NodeHandle, group: GroupId) {
    let Some(shared) = node.host().status().group(group) else { return };
    let Ok(copy) = node.accounts_of(group) else { return };
    let accounts = &copy.accounts;
    loop {
        let seen = accounts.version();
        let required = accounts.read().settings().required;
        let known = shared.reader().required_rights();
        if known > seen {
            if shared.leader() == Some(node.store()) {
                continue_after(&node, group, known).await;
            }
            sleep(MEMBERS_STEP_INTERVAL).await;
            continue;
        }
        if known >= required {
            // After a start, the group may learn only later what it requires.
            let pause = node.host().clock().until_check(RIGHTS_CHECK_INTERVAL);
            let _ = timeout(pause, accounts.reach(seen + 1)).await;
            continue;
        }
        if shared.leader() == Some(node.store())
            && let Err(failure) = node.require_in(group, required).await
        {
            warn!(%group, "changed rights are not in force everywhere yet: {failure}");
        }
        sleep(MEMBERS_STEP_INTERVAL).await;
    }
}
