//! What the procedures need from their node, and the retries that hold a request through elections and moves.

use crate::limits::{BACKOFF_MAX, BACKOFF_MIN, REQUEST_TIMEOUT};
use crate::{Error, RecordCache, Request, Result, Routed, Table, Written};
use bytes::Bytes;
use futures::channel::oneshot;
use futures::future::{BoxFuture, try_join_all};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use synod_catalog::ServiceGroups;
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_mvcc::{Part, Reader, RightsCheck, TransactionId};
use synod_transaction::{Snapshot, Spec, Wanted};

/// A cluster, through one of its nodes. Every call ends within seconds.
pub trait Cluster: Send + Sync {
    /// The id of the cluster. A restore or a recovery changes it.
    fn id(&self) -> u64;

    /// The catalog and the table groups, as far as this node knows them.
    fn groups(&self) -> Result<Arc<ServiceGroups>>;

    /// The monotonic time.
    fn elapsed(&self) -> Duration;

    /// The cluster time, in milliseconds since 1970.
    fn now_ms(&self) -> u64;

    /// The same for a record that expires. A node that has just started first compares its clock with the others.
    fn stamp_ms(&self) -> BoxFuture<'_, u64>;

    /// The time by which records expire; `None` while the cluster time is in doubt.
    fn confirmed_time(&self) -> Option<ConfirmedTime>;

    /// The same for tokens. They last only minutes, so it is also `None` for that long after any jump, and after the node's start.
    fn token_time(&self) -> Option<ConfirmedTime>;

    /// A random number.
    fn draw(&self) -> u64;

    /// Waits.
    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()>;

    /// Runs work that may wait for the disk.
    fn offload(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()>;

    /// This node's replica of a group.
    fn state(&self, group: GroupId) -> Result<Reader>;

    /// Waits until [`Cluster::state`] has every write that was acknowledged before this call.
    fn confirm(&self, group: GroupId) -> BoxFuture<'_, Result<()>>;

    /// Waits until a prepared transaction has ended in [`Cluster::state`].
    fn resolve(&self, group: GroupId, owner: TransactionId) -> BoxFuture<'_, Result<()>>;

    /// Commits one entry in a group that this node hosts.
    fn propose(&self, group: GroupId, part: Part, check: RightsCheck) -> BoxFuture<'_, Result<()>>;

    /// Commits in any groups.
    fn commit(&self, spec: Spec) -> BoxFuture<'_, Result<()>>;

    /// Reads keys of any groups as of one moment.
    fn read(
        &self,
        wanted: BTreeMap<GroupId, Wanted>,
    ) -> BoxFuture<'_, Result<BTreeMap<GroupId, Snapshot>>>;

    /// Has one host of the group [`serve`](crate::serve) a request, at most once.
    fn ask(&self, group: GroupId, rights: u64, request: Request) -> BoxFuture<'_, Result<Bytes>>;

    /// Passes a transaction to [`commit_batch`](crate::commit_batch), together with others unless it `is_alone`.
    fn enqueue(&self, routed: Arc<Routed>, is_alone: bool) -> BoxFuture<'_, Result<Vec<Written>>>;

    /// Waits behind the queued writes of these items, and holds later ones back until the turn ends or expires.
    fn take_turn(&self, group: GroupId, id: u64, items: Vec<Bytes>) -> BoxFuture<'_, Result<()>>;

    /// Ends a turn, once its items have no intents.
    fn end_turn(&self, group: GroupId, id: u64) -> BoxFuture<'_, ()>;

    /// The size of a table with a quota and of its streams, as it was a moment ago. The simulator sets no quotas.
    fn recent_bytes<'a>(&'a self, _table: &'a Table) -> BoxFuture<'a, u64> {
        Box::pin(async { 0 })
    }

    /// Optional: saves a request from decoding the records of its tables.
    fn record_cache(&self) -> Option<&RecordCache> {
        None
    }

    /// Only the simulator has one.
    fn injected_fault(&self) -> Option<TableFault> {
        None
    }
}

/// Faults that the simulator injects, to show that its checks detect them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TableFault {
    /// The writes of clients do not depend on the ownership record.
    NoOwnershipPrecondition,
    /// A move does not wait for the transactions that were prepared before its freeze.
    NoDrainAfterFreeze,
    /// The entries of a move do not depend on its progress.
    UnfencedCopy,
    /// A move leaves the tokens of transactions behind.
    TokenLeftBehind,
    /// A backfill does not depend on the items that it has read.
    UncheckedBackfill,
    /// A transaction over several groups is cancelled by values that nothing has confirmed.
    UnconfirmedCancellation,
}

