//! Finds, reads and frees chunks, whichever disks have them.
//!
//! A chunk is usually on one disk. It is on several while it moves, after a retried put, and after a disk has returned.
//!
//! # Invariants
//! - Every decision to confirm or to free a copy is made under one lock, which waits for no guarded disk.
//! - A spare copy is freed only while another disk that works has the chunk.

use super::{ChunkDisk, Store, unreadable};
use crate::Error;
use crate::limits::COMPARED_CHUNKS_MAX;
use crate::shared::blocking;
use futures::future::try_join_all;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use synod_chunk_store::{Blocks, ChunkName, IndexEntry, ReadError};
use synod_files_rules::Span;
use tokio::sync::oneshot;

/// A chunk, and the disks that have it.
#[derive(Debug)]
pub(crate) struct Copies {
    pub(crate) chunk: IndexEntry,
    pub(crate) disks: Vec<Arc<ChunkDisk>>,
}

/// The disk that keeps a chunk, whose copy was just written or verified.
pub(crate) struct Keeper {
    name: ChunkName,
    disk: Arc<ChunkDisk>,
    /// The one disk that gives its copy up; `None` for all others.
    source: Option<Arc<ChunkDisk>>,
}

impl Keeper {
    /// Of an intact copy.
    pub(crate) fn only(name: ChunkName, disk: Arc<ChunkDisk>) -> Self {
        Self { name, disk, source: None }
    }

    /// Of a copy that is only as good as the one on `source`.
    pub(crate) fn instead_of(
        name: ChunkName,
        disk: Arc<ChunkDisk>,
        source: Arc<ChunkDisk>,
    ) -> Self {
        Self { name, disk, source: Some(source) }
    }

    fn replaces(&self, other: &Arc<ChunkDisk>) -> bool {
        !Arc::ptr_eq(&self.disk, other)
            && self.source.as_ref().is_none_or(|source| Arc::ptr_eq(source, other))
    }
}

/// What a job can ask and decide while it holds the store's order.
pub(crate) struct Decisions {
    disks: Vec<Arc<ChunkDisk>>,
    erasures: Vec<(Arc<ChunkDisk>, oneshot::Receiver<()>)>,
}

impl Decisions {
    /// Whether a disk that works has the chunk.
    pub(crate) fn has_copy(&self, name: ChunkName) -> bool {
        self.disks.iter().any(|disk| has_working_copy(disk, name))
    }

    /// Frees chunks on all disks.
    pub(crate) fn free(&mut self, names: &[ChunkName]) {
        self.free_where(|_| names.to_vec());
    }

    /// Frees the copies that keepers replace, if those still have theirs.
    fn keep_only(&mut self, mut kept: Vec<Keeper>) {
        // Two keepers of one chunk would free each other's copies.
        let names: BTreeSet<ChunkName> = kept.iter().map(|keeper| keeper.name).collect();
        assert_eq!(names.len(), kept.len(), "a chunk has one keeper");

        kept.retain(|keeper| has_working_copy(&keeper.disk, keeper.name));
        self.free_where(|disk| {
            kept.iter().filter(|keeper| keeper.replaces(disk)).map(|keeper| keeper.name).collect()
        });
    }

    fn free_where(&mut self, names_on: impl Fn(&Arc<ChunkDisk>) -> Vec<ChunkName>) {
        for disk in &self.disks {
            let mut names = names_on(disk);
            // If the index cannot be read, the writer finds that out, and the disk fails.
            names.retain(|name| disk.has(*name) != Ok(false));
            if !names.is_empty() {
                self.erasures.push((Arc::clone(disk), disk.free(names)));
            }
        }
    }
}

fn has_working_copy(disk: &ChunkDisk, name: ChunkName) -> bool {
    disk.guard().works() && disk.has(name) == Ok(true)
}

