//! A simulated node as the host of [`synod_files_rules::procedures`]: its clock, replicas and store.

use super::log::Group;
use super::node::{Error, Node};
use super::scenario::FilesFault;
use super::store::{StoreRequest, StoreResponse};
use super::world::World;
use crate::time::MILLISECOND;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::{ChunkName, IndexEntry};
use synod_consensus::StoreId;
use synod_files_rules::procedures::{
    Admission, Cluster, Condition, Freeing, Held, Host, NotedStore, Peers, ReadResponse, Store,
    StoreWriter, Timing,
};
use synod_files_rules::{Placement, Span, State};
use synod_mvcc::{Applied, Command, Reader, Revision};

/// How long a store counts as slow after it was late, in microseconds.
const SLOW_PENALTY: u64 = 500 * MILLISECOND;

/// Odds that a store reports a full disk.
const FULL_ODDS: u64 = 200;

/// Hosts one call of a procedure. It injects a fault by breaking the promise of a trait.
pub(super) struct SimHost {
    pub(super) node: Rc<Node>,
    fault: Option<FilesFault>,
    /// The state that [`FilesFault::StateBeforeIndex`] has taken too early.
    early_state: RefCell<Option<State>>,
    /// The placement that was confirmed last, by which a hand-over asks.
    asked: RefCell<Option<Arc<Placement>>>,
    /// How many holders have confirmed each chunk.
    confirmations: RefCell<BTreeMap<ChunkName, usize>>,
    /// The last block with a valid checksum that a store has sent.
    pub(super) last_block: RefCell<Option<Bytes>>,
}

impl SimHost {
    /// The host has the fault of the run only if that is among `faults`.
    pub(super) fn new(node: &Rc<Node>, faults: &[FilesFault]) -> Self {
        Self {
            node: Rc::clone(node),
            fault: node.world.scenario.fault.filter(|fault| faults.contains(fault)),
            early_state: RefCell::default(),
            asked: RefCell::default(),
            confirmations: RefCell::default(),
            last_block: RefCell::default(),
        }
    }

    pub(super) fn world(&self) -> &World {
        &self.node.world
    }

    pub(super) fn injects(&self, fault: FilesFault) -> bool {
        self.fault == Some(fault)
    }

    /// The placement by which all holders have confirmed a chunk, if the next job may free one for that reason.
    fn pending_hand_over(&self) -> Option<Arc<Placement>> {
        let asked = self.asked.take()?;
        let is_confirmed = self.confirmations.take().values().any(|count| *count >= asked.copies());
        is_confirmed.then_some(asked)
    }

    /// Lets a job wait for the store's writer until rows have moved, and other jobs have confirmed copies by the new ones.
    async fn stall_beyond(&self, asked: &Placement) {
        let world = self.world();
        while self.node.placement().version() == asked.version()
            && world.settings.moves_rows
            && !world.is_calm()
        {
            world.sleep_ms(50, 100).await;
        }
        world.sleep_ms(300, 1500).await;
    }

    /// No disk fills up here, but now and then a store reports that. A collection passes holds only then.
    fn seems_full(&self) -> bool {
        self.injects(FilesFault::CollectDespiteHold) || self.world().fails(FULL_ODDS)
    }

    /// Whether enough other members have a chunk, within its row or not.
    fn has_copies_anywhere(&self, name: ChunkName) -> bool {
        let mut others = self.world().nodes();
        others.retain(|other| other.id != self.node.id && other.read(&name).is_some());
        others.len() >= self.node.placement().copies()
    }
}

impl Host for SimHost {
    type Error = Error;

    const TIMING: Timing = Timing {
        wait_timeout: Duration::from_secs(1),
        retry_delay: Duration::from_millis(25),
        writer_age_max: Duration::from_secs(1),
        writer_idle_max: Duration::from_millis(500),
        store_timeout: Duration::from_millis(400),
        slow_timeout: Duration::from_millis(100),
        leaving_timeout: Duration::from_secs(1),
    };

    fn elapsed(&self) -> Duration {
        Duration::from_micros(self.world().now().0)
    }

    async fn sleep(&self, duration: Duration) {
        self.world().executor.sleep(duration.as_micros() as u64).await;
    }

    async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        let deadline = self.world().now().plus(limit.as_micros() as u64);
        self.world().executor.until(deadline, work).await
    }
}

impl Cluster for SimHost {
    fn own(&self) -> StoreId {
        self.node.id
    }

    fn meta_state(&self) -> Result<Reader, Error> {
        Ok(self.node.local(Group::Meta))
    }

    fn placement(&self) -> Result<Arc<Placement>, Error> {
        Ok(self.node.placement())
    }

    async fn confirmed_placement(&self) -> Result<Arc<Placement>, Error> {
        let placement = self.node.confirmed_placement().await?;
        self.asked.replace(Some(Arc::clone(&placement)));
        Ok(placement)
    }

    fn state(&self) -> Result<State, Error> {
        Ok(self.node.state())
    }

    async fn confirmed_state(&self) -> Result<State, Error> {
        if self.injects(FilesFault::GarbageByUnconfirmedState) {
            return Ok(self.node.state());
        }
        if let Some(early_state) = self.early_state.take() {
            return Ok(early_state);
        }
        self.node.confirmed_state().await
    }

    async fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, synod_files_rules::Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.world().delay().await;
        Ok(work()?)
    }
}

