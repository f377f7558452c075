//! One life of a store's process, as the procedures of tables see it. The simulator polls them every millisecond.

use super::history::History;
use super::{CATALOG, GROUPS};
use crate::network::StoreIndex;
use crate::random::Random;
use crate::time::Micros;
use bytes::Bytes;
use futures::channel::oneshot::{self, Sender};
use futures::future::{BoxFuture, Either, FutureExt, poll_fn, select};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use synod_catalog::ServiceGroups;
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_mvcc::{Part, Reader, Revision, RightsCheck, TransactionId};
use synod_table_rules::{
    Cluster, Error, Request, Result, Routed, Session, TableFault, Written, commit_batch, serve,
};
use synod_transaction::{IntentResolution, Outcome, Snapshot, Snapshots, Spec, Wanted};

/// What a procedure asks of its store.
pub(super) enum Call {
    Commit(Spec, Sender<Outcome>),
    Read(BTreeMap<GroupId, Wanted>, Sender<Snapshots>),
    Resolve(GroupId, TransactionId, Sender<IntentResolution>),
    Compact(GroupId, Revision),
}

/// The incarnation and the replicas of each store that runs.
type Stores = Vec<Option<(u64, BTreeMap<GroupId, Reader>)>>;

type Batch = (Vec<Arc<Routed>>, Vec<Sender<Outcomes>>);

pub(super) struct World {
    pub(super) now: Micros,
    pub(super) random: Random,
    pub(super) calls: Vec<(StoreIndex, Call)>,
    pub(super) history: History,
    pub(super) is_ending: bool,
    stores: Stores,
    /// The transactions for the next batch of each set of groups.
    queued: BTreeMap<Vec<GroupId>, Batch>,
}

type Outcomes = Result<Vec<Written>>;

impl World {
    pub(super) fn show(&mut self, now: Micros, stores: Stores) {
        (self.now, self.stores) = (now, stores);
    }
}

pub(super) struct Shared(Mutex<World>, Option<TableFault>);

impl Shared {
    pub(super) fn new(random: Random, fault: Option<TableFault>) -> Self {
        let (calls, history, stores, queued) = Default::default();
        Self(
            Mutex::new(World {
                now: Micros(0),
                random,
                calls,
                history,
                is_ending: false,
                stores,
                queued,
            }),
            fault,
        )
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock()
    }

    pub(super) fn below(&self, bound: u64) -> u64 {
        self.lock().random.below(bound)
    }

    async fn until<T>(&self, found: impl Fn(&mut World) -> Option<T>) -> T {
        poll_fn(|_| found(&mut self.lock()).map_or(Poll::Pending, Poll::Ready)).await
    }

    async fn sleep(&self, micros: u64) {
        let end = self.lock().now.plus(micros);
        self.until(|it| (it.now >= end).then_some(())).await;
    }

    pub(super) async fn pause(&self, milliseconds_max: u64) {
        self.sleep(1 + self.below(milliseconds_max * 1000)).await;
    }

    pub(super) async fn any_node(&self) -> Node<'_> {
        self.until(|it| {
            let place = it.random.below(it.stores.len() as u64) as usize;
            Some(Node { shared: self, place, incarnation: it.stores[place].as_ref()?.0 })
        })
        .await
    }
}

pub(super) struct Node<'a> {
    shared: &'a Shared,
    pub(super) place: StoreIndex,
    incarnation: u64,
}

impl Node<'_> {
    /// Runs a procedure, which ends with this process. The procedure is not polled afterwards.
    pub(super) async fn run<T>(&self, procedure: impl Future<Output = Result<T>>) -> Result<T> {
        let end = self.shared.until(|it| {
            it.stores[self.place].as_ref().is_none_or(|it| it.0 != self.incarnation).then_some(())
        });
        let Either::Right((result, _)) = select(pin!(end), pin!(procedure)).await else {
            return Err(Error::Unknown);
        };
        if let Err(Error::Fatal(text)) = &result {
            self.shared.lock().history.fail(text.clone());
        }
        result
    }

    /// Gives up on a task that is paused for long, which may go on later.
    async fn call<T>(&self, call: impl FnOnce(Sender<T>) -> Call) -> Option<T> {
        let (sender, receiver) = oneshot::channel();
        self.shared.lock().calls.push((self.place, call(sender)));
        let Either::Left((outcome, _)) = select(receiver, self.sleep(Duration::from_secs(2))).await
        else {
            return None;
        };
        outcome.ok()
    }
}

