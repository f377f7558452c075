//! Keeps a store in line with the pieces, as in `repair/examine.rs`, `repair/hand_over.rs` and `collect.rs` of `synod-files-server`.
//! A store here has no backlog: it compares all its chunks, again and again.

use super::log::Group;
use super::node::{Error, Node};
use super::note::Admission;
use super::scenario::FilesFault;
use super::store::{STORE_TIMEOUT, StoreRequest, StoreResponse};
use crate::time::Micros;
use std::collections::BTreeMap;
use std::rc::Rc;
use synod_catalog::HandOver;
use synod_chunk_store::{Chunk, ChunkName, IndexEntry};
use synod_consensus::StoreId;
use synod_files_rules::{Finding, Placement, Span};
use synod_mvcc::Command;

/// How long deleted objects stay readable, in milliseconds.
const KEEP_DELETED_MS: u64 = 200;

pub(super) async fn repair(node: Rc<Node>) {
    loop {
        node.release_old_writer();
        let rows = node.placement().version();
        if node.examine().await.is_ok() {
            node.walked.set(rows);
        }
        node.world.sleep_ms(50, 500).await;
    }
}

/// Deletes the pieces of deleted blobs. Every node does so, as if each still believed that it leads.
pub(super) async fn collect(node: Rc<Node>) {
    loop {
        node.world.sleep_ms(100, 1500).await;
        let due = node.state().collect(node.world.time_ms().saturating_sub(KEEP_DELETED_MS));
        let Some(mut command) = due.expect("the state is readable") else { continue };
        if let Command::Txn(txn) = &mut command
            && node.world.injects(FilesFault::CollectDespiteHold)
        {
            txn.compares.clear();
        }
        // If this fails, the blobs are still due the next time.
        let _ = node.propose(Group::Files, command, None).await;
    }
}

impl Node {
    async fn compare(&self) -> Result<Vec<(IndexEntry, Finding)>, Error> {
        let (held, state) = match self.world.scenario.fault {
            Some(FilesFault::GarbageByUnconfirmedState) => (self.list(), self.state()),
            Some(FilesFault::StateBeforeIndex) => {
                let state = self.confirmed_state().await?;
                self.world.delay().await;
                (self.list(), state)
            }
            _ => (self.list(), self.confirmed_state().await?),
        };
        let comparison = state.compare((self.id, &self.placement()), Span::ALL, &held)?;
        assert_eq!(comparison.rest, None, "a run has few chunks");
        self.world.delay().await;
        Ok(comparison.findings)
    }

    async fn examine(self: &Rc<Self>) -> Result<(), Error> {
        let findings = self.compare().await?;
        let all =
            |wanted| findings.iter().filter(move |(_, it)| *it == wanted).map(|(chunk, _)| *chunk);
        let garbage: Vec<ChunkName> = all(Finding::Garbage).map(|chunk| chunk.name).collect();
        self.world.check_garbage(&garbage);
        self.world.count(|it| it.garbage += garbage.len() as u64);
        self.free(&garbage);
        let verifies = self.world.one_in(8);
        let damaged = all(Finding::InPlace).filter(|chunk| self.finds_damage(chunk.name, verifies));
        let wanted =
            damaged.map(|it| (it, true)).chain(all(Finding::Missing).map(|it| (it, false)));
        self.fetch_all(wanted.collect()).await;
        self.hand_over(all(Finding::Misplaced).collect()).await
    }

    fn finds_damage(&self, name: ChunkName, verifies: bool) -> bool {
        let mut suspects = self.suspects.borrow_mut();
        let is_damaged = (suspects.remove(&name) || verifies)
            && self.read(&name).is_some_and(|it| !it.is_intact());
        suspects.extend(is_damaged.then_some(name));
        is_damaged
    }

    /// Fetches chunks concurrently, each with whether it replaces a damaged copy.
    async fn fetch_all(self: &Rc<Self>, wanted: Vec<(IndexEntry, bool)>) {
        let ended = self.world.executor.mailbox();
        for (chunk, replaces) in wanted.iter().copied() {
            let (node, ended) = (Rc::clone(self), Rc::clone(&ended));
            self.spawn(async move {
                node.fetch(chunk, replaces).await;
                node.world.executor.send(&ended, ());
            });
        }
        for _ in wanted {
            self.world.executor.receive(&ended, Micros(u64::MAX)).await;
        }
    }

