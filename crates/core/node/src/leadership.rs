//! Moves the leadership away from a failed link, and from a member whose disk or data fails.
//!
//! If only the link between a leader and one follower fails, the leader keeps its majority. The follower then knows no leader, and
//! its clients wait for as long as that lasts. A member that both reach can serve everybody.
//!
//! A leader whose disk hangs notices that only in the groups that it writes to. It would keep the others, and their tasks.
//!
//! # Invariants
//! Each transfer goes to an able member with fewer failed links or a working disk, so the leadership does not go back and forth.

use crate::handle::NodeHandle;
use crate::limits::MEMBERS_CHECK_INTERVAL;
use crate::tasks::Tasks;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_catalog::Reach;
use synod_consensus::{GroupId, StoreId};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{debug, info};

/// How long a link must be reported as cut. The reports of a member that has just started are out of date for a moment.
const CONFIRMED_AFTER: Duration = Duration::from_secs(2);

/// The pause after a transfer has failed. Each attempt holds the group's writes back for an election timeout.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Runs as long as the node.
pub(crate) async fn pass_on_leaderships(node: NodeHandle) {
    let mut due = BTreeMap::<GroupId, Instant>::new();
    loop {
        sleep(node.host().clock().until_check(MEMBERS_CHECK_INTERVAL)).await;
        let successors = node.better_leaders();
        due.retain(|group, _| successors.contains_key(group));

        let now = Instant::now();
        let delay = if node.is_faulty() { Duration::ZERO } else { CONFIRMED_AFTER };
        let mut transfers = JoinSet::new();
        for (group, successor) in successors {
            let due = due.entry(group).or_insert(now + delay);
            if *due <= now {
                *due = now + RETRY_DELAY;
                transfers.spawn(transfer(node.clone(), group, successor));
            }
        }
        transfers.results().await;
    }
}

async fn transfer(node: NodeHandle, group: GroupId, to: StoreId) {
    match node.host().transfer(group, to).await {
        Ok(()) => info!(%group, %to, "passed the leadership to a member that is better able"),
        Err(failure) => debug!(%group, %to, "cannot pass on the leadership yet: {failure}"),
    }
}

impl NodeHandle {
    /// The groups that this node leads but another voter should, each with that voter.
    fn better_leaders(&self) -> BTreeMap<GroupId, StoreId> {
        let reach = self.shared.neighbours.reach();
        let groups = self.host().groups().into_iter();
        let led = groups.filter(|group| self.host().leader_of(*group) == Some(self.store()));
        led.filter_map(|group| Some((group, self.better_leader(group, &reach)?))).collect()
    }

    fn better_leader(&self, group: GroupId, reach: &Reach) -> Option<StoreId> {
        let shared = self.host().status().group(group)?;
        let membership = shared.with_status(|status| status.group.membership.clone());
        let members: BTreeSet<StoreId> = membership.stores().collect();
        let own_cut_links = reach.cut_links(self.store(), &members);
        let candidates =
            membership.voters.iter().copied().filter(|voter| self.is_able_peer(*voter));
        let rated = candidates.filter_map(|it| Some((reach.doubtful_links(it, &members)?, it)));
        let (links, best) = rated.min()?;
        (links < own_cut_links || self.is_faulty()).then_some(best)
    }

    /// Whether another member could lead a group of this node without leaving more of its members behind.
    pub(crate) fn is_fit_to_lead(&self, group: GroupId, store: StoreId) -> bool {
        let Some(shared) = self.host().status().group(group) else { return false };
        let members = shared.with_status(|status| status.group.membership.stores().collect());
        let reach = self.shared.neighbours.reach();
        self.is_able_peer(store)
            && reach.cut_links(store, &members) <= reach.cut_links(self.store(), &members)
    }

    pub(crate) fn is_able_peer(&self, store: StoreId) -> bool {
        store != self.store() && self.is_able(store)
    }

    fn is_faulty(&self) -> bool {
        self.host().is_disk_stalled() || self.shared.environment.availability.is_faulty()
    }
}