impl Cluster for Node<'_> {
    fn id(&self) -> u64 {
        1
    }

    fn groups(&self) -> Result<Arc<ServiceGroups>> {
        Ok(Arc::new(ServiceGroups { service: Some(CATALOG), data: GROUPS.into() }))
    }

    fn elapsed(&self) -> Duration {
        Duration::from_micros(self.shared.lock().now.0)
    }

    fn now_ms(&self) -> u64 {
        self.shared.lock().now.0 / 1000
    }

    fn stamp_ms(&self) -> BoxFuture<'_, u64> {
        Box::pin(async { self.now_ms() })
    }

    fn confirmed_time(&self) -> Option<ConfirmedTime> {
        Some(ConfirmedTime::at(self.now_ms()))
    }

    fn token_time(&self) -> Option<ConfirmedTime> {
        self.confirmed_time()
    }

    fn draw(&self) -> u64 {
        self.shared.lock().random.next()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        self.shared.sleep(duration.as_micros() as u64).boxed()
    }

    fn offload(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'_, ()> {
        self.shared.pause(3).map(|()| work()).boxed()
    }

    fn state(&self, group: GroupId) -> Result<Reader> {
        self.shared.lock().stores[self.place]
            .as_ref()
            .and_then(|it| it.1.get(&group).cloned())
            .ok_or(Error::Unavailable)
    }

    fn confirm(&self, group: GroupId) -> BoxFuture<'_, Result<()>> {
        let wanted = (group != GroupId::META)
            .then_some((group, Wanted { keys: Vec::new(), check: RightsCheck::BY_NODE }));
        self.read(wanted.into_iter().collect()).map(|it| it.map(drop)).boxed()
    }

    fn resolve(&self, group: GroupId, owner: TransactionId) -> BoxFuture<'_, Result<()>> {
        self.call(move |it| Call::Resolve(group, owner, it))
            .map(|it| {
                (it == Some(IntentResolution::Resolved)).then_some(()).ok_or(Error::Unavailable)
            })
            .boxed()
    }

    fn propose(&self, group: GroupId, part: Part, _: RightsCheck) -> BoxFuture<'_, Result<()>> {
        self.commit(Spec::of([(group, part)]))
    }

    fn commit(&self, spec: Spec) -> BoxFuture<'_, Result<()>> {
        self.call(|it| Call::Commit(spec, it))
            .map(|it| Error::unless_committed(it.unwrap_or(Outcome::Unknown)))
            .boxed()
    }

    fn read(
        &self,
        wanted: BTreeMap<GroupId, Wanted>,
    ) -> BoxFuture<'_, Result<BTreeMap<GroupId, Snapshot>>> {
        self.call(|it| Call::Read(wanted, it))
            .map(|it| it.and_then(Result::ok).ok_or(Error::Unavailable))
            .boxed()
    }

    /// Any store serves it, however old its replica is.
    fn ask(&self, group: GroupId, _: u64, request: Request) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            let host = &self.shared.any_node().await;
            host.run(async move {
                if request.needs_confirmation() {
                    host.confirm(group).await?;
                }
                serve(Session::of_node(host), group, request).await
            })
            .await
        })
    }

    fn enqueue(&self, routed: Arc<Routed>, _: bool) -> BoxFuture<'_, Outcomes> {
        let (sender, receiver) = oneshot::channel();
        let groups = routed.groups().to_vec();
        self.shared.lock().queued.entry(groups.clone()).or_default().extend([(routed, sender)]);
        Box::pin(async move {
            self.shared.pause(10).await;
            let queued = self.shared.lock().queued.remove(&groups);
            if let Some((batch, senders)) = queued {
                let (results, turns) = commit_batch(self, &batch).await;
                results.into_iter().zip(senders).for_each(|(result, it)| _ = it.send(result));
                turns.end(self).await;
            }
            receiver.await.unwrap_or(Err(Error::Unknown))
        })
    }

    /// Every turn has expired at once, so only the preconditions keep batches apart.
    fn take_turn(&self, _: GroupId, _: u64, _: Vec<Bytes>) -> BoxFuture<'_, Result<()>> {
        self.shared.pause(3).map(Ok).boxed()
    }

    fn end_turn(&self, _: GroupId, _: u64) -> BoxFuture<'_, ()> {
        std::future::ready(()).boxed()
    }

    fn injected_fault(&self) -> Option<TableFault> {
        self.shared.1
    }
}
