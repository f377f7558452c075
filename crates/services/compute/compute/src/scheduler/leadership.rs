//! Starts the scheduler when this node becomes the leader of group 0, and stops it when it loses
//! leadership.

use std::sync::Arc;

use synod_consensus::StoreId;
use tokio::sync::watch;

use super::leader_term::LeaderTerm;
use crate::limits;
use crate::session::Sessions;

/// Follows the leadership of group 0 for one node.
pub(crate) struct LeadershipWatcher {
    pub(crate) store: StoreId,
    pub(crate) leader: watch::Receiver<Option<StoreId>>,
    pub(crate) sessions: Sessions,
    pub(crate) leader_term: watch::Sender<Option<Arc<LeaderTerm>>>,
}

impl LeadershipWatcher {
    /// Returns only when the node stops.
    pub(crate) async fn run(mut self) {
        let this = Some(self.store);
        while self.leader.wait_for(|leader| *leader == this).await.is_ok() {
            self.start_scheduler().await;
            if self.leader.wait_for(|leader| *leader != this).await.is_err() {
                return;
            }
            tracing::info!("this node lost leadership; its jobs are lost");
            self.leader_term.send_replace(None);
        }
    }

    async fn start_scheduler(&self) {
        // The random part distinguishes the leader terms of one node.
        let name = format!("{}-{:08x}", self.store, random());
        match LeaderTerm::start(name, self.sessions.clone()).await {
            Ok(leader_term) => {
                tracing::info!(tenure = leader_term.name(), "this node schedules jobs now");
                self.leader_term.send_replace(Some(leader_term));
            }
            Err(error) => {
                tracing::error!(%error, "cannot start the scheduler; another node must lead");
            }
        }
    }
}

/// Waits until this node has a scheduler, and returns it. Returns `None` after
/// [`limits::LEADER_TIMEOUT`].
pub(crate) async fn wait_for_scheduler(
    leader_term: &watch::Receiver<Option<Arc<LeaderTerm>>>,
) -> Option<Arc<LeaderTerm>> {
    let mut leader_term = leader_term.clone();
    let ready = leader_term.wait_for(Option::is_some);
    let ready = tokio::time::timeout(limits::LEADER_TIMEOUT, ready).await.ok()?.ok()?;
    ready.clone()
}

fn random() -> u32 {
    getrandom::u32().expect("the system has random numbers")
}