impl Store {
    /// Runs a job while no other one runs. Then waits until the disks that work have erased what it has freed.
    pub(crate) async fn decide<T: Send + 'static>(
        self: &Arc<Self>,
        job: impl FnOnce(&mut Decisions) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let store = Arc::clone(self);
        let order = Arc::clone(&self.order).lock_owned().await;
        let (result, erasures) = blocking(move || {
            let _order = order;
            let mut decisions = Decisions { disks: store.disks(), erasures: Vec::new() };
            let result = job(&mut decisions);
            Ok::<_, Error>((result, decisions.erasures))
        })
        .await?;
        for (disk, erased) in erasures {
            // The chunks stay hidden either way.
            let _ = disk.completion(erased).await;
        }
        Ok(result)
    }

    /// Frees the copies that these keepers replace.
    pub(crate) async fn keep_only(self: &Arc<Self>, kept: Vec<Keeper>) -> Result<(), Error> {
        if kept.is_empty() {
            return Ok(());
        }
        self.decide(|decisions| decisions.keep_only(kept)).await
    }

    /// Reads blocks without verifying them. It fails if an absent disk may have the chunk.
    pub(crate) async fn read(
        &self,
        name: ChunkName,
        first: u32,
        count: u32,
    ) -> Result<Result<Blocks, ReadError>, Error> {
        let was_complete = !self.has_absent_disk();
        let mut worst = Ok(Err(ReadError::Missing));
        for disk in self.likely_holders(name).await? {
            match disk.read_unless_stalled(name, first, count).await {
                Ok(Ok(blocks)) => return Ok(Ok(blocks)),
                Ok(Err(ReadError::Missing)) => {}
                failure => worst = failure,
            }
        }
        if worst == Ok(Err(ReadError::Missing)) && (!was_complete || self.has_absent_disk()) {
            return Err(Error::Unavailable("a disk that may have the chunk is out of service"));
        }
        worst
    }

    /// Whether a chunk is there, and no copy passes its checksums. Beside an intact copy it frees the others.
    pub(crate) async fn is_damaged(self: &Arc<Self>, chunk: IndexEntry) -> Result<bool, Error> {
        let disks = self.likely_holders(chunk.name).await?;
        if let [disk] = &disks[..] {
            return Ok(disk.verify(chunk).await? == Some(false));
        }
        let copies = Copies { chunk, disks };
        let Some(keeper) = copies.best_intact().await? else { return Ok(!copies.disks.is_empty()) };
        self.keep_only(vec![Keeper::only(chunk.name, keeper)]).await?;
        Ok(false)
    }

    /// The first chunks of each span, as [`synod_files_rules::State::compare`] needs them.
    pub(crate) async fn list(
        self: &Arc<Self>,
        spans: Vec<Span>,
    ) -> Result<Vec<(Span, Vec<IndexEntry>)>, Error> {
        let store = Arc::clone(self);
        let list = move |span: Span| Ok((span, store.list_now(span)?));
        blocking(move || spans.into_iter().map(list).collect::<Result<_, Error>>()).await
    }

    /// [`Store::list`] for one span, on the caller's thread.
    pub(crate) fn list_now(&self, span: Span) -> Result<Vec<IndexEntry>, Error> {
        let disks = self.disks();
        if let [disk] = &disks[..] {
            return disk.list(span, COMPARED_CHUNKS_MAX);
        }
        let listed = list_copies(&disks, span)?;
        for Copies { chunk, .. } in listed.iter().filter(|copies| copies.disks.len() > 1) {
            self.note_spare_copies(Span { first: chunk.name, last: chunk.name });
        }
        Ok(listed.into_iter().map(|copies| copies.chunk).collect())
    }

    /// The first chunks of a span, with their disks.
    pub(crate) async fn list_copies(&self, span: Span) -> Result<Vec<Copies>, Error> {
        let disks = self.disks();
        blocking(move || list_copies(&disks, span)).await
    }

    /// Remembers that chunks of a span are on several disks.
    pub(crate) fn note_spare_copies(&self, span: Span) {
        let mut noted = self.spare_copies.lock();
        let Span { first, last } = noted.unwrap_or(span);
        *noted = Some(Span { first: first.min(span.first), last: last.max(span.last) });
        self.needs_tidying.notify_one();
    }

    /// A span that covers all spare copies that were noted since the last call.
    pub(crate) fn take_spare_copies(&self) -> Option<Span> {
        self.spare_copies.lock().take()
    }

    /// Those of the chunks whose segments are missing, too short or cannot be opened, on every disk that has them.
    pub(crate) async fn cut_off(
        &self,
        names: Vec<ChunkName>,
    ) -> Result<BTreeSet<ChunkName>, Error> {
        if names.is_empty() {
            return Ok(BTreeSet::new());
        }
        let names: Arc<[ChunkName]> = names.into();
        let disks = self.disks();
        let found =
            try_join_all(disks.iter().map(|disk| cut_off_on(disk, Arc::clone(&names)))).await?;
        let mut times_cut_off = BTreeMap::<ChunkName, usize>::new();
        for name in found.into_iter().flatten() {
            *times_cut_off.entry(name).or_default() += 1;
        }
        let mut cut_off = BTreeSet::new();
        for (name, times) in times_cut_off {
            if self.likely_holders(name).await?.len() <= times {
                cut_off.insert(name);
            }
        }
        Ok(cut_off)
    }

    /// The disks that have a chunk. A single disk is not asked.
    pub(crate) async fn likely_holders(
        &self,
        name: ChunkName,
    ) -> Result<Vec<Arc<ChunkDisk>>, Error> {
        let disks = self.disks();
        if disks.len() == 1 {
            return Ok(disks);
        }
        blocking(move || {
            let mut holders = Vec::new();
            for disk in disks {
                if disk.has(name)? {
                    holders.push(disk);
                }
            }
            Ok::<_, Error>(holders)
        })
        .await
    }
}

impl Copies {
    /// The disk with an intact copy that should keep it: one that takes chunks, and has the most room.
    pub(crate) async fn best_intact(&self) -> Result<Option<Arc<ChunkDisk>>, Error> {
        let mut disks = self.disks.clone();
        disks.sort_by_cached_key(|disk| {
            Reverse((disk.takes_chunks(), disk.last_room().spare_bytes()))
        });
        for disk in disks {
            if disk.verify(self.chunk).await? == Some(true) {
                return Ok(Some(disk));
            }
        }
        Ok(None)
    }
}

fn list_copies(disks: &[Arc<ChunkDisk>], mut span: Span) -> Result<Vec<Copies>, Error> {
    let mut merged = BTreeMap::new();
    for disk in disks {
        for chunk in disk.list(span, COMPARED_CHUNKS_MAX)? {
            let copies = merged.entry(chunk.name).or_insert(Copies { chunk, disks: Vec::new() });
            copies.disks.push(Arc::clone(disk));
        }
        // The other disks need not list what is beyond a full page.
        if let Some(last) = merged.keys().nth(COMPARED_CHUNKS_MAX - 1) {
            span.last = *last;
        }
    }
    Ok(merged.into_values().take(COMPARED_CHUNKS_MAX).collect())
}

async fn cut_off_on(disk: &ChunkDisk, names: Arc<[ChunkName]>) -> Result<Vec<ChunkName>, Error> {
    let found = disk.access(move |reader| {
        let check = |name: &ChunkName| match reader.is_cut_off(name) {
            Ok(false) => None,
            Ok(true) | Err(ReadError::Damaged(_)) => Some(Ok(*name)),
            Err(error) => Some(Err(unreadable(&error))),
        };
        names.iter().filter_map(check).collect()
    });
    found.await?.unwrap_or(Ok(Vec::new()))
}
