//! Compares spans of a store with the pieces, and acts on the findings: frees garbage, fetches what is missing or damaged, and
//! hands over what belongs elsewhere.
//!
//! # Invariants
//! A damaged copy stays until there is a whole one: its other blocks may be the last intact ones.

use super::fetch::read_chunk;
use super::hand_over::hand_over;
use super::store::{Findings, compare};
use super::{Condition, Freeing, Peers, Store, StoreWriter};
use crate::limits::FETCHING_CHUNKS_MAX;
use crate::{Blob, ChunkId, Finding, PieceId, Span};
use futures::stream::{self, StreamExt};
use std::collections::{BTreeMap, BTreeSet};
use synod_chunk_store::{Chunk, ChunkName, IndexEntry};

/// The chunks of a store that are not in order, as it found them last.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Problems {
    /// Copies that it should have and has not.
    pub missing: u64,
    /// Copies that fail their checksums.
    pub damaged: u64,
    /// Those of the missing and damaged ones of which no member has an intact copy.
    pub lost: u64,
    /// Copies that it keeps until their holders have them.
    pub misplaced: u64,
    /// Chunks that no piece names, and whose writer has not ended: running uploads, and garbage soon.
    pub uncommitted: u64,
}

impl Problems {
    /// Combines each count with the same one of `other`.
    #[must_use]
    pub fn combine(self, other: Self, combine: fn(u64, u64) -> u64) -> Self {
        Self {
            missing: combine(self.missing, other.missing),
            damaged: combine(self.damaged, other.damaged),
            lost: combine(self.lost, other.lost),
            misplaced: combine(self.misplaced, other.misplaced),
            uncommitted: combine(self.uncommitted, other.uncommitted),
        }
    }
}

/// What became of a copy that a store lacks, or has damaged.
#[derive(Debug)]
pub enum RepairEvent<E> {
    /// The store has fetched the missing copy.
    Fetched,
    /// It has replaced the damaged copy.
    Replaced,
    /// No member has an intact copy.
    Lost,
    /// The store takes no chunk now.
    Refused(Condition),
    /// The chunk cannot be read now.
    Failed(E),
}

/// A store that takes chunks, and verifies and replaces its copies.
pub trait RepairedStore: Store + Peers {
    /// Memory for a chunk, which is given back when this is dropped.
    type Memory;

    /// Whether the store takes chunks now.
    fn own_condition(&self) -> Condition;

    /// Waits a while for the member's note, which the first chunk of a store needs.
    async fn wait_for_note(&self);

    /// Stores a verified chunk durably, if the store is [open](super::Admission::Open). With `replaces`, a copy that is there is
    /// freed first.
    async fn write(&self, chunk: Chunk, replaces: bool) -> Result<(), Condition>;

    /// Has the store [`examine`] a piece soon.
    fn examine_soon(&self, piece: PieceId);

    /// Reads a chunk, and returns whether it is there and fails a checksum.
    async fn is_damaged(&self, chunk: IndexEntry) -> Result<bool, Self::Error>;

    /// See [`StoreWriter::is_suspect`].
    fn is_suspect(&self, name: ChunkName) -> bool;

    /// Has the store verify a copy soon. Until then it does not confirm that copy.
    fn suspect(&self, name: ChunkName);

    /// Notes that a copy is intact.
    fn clear_suspicion(&self, name: ChunkName);

    /// Waits until the store may have this many more bytes of fetched chunks in memory.
    async fn reserve_for_fetch(&self, bytes: usize) -> Self::Memory;

    /// Counts or logs what became of a copy.
    fn report(&self, name: ChunkName, event: RepairEvent<Self::Error>);
}

/// Stores a chunk that a gateway has sent. Returns once it is synced.
pub async fn accept_chunk(store: &impl RepairedStore, chunk: Chunk) -> Result<(), Condition> {
    store.wait_for_note().await;
    // If no piece ever names it, only this makes the store look at it before its next walk.
    store.examine_soon(ChunkId::from(chunk.name).piece);
    store.write(chunk, false).await
}

/// Puts the beginning of each span in order, and adds what remains wrong to `found`. With `verifies`, it reads every chunk.
/// Returns the spans that are left.
pub async fn examine<S: RepairedStore>(
    store: &S,
    spans: Vec<Span>,
    verifies: bool,
    found: &mut BTreeMap<PieceId, Problems>,
) -> Result<Vec<Span>, S::Error> {
    let findings = compare(store, spans).await?;

    free_garbage(store, findings.all(Finding::Garbage)).await?;
    for chunk in findings.all(Finding::Uncommitted) {
        add(found, chunk, Problems { uncommitted: 1, ..Problems::default() });
    }

    let wanted = wanted_copies(store, &findings, verifies).await?;
    for (chunk, problems) in fetch_all(store, wanted).await {
        add(found, chunk, problems);
    }

    for chunk in hand_over(store, findings.all(Finding::Misplaced)).await? {
        add(found, chunk, Problems { misplaced: 1, ..Problems::default() });
    }

    forget_deleted(store, found).await?;
    Ok(findings.rests)
}

fn add(found: &mut BTreeMap<PieceId, Problems>, chunk: IndexEntry, problems: Problems) {
    let sum = found.entry(ChunkId::from(chunk.name).piece).or_default();
    *sum = sum.combine(problems, u64::saturating_add);
}

