//! Compacts the history of a group automatically. `AutoCompactor` of `synod-mvcc` decides when.

use crate::handle::HostHandle;
use synod_access::{Context, Environment, Failure};
use synod_consensus::GroupId;
use synod_mvcc::{AutoCompactor, Command, Refusal, Retention, Revision};
use tracing::{info, warn};

/// How much a group may always grow while it keeps history that is only wanted. A large one may grow by half: beyond that,
/// reading all of it costs little more than reading its changes.
const WANTED_HISTORY_BYTES_MIN: u64 = 64 << 20;

/// The free space that such history leaves, in bytes: more than the default reserves of a disk.
const WANTED_HISTORY_FREE_BYTES_MIN: u64 = 2 << 30;

/// History that a reader would like to have; see [`synod_access::HistoryReader::wanted_after`].
#[derive(Clone, Copy)]
struct WantedHistory {
    after: Revision,
    /// The size of the group when this was first wanted.
    first_bytes: u64,
}

impl WantedHistory {
    fn is_cheap(self, host: &HostHandle, group: GroupId) -> bool {
        let bytes = host.size_of(group);
        let grown_bytes = bytes.saturating_sub(self.first_bytes);
        let space = host.engines().and_then(|engines| engines.space());
        let has_room =
            space.is_none_or(|space| space.free_bytes > WANTED_HISTORY_FREE_BYTES_MIN + bytes);
        let is_small = grown_bytes <= WANTED_HISTORY_BYTES_MIN.max(self.first_bytes / 2);
        has_room && is_small && !host.is_over_quota(group)
    }
}

/// Compacts the history of `group` while this node leads it. Runs as long as the node.
pub async fn compact_automatically(
    host: HostHandle,
    group: GroupId,
    retention: Retention,
    Environment { clock: cluster_clock, history_reader, .. }: &Environment,
) {
    // Periods are monotonic time, and the steps of a cluster for tests.
    let now = || host.shared.clock.now().after(cluster_clock.stepped());
    let Some(shared) = host.shared.status.group(group) else { return };
    let newest = || shared.reader().revision();
    let mut compactor = AutoCompactor::new(retention, now(), newest());
    let mut wanted: Option<WantedHistory> = None;
    loop {
        cluster_clock.sleep(compactor.interval()).await;
        let leads = shared.leader() == Some(host.config().store);
        wanted = history_reader.wanted_after(group).map(|after| {
            let unchanged = wanted.filter(|wanted| wanted.after == after);
            unchanged.unwrap_or(WantedHistory { after, first_bytes: host.size_of(group) })
        });
        let Some(mut revision) = compactor.poll(now(), newest(), leads) else { continue };
        let compacted = shared.reader().compact_revision();
        if let Some(wanted) = wanted
            && wanted.after >= compacted
            && wanted.is_cheap(&host, group)
        {
            if wanted.after == compacted {
                continue;
            }
            revision = revision.min(wanted.after);
        }
        if history_reader.release(group, revision).await.is_err() {
            // The reader reports why.
            continue;
        }
        match compact(&host, group, revision).await {
            Ok(()) => {
                info!(%group, revision = revision.0, "history is compacted automatically");
                compactor.compacted(now(), revision);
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
        Err(refusal) => Err(refusal.to_string()),
    }
}