impl Peers for SimHost {
    async fn read(&self, member: StoreId, name: ChunkName, first: u32, count: u32) -> ReadResponse {
        assert!(first == 0 && count > 0, "a chunk of a run has one block");
        match self.node.ask(member, StoreRequest::Read(name)).await {
            StoreResponse::Blocks(blocks) => {
                if blocks.is_intact() {
                    self.last_block.replace(Some(blocks.data.clone()));
                }
                ReadResponse::Blocks(blocks)
            }
            StoreResponse::NoCopy => ReadResponse::NoCopy,
            _ => ReadResponse::Failed,
        }
    }

    fn report_damage(&self, member: StoreId, name: ChunkName) {
        self.node.tell(member, StoreRequest::Suspect(name));
    }

    fn known_condition(&self, member: StoreId) -> Condition {
        let slow_until = self.node.slow_until.borrow().get(&member).copied();
        let is_slow = slow_until.is_some_and(|until| self.world().now() < until);
        if is_slow { Condition::Slow } else { Condition::Accepts }
    }

    async fn conditions(&self, placement: &Placement) -> BTreeMap<StoreId, Condition> {
        let is_uninformed = self.world().one_in(3);
        let condition_of = |member: StoreId| match self.world().node(member) {
            _ if self.seems_full() => Condition::Full,
            _ if is_uninformed => self.known_condition(member),
            Some(node) => node.condition(),
            None => Condition::Unreachable,
        };
        placement.members().iter().map(|member| (*member, condition_of(*member))).collect()
    }

    fn note_slow(&self, member: StoreId) {
        self.node.slow_until.borrow_mut().insert(member, self.world().now().plus(SLOW_PENALTY));
    }
}

impl Store for SimHost {
    async fn list(&self, spans: Vec<Span>) -> Result<Vec<(Span, Vec<IndexEntry>)>, Error> {
        if self.injects(FilesFault::StateBeforeIndex) {
            let early_state = self.node.confirmed_state().await?;
            self.early_state.replace(Some(early_state));
        }
        self.world().delay().await;
        Ok(spans.into_iter().map(|span| (span, self.node.list_span(span))).collect())
    }

    async fn settle(&self) -> Result<(), Error> {
        self.node.sync();
        Ok(())
    }

    async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut dyn StoreWriter) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let asked = self.pending_hand_over();
        if let Some(asked) = &asked
            && self.world().fails(2)
        {
            self.stall_beyond(asked).await;
        }
        self.node.sync();
        let placement = match asked {
            Some(asked) if self.injects(FilesFault::ConfirmFreedCopy) => asked,
            _ => self.node.placement(),
        };
        Ok(job(&mut SimWriter { node: &self.node, placement }))
    }

    async fn cut_off(&self, mut names: Vec<ChunkName>) -> Result<BTreeSet<ChunkName>, Error> {
        let reader = self.node.store.borrow().reader();
        names.retain(|name| reader.is_cut_off(name) != Ok(false));
        Ok(names.into_iter().collect())
    }

    async fn may_hide_last_copies(&self) -> bool {
        false
    }

    async fn ask_to_confirm(&self, holder: StoreId, held: Vec<Held>) -> Option<Vec<bool>> {
        if self.injects(FilesFault::LeaveUnconfirmed) {
            return Some(vec![true; held.len()]);
        }
        let response = self.node.ask(holder, StoreRequest::Confirm(held.clone())).await;
        let StoreResponse::Confirmed(mut confirmed) = response else { return None };
        for (chunk, is_confirmed) in held.iter().zip(&mut confirmed) {
            if self.injects(FilesFault::CountCopyOutsideRow) {
                *is_confirmed |= self.has_copies_anywhere(chunk.name);
            }
            if *is_confirmed {
                *self.confirmations.borrow_mut().entry(chunk.name).or_default() += 1;
            }
        }
        Some(confirmed)
    }
}

/// The writer of a store during one job. It checks every chunk that it frees.
struct SimWriter<'a> {
    node: &'a Node,
    placement: Arc<Placement>,
}

impl StoreWriter for SimWriter<'_> {
    fn placement(&self) -> Option<Arc<Placement>> {
        Some(Arc::clone(&self.placement))
    }

    fn has_copy(&self, name: ChunkName) -> bool {
        matches!(self.node.store.borrow().reader().find(&name), Ok(Some(_)))
    }

    fn is_suspect(&self, name: ChunkName) -> bool {
        self.node.suspects.borrow().contains(&name)
    }

    fn free(&mut self, chunks: &[IndexEntry], reason: Freeing<'_>) {
        let world = &self.node.world;
        let names: Vec<ChunkName> = chunks.iter().map(|chunk| chunk.name).collect();
        match reason {
            Freeing::Garbage => {
                world.check_garbage(&names);
                self.node.free(&names);
                world.count(|counters| counters.garbage += names.len() as u64);
            }
            Freeing::HandedOver(asked) => {
                self.node.free(&names);
                for chunk in chunks {
                    world.check_handed_over(self.node.id, *chunk, asked);
                }
                world.count(|counters| counters.handed_over += names.len() as u64);
            }
        }
    }
}

impl NotedStore for SimHost {
    fn exists(&self) -> bool {
        !self.node.list().is_empty()
    }

    fn walked_rows(&self) -> Revision {
        self.node.walked.get()
    }

    fn set_admission(&self, admission: Admission) {
        self.node.admission.set(admission);
    }

    async fn propose_to_meta(&self, command: &Command) -> Result<Applied, Error> {
        self.node.propose(Group::Meta, command.clone(), None).await
    }

    async fn confirm_meta(&self) -> Result<(), Error> {
        self.node.confirm(Group::Meta).await
    }

    fn report_staying(&self) {}
}
