//! The handle through which the rest of the process uses a running node. Protocols use it through
//! [`synod_backend::Backend`], which `backend.rs` implements.

use crate::accounts::Realms;
use crate::apply::ApplyTask;
use crate::bootstrap::BootstrapRecord;
use crate::clock::Clock;
use crate::core::Inbox;
use crate::defragment::FreedHistory;
use crate::durations::DurationCounter;
use crate::engines::Engines;
use crate::events::EventLog;
use crate::failure::StopReason;
use crate::gossip::{Broadcasts, Neighbours};
use crate::hosting::GroupSettings;
use crate::key_spaces::LocalKeySpaces;
use crate::log_thread::LogTask;
use crate::peer_admission::PeerAdmission;
use crate::queue::Queue;
use crate::requests::{Requests, Waiter, proposal_result, read_only_result};
use crate::shared_status::{CoreStatus, SharedGroup, SharedStatus};
use crate::snapshot_thread::SnapshotTask;
use crate::stop_signal::StopSignal;
use crate::streams::Streams;
use crate::transactions::Transactions;
use bytes::Bytes;
use std::future::Future;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;
use synod_backend::{Failure, Refused};
use synod_balance::Policy;
use synod_consensus::{GroupId, Instant, LogIndex, StoreId};
use synod_group::{GroupStatus, Input, RequestId};
use synod_transport::{ClusterId, Transport};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot, watch};

/// A handle to a running node. Clones refer to the same node.
#[derive(Clone, Debug)]
pub struct NodeHandle {
    pub(crate) shared: Arc<HandleShared>,
}

#[derive(Debug)]
pub(crate) struct HandleShared {
    pub(crate) name: String,
    pub(crate) data_directory: PathBuf,
    pub(crate) clock: Clock,
    pub(crate) store: StoreId,
    pub(crate) bootstrap: BootstrapRecord,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) status: Arc<SharedStatus>,
    pub(crate) log: Arc<Queue<LogTask>>,
    pub(crate) log_syncs: Arc<DurationCounter>,
    pub(crate) apply: Arc<Queue<ApplyTask>>,
    pub(crate) snapshots: Arc<Queue<SnapshotTask>>,
    pub(crate) group_settings: GroupSettings,
    pub(crate) freed_history: FreedHistory,
    /// Weak, so that a handle that outlives its node keeps no files open.
    pub(crate) engines: Weak<Engines>,
    pub(crate) stop_signal: StopSignal,
    pub(crate) in_flight: Arc<Semaphore>,
    pub(crate) request_timeout: Duration,
    pub(crate) quota_bytes: Option<u64>,
    pub(crate) transport: Transport<PeerAdmission>,
    pub(crate) streams: Streams,
    pub(crate) transactions: Transactions,
    pub(crate) realms: Realms,
    pub(crate) neighbours: Neighbours,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) relay_policy: Policy,
    pub(crate) events: EventLog,
    pub(crate) key_spaces: LocalKeySpaces,
    /// Counts how often other groups may have to be served.
    pub(crate) serving: watch::Sender<u64>,
}

/// The size of a node's data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeSize {
    /// What the engines take on disk and in memory, in bytes.
    pub engine_bytes: u64,
}

impl NodeHandle {
    /// The cluster's id.
    #[must_use]
    pub fn cluster(&self) -> ClusterId {
        self.shared.bootstrap.cluster
    }

    /// The id of this node's store.
    #[must_use]
    pub fn store(&self) -> StoreId {
        self.shared.store
    }

    /// The cluster's bootstrap record.
    #[must_use]
    pub fn bootstrap_record(&self) -> &BootstrapRecord {
        &self.shared.bootstrap
    }

