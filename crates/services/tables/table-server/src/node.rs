//! Connects the rules of tables to this node's replicas and clocks.

use crate::TableStreams;
use crate::holds::Holds;
use crate::limits::READERS_MAX;
use crate::metrics::Counters;
use crate::read_memory::ReadMemory;
use crate::workers::Queues;
use bytes::Bytes;
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use synod_access::{
    Access, AccessControl, Calls, Context, Environment, Failure, GroupFinder, HistoryReader, Live,
    Peers, Refused,
};
use synod_catalog::ServiceGroups;
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_mvcc::{Commit, Part, Reader, RightsCheck, TransactionCommand, TransactionId};
use synod_service::Leader;
use synod_service::quota::{Measured, RecentSizes};
use synod_table_rules::limits::TOKEN_LIFETIME_MS;
use synod_table_rules::{
    Cluster, Error, RecordCache, Request, Result, Routed, Session, Survey, TABLES, Table, Written,
};
use synod_transaction::{Snapshot, Spec, Wanted};
use tokio::sync::Semaphore;
use tokio::time::Instant;

/// This node, as the [`Cluster`] through which the rules of tables do their I/O.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) shared: Arc<Shared>,
    /// Set in the background work of a leader: it fences the proposals to the group that it leads.
    leader: Option<Arc<Leader>>,
    /// Set in a client's read.
    memory: Option<Arc<ReadMemory>>,
}

/// What all requests and tasks of a node's tables share.
pub(crate) struct Shared {
    /// The node's own access to group 0.
    pub(crate) meta: Access,
    pub(crate) finder: GroupFinder,
    /// The size in each group from which on a table is spread over more.
    pub(crate) group_bytes: Live<u64>,
    pub(crate) queues: Queues,
    pub(crate) holds: Arc<Holds>,
    pub(crate) counters: Counters,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) calls: Calls,
    /// Weak, because the server of streams holds the tables.
    pub(crate) streams: OnceLock<Weak<dyn TableStreams>>,
    /// Those of the tables with a quota that this node has lately written to, by id.
    sizes: RecentSizes<u64>,
    records: RecordCache,
    /// One permit for each thread that reads ranges.
    readers: Semaphore,
    started: Instant,
}

/// The error of a failed write. It keeps "certainly not done" and "unknown" apart.
pub(crate) fn error_of(failure: Failure) -> Error {
    match failure {
        Failure::Refused(Refused::Denied(why)) => Error::Denied(why.to_string()),
        Failure::Refused(Refused::DiskFull) => Error::DiskFull,
        Failure::Refused(Refused::TooLarge) => Error::too_large(),
        Failure::Refused(Refused::TooManyRequests) => Error::Overloaded,
        Failure::Refused(_) => Error::Unavailable,
        Failure::Unknown(_) | Failure::Fatal(_) => Error::Unknown,
    }
}

/// The error of a failed call that writes nothing of a client, so that a retry is safe whatever the cause.
pub(crate) fn unavailable<E>(_: E) -> Error {
    Error::Unavailable
}

impl Node {
    pub(crate) fn new(
        access_control: &AccessControl,
        peers: Arc<dyn Peers>,
        group_bytes: Live<u64>,
    ) -> Self {
        let meta = access_control.as_node(Context::new(GroupId::META));
        let holds = Arc::new(Holds::default());
        let history_reader: Arc<dyn HistoryReader> = holds.clone();
        meta.environment().history_reader.install(Arc::downgrade(&history_reader));
        let shared = Shared {
            meta,
            finder: GroupFinder::new(access_control, &TABLES),
            group_bytes,
            queues: Queues::default(),
            holds,
            counters: Counters::default(),
            peers,
            calls: Calls::new(synod_access::Service::TABLES),
            streams: OnceLock::new(),
            sizes: RecentSizes::default(),
            records: RecordCache::default(),
            readers: Semaphore::new(READERS_MAX),
            started: Instant::now(),
        };
        Self { shared: Arc::new(shared), leader: None, memory: None }
    }

    /// This node for the background work of `leader`. Its group refuses the proposals once the term is over.
    pub(crate) fn fenced_by(&self, leader: Leader) -> Self {
        Self { leader: Some(Arc::new(leader)), ..self.clone() }
    }

    pub(crate) fn with_memory(&self, memory: Arc<ReadMemory>) -> Self {
        Self { memory: Some(memory), ..self.clone() }
    }

    /// Waits for the memory of a read that is about to get a response.
    pub(crate) async fn regain_memory(&self) -> Result<()> {
        match &self.memory {
            Some(memory) => memory.regain().await,
            None => Ok(()),
        }
    }

    pub(crate) fn environment(&self) -> &Environment {
        self.shared.meta.environment()
    }

    /// The node's own access to a group. In the work of that group's leader, it is fenced by the term.
    pub(crate) fn access_to(&self, group: GroupId) -> Access {
        match &self.leader {
            Some(leader) if leader.group() == group => leader.access().clone(),
            _ => self.shared.meta.in_group(group),
        }
    }

    /// The size that counts towards the quota of a table.
    async fn measure(self, table: Table) -> Measured {
        let survey = Survey::take(Session::of_node(&self), Some(&table)).await.unwrap_or_default();
        let mut size = Measured {
            bytes: survey.size(&table).bytes,
            is_complete: survey.has_all_shards(&table),
        };
        if let Some(streams) = self.stream_sizes(&[&table]).await.get(&table.id) {
            size.bytes += streams.bytes;
            size.is_complete &= streams.is_complete;
        }
        size
    }

