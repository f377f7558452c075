//! Compacts the history of a group automatically. `AutoCompactor` of `synod-mvcc` decides when.

use crate::handle::HostHandle;
use synod_backend::{Context, Failure};
use synod_consensus::GroupId;
use synod_mvcc::{AutoCompactor, Command, Refusal, Retention, Revision};
use tokio::time::sleep;
use tracing::{info, warn};

/// Compacts the history of `group` while this node leads it. Runs as long as the node.
pub async fn compact_automatically(host: HostHandle, group: GroupId, retention: Retention) {
    let clock = host.shared.clock;
    let Some(shared) = host.shared.status.group(group) else { return };
    let newest = || shared.reader().revision();
    let mut compactor = AutoCompactor::new(retention, clock.now(), newest());
    loop {
        sleep(compactor.interval()).await;
        let leads = shared.leader() == Some(host.config().store);
        let Some(revision) = compactor.poll(clock.now(), newest(), leads) else { continue };
        match compact(&host, group, revision).await {
            Ok(()) => {
                info!(%group, revision = revision.0, "history is compacted automatically");
                compactor.compacted(clock.now(), revision);
            }
            Err(reason) => {
                let retry_after = compactor.interval();
                warn!(%group, revision = revision.0, ?retry_after, %reason, "cannot compact history automatically");
            }
        }
    }
}

async fn compact(host: &HostHandle, group: GroupId, revision: Revision) -> Result<(), String> {
    let proposed = host.propose(&Context::new(group), &Command::Compact { revision }).await;
    match proposed.map_err(|failure: Failure| failure.to_string())?.result {
        Ok(_) | Err(Refusal::Compacted { .. }) => Ok(()),
        Err(refusal) => Err(format!("{refusal:?}")),
    }
}
