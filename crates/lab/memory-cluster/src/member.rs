//! One member, and how its calls reach the cluster.

use crate::state::State;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::time::Duration;
use synod_access::{
    AccessControl, CallFuture, ClusterKind, Environment, Failure, Peers, SharedAccounts,
    SharedAlarms,
};
use synod_consensus::StoreId;
use tokio::task::yield_now;
use tokio::time::sleep;

pub(crate) const CLUSTER_ID: u64 = 0x5d0c;

/// The version of the cluster.
pub(crate) const CLUSTER_VERSION: u32 = 6;

/// How long a call that needs other members takes. So the tasks of the members interleave, and a loop of calls lets time pass.
const ROUND_TRIP: Duration = Duration::from_millis(1);

/// A member of a [`MemoryCluster`](crate::MemoryCluster). Clones are the same member.
#[derive(Clone)]
pub struct MemoryMember {
    pub(crate) store: StoreId,
    state: Arc<Mutex<State>>,
    pub(crate) environment: Environment,
    pub(crate) accounts: SharedAccounts,
    pub(crate) alarms: SharedAlarms,
}

/// Fails a test that needs more than this cluster has.
pub(crate) fn not_modelled(what: &str) -> ! {
    panic!(
        "the cluster in memory has no {what}: add that to synod-memory-cluster, or test with nodes"
    )
}

impl MemoryMember {
    pub(crate) fn new(store: StoreId, state: Arc<Mutex<State>>) -> Self {
        let environment = Environment { kind: ClusterKind::Test, ..Environment::default() };
        Self {
            store,
            state,
            environment,
            accounts: SharedAccounts::default(),
            alarms: SharedAlarms::default(),
        }
    }

    /// What a service gets from a node to reach the groups. The cluster has no users.
    #[must_use]
    pub fn access_control(&self) -> AccessControl {
        self.clone().into()
    }

    /// What a service gets from a node to reach the other members.
    #[must_use]
    pub fn peers(&self) -> Arc<dyn Peers> {
        Arc::new(self.clone())
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Waits as long as this member is paused.
    pub(crate) async fn until_running(&self) {
        let mut paused = self.state().paused.subscribe();
        // This member keeps the sender alive.
        _ = paused.wait_for(|paused| *paused != Some(self.store)).await;
    }

    /// Waits for the responses of other members.
    pub(crate) async fn round_trip(&self) {
        let has_latency = self.state().has_latency;
        if has_latency { sleep(ROUND_TRIP).await } else { yield_now().await }
    }

    /// Carries out a call that needs the other members: after a round trip, and not while this one is paused.
    pub(crate) fn with_majority<T>(
        &self,
        call: impl FnOnce(&mut State) -> Result<T, Failure> + Send + 'static,
    ) -> CallFuture<T> {
        self.state().counts.quorum_calls += 1;
        let member = self.clone();
        Box::pin(async move {
            member.round_trip().await;
            member.until_running().await;
            call(&mut member.state())
        })
    }
}