    /// Transfers the leadership of `group` from this node, which must hold it, to `to`; completes
    /// once `to` leads.
    ///
    /// # Errors
    /// [`Refused::NotLeader`] if this node does not lead the group, [`Refused::BadTransferee`] if
    /// `to` is not a voter of it. After [`Unknown::TransferTimeout`](synod_backend::Unknown) `to`
    /// may still become the leader: it did not catch up or answer in time.
    pub async fn transfer(&self, group: GroupId, to: StoreId) -> Result<(), Failure> {
        let permit = self.admit(group)?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Control(sender, permit))?;
        let deadline = self.deadline();
        self.shared.inbox.control(group, Input::Transfer { request, to, deadline });
        proposal_result(receiver).await
    }

    /// The groups that this node hosts.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.shared.status.groups()
    }

    /// Asks a question that only the confirmed leader of `group` may answer. It is submitted when
    /// this returns.
    pub(crate) fn ask(
        &self,
        group: GroupId,
        question: Bytes,
    ) -> impl Future<Output = Result<Bytes, Failure>> + Send + 'static + use<> {
        let begun = self.begin_ask(group, question);
        async move { read_only_result(begun?).await }
    }

    fn begin_ask(
        &self,
        group: GroupId,
        question: Bytes,
    ) -> Result<oneshot::Receiver<Result<Bytes, Failure>>, Failure> {
        let permit = self.admit(group)?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Ask(sender, permit))?;
        self.shared.inbox.ask(group, request, question, self.deadline());
        Ok(receiver)
    }

    pub(crate) fn add_request(&self, waiter: Waiter) -> Result<RequestId, Failure> {
        self.shared.requests.add(waiter).ok_or(Failure::Refused(Refused::Stopped))
    }

    /// A group that this node hosts, and that requests may use.
    pub(crate) fn hosted(&self, group: GroupId) -> Result<Arc<SharedGroup>, Failure> {
        let hosted = self.shared.status.group(group).filter(|group| group.serves());
        hosted.ok_or(Failure::Refused(Refused::UnknownGroup))
    }

    /// The leader of a hosted group, as far as this node knows.
    pub(crate) fn leader_of(&self, group: GroupId) -> Option<StoreId> {
        self.shared.status.group(group)?.leader()
    }

    /// A permit for one more request to a hosted group.
    pub(crate) fn admit(&self, group: GroupId) -> Result<OwnedSemaphorePermit, Failure> {
        self.hosted(group)?;
        self.permit()
    }

    /// A permit for one more request.
    pub(crate) fn permit(&self) -> Result<OwnedSemaphorePermit, Failure> {
        let in_flight = Arc::clone(&self.shared.in_flight);
        in_flight.try_acquire_owned().map_err(|_| Failure::Refused(Refused::TooManyRequests))
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.shared.clock.now().after(self.shared.request_timeout)
    }

    /// The state of this node's member of `group`.
    ///
    /// # Panics
    /// If the node does not host the group.
    #[must_use]
    pub fn group_status(&self, group: GroupId) -> GroupStatus {
        self.status_of(group, |status| status.group.clone())
    }

    /// The last entry that the log of this node's member of `group` no longer holds.
    ///
    /// # Panics
    /// If the node does not host the group.
    #[must_use]
    pub fn log_start(&self, group: GroupId) -> LogIndex {
        self.status_of(group, |status| status.first_index.previous())
    }

    fn status_of<T>(&self, group: GroupId, read: impl FnOnce(&CoreStatus) -> T) -> T {
        let hosted = self.shared.status.group(group);
        hosted.expect("callers name hosted groups only").with_status(read)
    }

    /// The size of the node's data; 0 once the node has stopped.
    #[must_use]
    pub fn size(&self) -> NodeSize {
        let engines = self.shared.engines.upgrade();
        NodeSize { engine_bytes: engines.map_or(0, |engines| engines.bytes()) }
    }

    /// What a group takes on disk and in memory, in bytes. The groups of every cluster count together.
    pub(crate) fn size_of(&self, group: GroupId) -> u64 {
        self.shared.engines.upgrade().map_or(0, |engines| engines.bytes_of(group))
    }

    pub(crate) fn is_over_quota(&self, group: GroupId) -> bool {
        let own = self.shared.status.group(group).and_then(|group| group.quota());
        own.or(self.shared.quota_bytes).is_some_and(|quota| self.size_of(group) > quota)
    }

    /// Why the node stops; `None` while it runs.
    #[must_use]
    pub fn stop_reason(&self) -> Option<StopReason> {
        self.shared.stop_signal.reason()
    }

    /// Waits until the node stops.
    pub async fn stopped(&self) -> StopReason {
        self.shared.stop_signal.stopped().await
    }
}