    /// Creates the catalog and the table groups that the cluster lacks for its members, or to have `at_least` so many.
    pub(crate) async fn create_groups(&self, at_least: usize) -> Result<()> {
        self.shared.meta.create_data_groups(&TABLES, at_least).await.map_err(unavailable)
    }
}

impl Cluster for Node {
    fn id(&self) -> u64 {
        self.shared.meta.identity().cluster_id
    }

    fn groups(&self) -> Result<Arc<ServiceGroups>> {
        self.shared.finder.known().map_err(unavailable)
    }

    fn recent_bytes<'a>(&'a self, table: &'a Table) -> BoxFuture<'a, u64> {
        Box::pin(self.shared.sizes.bytes(table.id, || self.clone().measure(table.clone())))
    }

    fn record_cache(&self) -> Option<&RecordCache> {
        Some(&self.shared.records)
    }

    fn elapsed(&self) -> Duration {
        self.shared.started.elapsed()
    }

    fn now_ms(&self) -> u64 {
        self.environment().clock.now_ms()
    }

    fn stamp_ms(&self) -> BoxFuture<'_, u64> {
        Box::pin(self.environment().clock.stamp_ms())
    }

    fn confirmed_time(&self) -> Option<ConfirmedTime> {
        self.environment().clock.confirmed()
    }

    fn token_time(&self) -> Option<ConfirmedTime> {
        let time = self.confirmed_time()?;
        let steady_for = self.environment().clock.steady_for();
        (steady_for >= Duration::from_millis(TOKEN_LIFETIME_MS)).then_some(time)
    }

    fn draw(&self) -> u64 {
        let random = synod_access::draw()
            .expect("a system that gave randomness at the node's start goes on giving it");
        u64::from_le_bytes(random)
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(memory) = &self.memory {
                memory.release().await;
            }
            tokio::time::sleep(duration).await;
        })
    }

    fn offload(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _permit = self.shared.readers.acquire().await;
            // After a panic, the caller finds no result.
            _ = tokio::task::spawn_blocking(work).await;
        })
    }

    fn state(&self, group: GroupId) -> Result<Reader> {
        self.access_to(group).reader_now().map_err(unavailable)
    }

    fn confirm(&self, group: GroupId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move { self.access_to(group).linearize().await.map_err(unavailable) })
    }

    fn resolve(&self, group: GroupId, owner: TransactionId) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            // The outcome of a transaction does not depend on who asks, so this needs no fence.
            let access = self.shared.meta.in_group(group);
            access.resolve_intent(owner).await.map_err(unavailable)
        })
    }

    fn propose(&self, group: GroupId, part: Part, check: RightsCheck) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let command = TransactionCommand::Commit(Commit { part, ..Commit::default() }).into();
            let access = self.access_to(group);
            let applied = access.propose_authorized(&command, check).await.map_err(error_of)?;
            applied.result?;
            Ok(())
        })
    }

    /// No term fences a commit over several groups. Background work commits only changes of a table's definition. Each has the
    /// revision of the table's entry in the catalog as a precondition, so that of a former leader fails if the table has changed.
    fn commit(&self, spec: Spec) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let transactions = self.shared.meta.authorized_transactions().map_err(error_of)?;
            let outcome = transactions.commit(spec).await.map_err(error_of)?;
            Error::unless_committed(outcome)
        })
    }

    fn read(
        &self,
        wanted: BTreeMap<GroupId, Wanted>,
    ) -> BoxFuture<'_, Result<BTreeMap<GroupId, Snapshot>>> {
        Box::pin(async move {
            if self.memory.is_some() {
                // The read would wait for a group without a leader, and keep its memory meanwhile.
                for group in wanted.keys() {
                    self.route(*group).await?;
                }
                self.regain_memory().await?;
            }
            let transactions = self.shared.meta.authorized_transactions().map_err(unavailable)?;
            let snapshots = transactions.read(wanted).await.map_err(unavailable)?;
            snapshots.map_err(|(_group, reason)| reason.into())
        })
    }

    fn ask(&self, group: GroupId, rights: u64, request: Request) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(self.ask_host(group, rights, request))
    }

    fn enqueue(&self, routed: Arc<Routed>, is_alone: bool) -> BoxFuture<'_, Result<Vec<Written>>> {
        // A worker that it starts would commit the writes of other clients, too.
        assert!(self.leader.is_none(), "background work does not use the queue of clients' writes");
        let result = self.queue_write(routed, is_alone);
        // The sender is dropped if the batch has panicked, perhaps after its proposal.
        Box::pin(async move { result.await.unwrap_or(Err(Error::Unknown)) })
    }

    fn take_turn(&self, group: GroupId, id: u64, items: Vec<Bytes>) -> BoxFuture<'_, Result<()>> {
        let granted = self.queue_turn(group, id, items);
        Box::pin(async move { granted.await.unwrap_or(Err(Error::Unavailable)) })
    }

    fn end_turn(&self, group: GroupId, id: u64) -> BoxFuture<'_, ()> {
        Box::pin(self.release_turn(group, id))
    }
}