async fn free_garbage<S: Store>(store: &S, garbage: Vec<IndexEntry>) -> Result<(), S::Error> {
    if !garbage.is_empty() {
        let free = move |writer: &mut dyn StoreWriter| writer.free(&garbage, Freeing::Garbage);
        store.run(free).await?;
    }
    Ok(())
}

/// A chunk of which the store needs an intact copy.
#[derive(Clone, Copy)]
struct WantedCopy {
    chunk: IndexEntry,
    /// Whether the store has a damaged copy, rather than none.
    is_damaged: bool,
}

impl WantedCopy {
    fn blob(&self) -> Blob {
        ChunkId::from(self.chunk.name).piece.blob
    }

    fn problems(&self) -> Problems {
        if self.is_damaged {
            Problems { damaged: 1, ..Problems::default() }
        } else {
            Problems { missing: 1, ..Problems::default() }
        }
    }
}

async fn wanted_copies<S: RepairedStore>(
    store: &S,
    findings: &Findings,
    verifies: bool,
) -> Result<Vec<WantedCopy>, S::Error> {
    let mut wanted = Vec::new();
    for chunk in findings.all(Finding::Missing) {
        wanted.push(WantedCopy { chunk, is_damaged: false });
    }
    let mut damaged_blobs = BTreeSet::new();
    for chunk in find_damaged(store, findings.all(Finding::InPlace), verifies).await? {
        let copy = WantedCopy { chunk, is_damaged: true };
        damaged_blobs.insert(copy.blob());
        wanted.push(copy);
    }
    // Reading the damaged copies of others makes them look, too. For a deleted object that would never end.
    let deleted = deleted_among(store, damaged_blobs).await?;
    wanted.retain(|copy| !deleted.contains(&copy.blob()));
    Ok(wanted)
}

async fn find_damaged<S: RepairedStore>(
    store: &S,
    in_place: Vec<IndexEntry>,
    verifies: bool,
) -> Result<Vec<IndexEntry>, S::Error> {
    let names = in_place.iter().map(|chunk| chunk.name).collect();
    let cut_off = store.cut_off(names).await?;
    let mut damaged = Vec::new();
    for chunk in in_place {
        let is_read = verifies || store.is_suspect(chunk.name);
        if cut_off.contains(&chunk.name) || (is_read && !verify(store, chunk).await?) {
            damaged.push(chunk);
        }
    }
    Ok(damaged)
}

/// Returns whether a copy passes its checksums. One that does not is suspect until it is replaced.
async fn verify<S: RepairedStore>(store: &S, chunk: IndexEntry) -> Result<bool, S::Error> {
    if store.is_damaged(chunk).await? {
        store.suspect(chunk.name);
        return Ok(false);
    }
    store.clear_suspicion(chunk.name);
    Ok(true)
}

/// Fetches several chunks at a time. Returns those that the store still lacks, with their problems.
async fn fetch_all(
    store: &impl RepairedStore,
    wanted: Vec<WantedCopy>,
) -> Vec<(IndexEntry, Problems)> {
    let fetches: Vec<_> = wanted.into_iter().map(|copy| fetch(store, copy)).collect();
    let failures: Vec<_> =
        stream::iter(fetches).buffer_unordered(FETCHING_CHUNKS_MAX).collect().await;
    failures.into_iter().flatten().collect()
}

/// Fetches a chunk, or returns what is wrong with it still.
async fn fetch(store: &impl RepairedStore, copy: WantedCopy) -> Option<(IndexEntry, Problems)> {
    let event = read_and_write(store, copy).await;
    let problems = match event {
        RepairEvent::Fetched | RepairEvent::Replaced => None,
        RepairEvent::Lost => Some(Problems { lost: 1, ..copy.problems() }),
        RepairEvent::Refused(_) | RepairEvent::Failed(_) => Some(copy.problems()),
    };
    store.report(copy.chunk.name, event);
    problems.map(|problems| (copy.chunk, problems))
}

async fn read_and_write<S: RepairedStore>(store: &S, copy: WantedCopy) -> RepairEvent<S::Error> {
    let condition = store.own_condition();
    if condition != Condition::Accepts {
        return RepairEvent::Refused(condition);
    }
    let _memory = store.reserve_for_fetch(copy.chunk.length as usize).await;
    let whole = match read_chunk(store, copy.chunk).await {
        Ok(Some(whole)) => whole,
        Ok(None) => return RepairEvent::Lost,
        Err(error) => return RepairEvent::Failed(error),
    };
    store.wait_for_note().await;
    if let Err(condition) = store.write(whole, copy.is_damaged).await {
        return RepairEvent::Refused(condition);
    }
    store.clear_suspicion(copy.chunk.name);
    if copy.is_damaged { RepairEvent::Replaced } else { RepairEvent::Fetched }
}

/// A lost object is no problem any more once the operator has deleted or replaced it.
async fn forget_deleted<S: Store>(
    store: &S,
    found: &mut BTreeMap<PieceId, Problems>,
) -> Result<(), S::Error> {
    let lost = found.iter().filter(|(_, problems)| problems.lost > 0);
    let lost_blobs = lost.map(|(piece, _)| piece.blob).collect();
    let deleted = deleted_among(store, lost_blobs).await?;
    found.retain(|piece, _| !deleted.contains(&piece.blob));
    Ok(())
}

async fn deleted_among<S: Store>(
    store: &S,
    blobs: BTreeSet<Blob>,
) -> Result<BTreeSet<Blob>, S::Error> {
    if blobs.is_empty() {
        return Ok(blobs);
    }
    let state = store.state()?;
    store.offload(move || state.deleted_among(&blobs)).await
}
