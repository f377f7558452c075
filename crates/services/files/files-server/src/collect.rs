//! A task of the leader: runs [`collect_next`], which deletes the pieces of deleted objects.

use crate::Error;
use crate::limits::{COLLECT_INTERVAL, COLLECT_PAUSE, KEEP_DELETED_WHEN_FULL};
use crate::local_node::LocalNode;
use crate::shared::Shared;
use std::sync::Arc;
use synod_access::ClusterClock;
use synod_files_rules::procedures::{Collector, KeepDeleted, collect_next};
use synod_mvcc::Command;
use synod_service::Leader;
use tracing::{debug, warn};

/// Runs until it is dropped.
pub(crate) async fn collect(shared: &Arc<Shared>, leader: &Leader) {
    let node = LocalNode::new(shared);
    let term = LeaderTerm { leader, clock: shared.cluster.clock() };
    loop {
        let usually = shared.options.keep_deleted.get();
        let keep = KeepDeleted { usually, when_full: KEEP_DELETED_WHEN_FULL };
        let pause = match collect_next(&node, &term, keep).await {
            Ok(true) => COLLECT_PAUSE,
            Ok(false) => COLLECT_INTERVAL,
            Err(error) => {
                debug!("cannot delete pieces yet: {error}");
                COLLECT_INTERVAL
            }
        };
        shared.cluster.clock().sleep(pause).await;
    }
}

struct LeaderTerm<'a> {
    leader: &'a Leader,
    clock: &'a ClusterClock,
}

impl Collector for LeaderTerm<'_> {
    type Error = Error;

    fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    fn confirmed_ms(&self) -> Option<u64> {
        self.clock.confirmed_ms()
    }

    async fn propose(&self, command: &Command) -> Result<(), Error> {
        self.leader.access().propose(command).await?;
        Ok(())
    }

    fn report_ending_backups(&self) {
        warn!("a member is short of space: ending the running backups, which keep deleted files");
    }
}
