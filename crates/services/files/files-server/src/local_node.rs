//! This node as the host of [`synod_files_rules::procedures`]. A trait that serves one task is implemented beside that task.

use crate::Error;
use crate::limits::{
    LEAVING_TIMEOUT, RETRY_DELAY, SLOW_TIMEOUT, STORE_TIMEOUT, WAIT_TIMEOUT, WRITER_AGE_MAX,
    WRITER_IDLE_MAX,
};
use crate::repair::are_others_complete;
use crate::shared::{Shared, blocking};
use crate::store::Decisions;
use crate::stores::{self, Request, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::{ChunkName, IndexEntry};
use synod_consensus::StoreId;
use synod_files_rules::procedures::{
    Cluster, Condition, Freeing, Held, Host, Peers, ReadResponse, Store, StoreWriter, Timing,
};
use synod_files_rules::{Placement, Span, State};
use synod_mvcc::Reader;

/// Acts with the node's own rights.
#[derive(Debug)]
pub(crate) struct LocalNode {
    pub(crate) shared: Arc<Shared>,
}

impl LocalNode {
    pub(crate) fn new(shared: &Arc<Shared>) -> Self {
        Self { shared: Arc::clone(shared) }
    }
}

impl Host for LocalNode {
    type Error = Error;

    const TIMING: Timing = Timing {
        wait_timeout: WAIT_TIMEOUT,
        retry_delay: RETRY_DELAY,
        writer_age_max: WRITER_AGE_MAX,
        writer_idle_max: WRITER_IDLE_MAX,
        store_timeout: STORE_TIMEOUT,
        slow_timeout: SLOW_TIMEOUT,
        leaving_timeout: LEAVING_TIMEOUT,
    };

    fn elapsed(&self) -> Duration {
        self.shared.started.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::time::timeout(limit, work).await.ok()
    }
}

impl Cluster for LocalNode {
    fn own(&self) -> StoreId {
        self.shared.cluster.own
    }

    fn meta_state(&self) -> Result<Reader, Error> {
        self.shared.cluster.meta_state()
    }

    fn placement(&self) -> Result<Arc<Placement>, Error> {
        self.shared.cluster.placement()
    }

    async fn confirmed_placement(&self) -> Result<Arc<Placement>, Error> {
        self.shared.cluster.confirmed_placement().await
    }

    fn state(&self) -> Result<State, Error> {
        self.shared.cluster.state()
    }

    async fn confirmed_state(&self) -> Result<State, Error> {
        self.shared.cluster.confirmed_state().await
    }

    async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, synod_files_rules::Error> + Send + 'static,
    ) -> Result<T, Error> {
        blocking(work).await
    }
}

impl Peers for LocalNode {
    async fn read(&self, member: StoreId, name: ChunkName, first: u32, count: u32) -> ReadResponse {
        match stores::ask(&self.shared, member, Request::Read { name, first, count }).await {
            Some(Response::Blocks(blocks)) => ReadResponse::Blocks(blocks),
            Some(Response::NoCopy) => ReadResponse::NoCopy,
            _ => ReadResponse::Failed,
        }
    }

    fn report_damage(&self, member: StoreId, name: ChunkName) {
        let shared = Arc::clone(&self.shared);
        self.shared.spawn(async move {
            let report = stores::ask(&shared, member, Request::Suspect(name));
            let _ = tokio::time::timeout(SLOW_TIMEOUT, report).await;
        });
    }

    fn known_condition(&self, member: StoreId) -> Condition {
        self.shared.stores.condition(member)
    }

    async fn conditions(&self, placement: &Placement) -> BTreeMap<StoreId, Condition> {
        stores::conditions(&self.shared, placement).await
    }

    fn note_slow(&self, member: StoreId) {
        self.shared.stores.note_slow(member);
    }
}

impl Store for LocalNode {
    async fn list(&self, spans: Vec<Span>) -> Result<Vec<(Span, Vec<IndexEntry>)>, Error> {
        self.shared.store.list(spans).await
    }

    async fn settle(&self) -> Result<(), Error> {
        self.shared.store.settle().await
    }

    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn StoreWriter) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.shared.store.settle_working_disks().await;
        let shared = Arc::clone(&self.shared);
        let work =
            move |decisions: &mut Decisions| job(&mut RunningJob { shared: &shared, decisions });
        self.shared.store.decide(work).await
    }

    async fn cut_off(&self, names: Vec<ChunkName>) -> Result<BTreeSet<ChunkName>, Error> {
        self.shared.store.cut_off(names).await
    }

    async fn may_hide_last_copies(&self) -> bool {
        self.shared.store.has_absent_disk() && !are_others_complete(&self.shared).await
    }

    async fn ask_to_confirm(&self, holder: StoreId, held: Vec<Held>) -> Option<Vec<bool>> {
        match stores::ask(&self.shared, holder, Request::Confirm(held)).await? {
            Response::Confirmed(confirmed) => Some(confirmed),
            _ => None,
        }
    }
}

/// What a job has while it holds the store's order.
struct RunningJob<'a> {
    shared: &'a Shared,
    decisions: &'a mut Decisions,
}

impl StoreWriter for RunningJob<'_> {
    fn placement(&self) -> Option<Arc<Placement>> {
        self.shared.cluster.placement().ok()
    }

    fn has_copy(&self, name: ChunkName) -> bool {
        self.decisions.has_copy(name)
    }

    fn is_suspect(&self, name: ChunkName) -> bool {
        self.shared.backlog.is_suspect(name)
    }

    fn free(&mut self, chunks: &[IndexEntry], _: Freeing<'_>) {
        let names: Vec<ChunkName> = chunks.iter().map(|chunk| chunk.name).collect();
        self.decisions.free(&names);
        self.shared.backlog.count_freed(names.len() as u64);
    }
}
