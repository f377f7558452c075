//! The handle through which the rest of the process uses a running node. Protocols use it through
//! [`synod_access::Backend`], which `backend.rs` implements.

use crate::accounts::Realms;
use crate::bootstrap::BootstrapRecord;
use crate::calls::NodeCalls;
use crate::comparison::Disputes;
use crate::events::EventLog;
use crate::gossip::{Broadcasts, Neighbours};
use crate::groups::{CompleteServices, KnownSlots, Routes};
use crate::key_spaces::LocalKeySpaces;
use crate::peer_admission::PeerAdmission;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use synod_access::{Environment, LackOfSpace};
use synod_balance::Policy;
use synod_consensus::{GroupId, StoreId};
use synod_group_host::{HostHandle, StopReason, Transactions};
use synod_transport::{ClusterId, Transport};
use tokio::sync::watch;

/// A handle to a running node. Clones refer to the same node.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    pub(crate) shared: Arc<HandleShared>,
}

#[derive(Debug)]
pub(crate) struct HandleShared {
    pub(crate) host: HostHandle,
    pub(crate) transactions: Transactions,
    pub(crate) name: String,
    pub(crate) data_directory: PathBuf,
    /// See [`crate::NodeConfig::services`].
    pub(crate) declared_services: Vec<&'static synod_catalog::Service>,
    pub(crate) environment: Environment,
    pub(crate) bootstrap: BootstrapRecord,
    pub(crate) transport: Transport<PeerAdmission>,
    pub(crate) calls: NodeCalls,
    pub(crate) realms: Realms,
    pub(crate) neighbours: Neighbours,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) relay_policy: Policy,
    pub(crate) events: EventLog,
    pub(crate) key_spaces: LocalKeySpaces,
    pub(crate) routes: Routes,
    pub(crate) slots: KnownSlots,
    pub(crate) complete_services: CompleteServices,
    pub(crate) disputes: Disputes,
    /// The groups in which this member was found to differ from the majority.
    pub(crate) quarantined: watch::Sender<BTreeSet<GroupId>>,
    /// Why this node takes no more messages.
    pub(crate) lack_of_space: watch::Sender<Option<LackOfSpace>>,
    /// Whether its disk has reached [`synod_catalog::Reserve::Shared`].
    pub(crate) refuses_services: watch::Sender<bool>,
    /// Counts how often other groups may have to be served.
    pub(crate) serving: watch::Sender<u64>,
}

impl NodeHandle {
    /// The groups that this node hosts.
    #[inline]
    #[must_use]
    pub fn host(&self) -> &HostHandle {
        &self.shared.host
    }

    /// Transactions over several groups, wherever they are hosted.
    #[must_use]
    pub fn transactions(&self) -> &Transactions {
        &self.shared.transactions
    }

    /// The cluster's id.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.shared.bootstrap.cluster
    }

    /// The id of this node's store.
    #[must_use]
    pub fn store(&self) -> StoreId {
        self.host().config().store
    }

    /// The cluster's bootstrap record.
    #[must_use]
    pub fn bootstrap_record(&self) -> &BootstrapRecord {
        &self.shared.bootstrap
    }

    /// Why the node stops; `None` while it runs.
    #[must_use]
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.host().stop_signal().reason()
    }

    /// Waits until the node stops.
    pub async fn stopped(&self) -> StopReason {
        self.host().stop_signal().stopped().await
    }
}