/// The tables, for one authorized request or for the node itself.
#[derive(Clone, Copy)]
#[expect(missing_debug_implementations, reason = "it refers to a whole node")]
pub struct Session<'a> {
    /// The node.
    pub cluster: &'a dyn Cluster,
    /// The rights that allow the request. Calls fail with [`Error::OldRights`] if a group requires newer ones.
    pub check: RightsCheck,
}

impl<'a> Session<'a> {
    /// For the node's own work.
    pub fn of_node(cluster: &'a dyn Cluster) -> Self {
        Self { cluster, check: RightsCheck::BY_NODE }
    }

    pub(crate) fn has(self, fault: TableFault) -> bool {
        self.cluster.injected_fault() == Some(fault)
    }

    /// Refuses to show what a state has if the rights have changed since the request was authorized.
    pub(crate) fn check_rights(self, required: u64) -> Result<()> {
        if required > self.check.version { Err(Error::OldRights(required)) } else { Ok(()) }
    }

    /// This node's replica of a group, if the session's rights are new enough for it.
    pub(crate) fn state(self, group: GroupId) -> Result<Reader> {
        let state = self.cluster.state(group)?;
        self.check_rights(state.required_rights())?;
        Ok(state)
    }

    /// Has a host of the group serve a request, and decodes the response.
    pub(crate) async fn ask<T: Field>(self, group: GroupId, request: Request) -> Result<T> {
        let response = self.cluster.ask(group, self.check.version, request).await?;
        Ok(T::decode(response)?)
    }

    pub(crate) async fn offload<T: Send + 'static>(
        self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (sender, receiver) = oneshot::channel();
        self.cluster.offload(Box::new(move || drop(sender.send(work())))).await;
        receiver.await.unwrap_or(Err(Error::Unavailable))
    }

    /// Waits until these prepared transactions have ended in the local state.
    pub(crate) async fn resolve_all(
        self,
        group: GroupId,
        owners: Vec<TransactionId>,
    ) -> Result<()> {
        try_join_all(owners.into_iter().map(|owner| self.cluster.resolve(group, owner))).await?;
        Ok(())
    }

    /// Waits for the transactions that are prepared in the local state.
    pub(crate) async fn drain(self, group: GroupId) -> Result<()> {
        let owners = self
            .state(group)?
            .all_prepared()?
            .iter()
            .map(|prepared| prepared.attempt.transaction)
            .collect();
        self.resolve_all(group, owners).await
    }

    /// Commits all parts or none, by the session's rights. This node coordinates, by `transaction/src/coordinator.rs`.
    pub(crate) async fn commit(self, parts: BTreeMap<GroupId, Part>) -> Result<()> {
        let mut spec = Spec::of(parts);
        for part in spec.parts.values_mut() {
            part.check = self.check;
        }
        self.cluster.commit(spec).await
    }

    /// Retries an attempt that routes by this node's catalog, until it has a lasting result or its time is up.
    pub async fn retry<T, F: Future<Output = Result<T>>>(
        self,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        let deadline = self.cluster.elapsed() + REQUEST_TIMEOUT;
        let mut backoff = BACKOFF_MIN;
        let mut is_refreshed = false;
        loop {
            let error = match attempt().await {
                // The table may just have been created, or replaced by one with other keys, or have got a higher quota.
                Err(Error::NotFound(_) | Error::Invalid(_) | Error::Limit(_)) if !is_refreshed => {
                    Error::Misrouted
                }
                Err(error) if error.is_transient() => error,
                result => return result,
            };
            if self.cluster.elapsed() >= deadline {
                return Err(error);
            }
            if error == Error::Misrouted {
                match self.refresh().await {
                    // The first refresh usually removes the cause, so no backoff follows it.
                    Ok(()) if !is_refreshed => {
                        is_refreshed = true;
                        continue;
                    }
                    Err(error) if !error.is_transient() => return Err(error),
                    Ok(()) | Err(_) => {}
                }
            }
            self.cluster.sleep(self.with_jitter(backoff)).await;
            backoff = BACKOFF_MAX.min(backoff * 3 / 2);
        }
    }

    /// A random delay from half of `backoff` to nearly all of it, so that conflicting requests do not retry together.
    fn with_jitter(self, backoff: Duration) -> Duration {
        let sixteenths = 8 + (self.cluster.draw() % 8) as u32;
        backoff * sixteenths / 16
    }
}