    async fn fetch(&self, chunk: IndexEntry, replaces: bool) {
        if self.admission.get() != Admission::Leaving
            && let Some(blocks) = self.read_anywhere(chunk).await
            && self
                .store_chunk(&Chunk { name: chunk.name, slot: chunk.slot, blocks }, replaces)
                .await
        {
            self.world
                .count(|it| *(if replaces { &mut it.replaced } else { &mut it.fetched }) += 1);
        }
    }

    /// Frees the misplaced chunks that all holders have confirmed.
    async fn hand_over(&self, chunks: Vec<IndexEntry>) -> Result<(), Error> {
        if chunks.is_empty() {
            return Ok(());
        }
        let asked = self.confirmed_placement().await?;
        let confirmed = self.confirmations(&asked, &chunks).await;
        if confirmed.values().any(|it| it.len() >= asked.copies()) && self.world.fails(2) {
            self.stall_beyond(&asked).await;
        }
        let newest = self.placement();
        let may_free = |IndexEntry { name, slot, .. }: &IndexEntry| {
            let (version, confirmed) = (asked.row_version(*slot), &confirmed[name]);
            match self.world.scenario.fault {
                Some(FilesFault::ConfirmFreedCopy) => {
                    asked.may_free(self.id, *slot, version, confirmed)
                }
                Some(FilesFault::CountCopyOutsideRow) => confirmed.len() >= newest.copies(),
                _ => newest.may_free(self.id, *slot, version, confirmed),
            }
        };
        let freed: Vec<IndexEntry> = chunks.into_iter().filter(may_free).collect();
        self.free(&Vec::from_iter(freed.iter().map(|chunk| chunk.name)));
        freed.iter().for_each(|chunk| self.world.check_handed_over(self.id, *chunk, &asked));
        self.world.count(|it| it.handed_over += freed.len() as u64);
        Ok(())
    }

    /// Lets a job wait for the store's thread until rows have moved, and other jobs have confirmed copies by the new ones.
    async fn stall_beyond(&self, asked: &Placement) {
        while self.placement().version() == asked.version()
            && self.world.settings.moves_rows
            && !self.world.is_calm()
        {
            self.world.sleep_ms(50, 100).await;
        }
        self.world.sleep_ms(300, 1500).await;
    }

    /// Counts the chunks that would not be safe without this member.
    pub(super) async fn count_unconfirmed(&self) -> Result<HandOver, Error> {
        self.sync();
        let placement = self.confirmed_placement().await?;
        let mut findings = self.compare().await?;
        findings.retain(|(_, it)| !matches!(it, Finding::Missing | Finding::Garbage));
        if self.world.injects(FilesFault::LeaveUnconfirmed) {
            findings.clear();
        }
        let needed: Vec<IndexEntry> = findings.into_iter().map(|(chunk, _)| chunk).collect();
        let confirmed = self.confirmations(&placement, &needed).await;
        let unconfirmed =
            confirmed.values().filter(|it| !placement.may_leave(it.len())).count() as u64;
        Ok(HandOver {
            unconfirmed,
            rows: placement.version(),
            members: placement.members().clone(),
        })
    }

    /// For each chunk, the other holders that confirm their copies.
    async fn confirmations(
        &self,
        placement: &Placement,
        chunks: &[IndexEntry],
    ) -> BTreeMap<ChunkName, Vec<StoreId>> {
        let (executor, asks_all) =
            (&self.world.executor, self.world.injects(FilesFault::CountCopyOutsideRow));
        let (responses, mut open) = (executor.mailbox(), 0);
        for member in placement.members().iter().filter(|it| **it != self.id) {
            let held =
                chunks.iter().filter(|it| asks_all || placement.holders(it.slot).contains(member));
            let asked: Vec<_> = held.map(|it| (*it, placement.row_version(it.slot))).collect();
            if !asked.is_empty() {
                self.send(*member, StoreRequest::Confirm(asked), &responses);
                open += 1;
            }
        }
        let mut confirmed: BTreeMap<_, _> = chunks.iter().map(|it| (it.name, Vec::new())).collect();
        let deadline = self.world.now().plus(STORE_TIMEOUT);
        for _ in 0..open {
            if let Some(StoreResponse::Confirmed(member, names)) =
                executor.receive(&responses, deadline).await
            {
                names.into_iter().for_each(|name| confirmed.entry(name).or_default().push(member));
            }
        }
        confirmed
    }
}
