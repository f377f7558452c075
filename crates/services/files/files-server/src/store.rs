//! This node's store of chunks: the disks that are in service, and the choice among them. `disks.rs` puts them in and takes them out.
//!
//! # Invariants
//! - The store accepts chunks only while group 0 has this member's note, and that note does not say that the member leaves. So the
//!   removal of a member knows whether to wait for its chunks.
//! - The chunks of a disk that is out of service are neither listed nor confirmed.
//! - A node that never gets a chunk has no directory for them.

mod copies;
mod disk;
mod guard;
mod medium;
mod queue;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use copies::{Copies, Decisions, Keeper};
pub(crate) use disk::ChunkDisk;
pub use disk::Room;
pub(crate) use guard::{Guard, GuardedDisk, Health};
pub(crate) use medium::Medium;

use crate::limits::WAIT_TIMEOUT;
use crate::status::Condition;
use crate::{Error, FilesOptions};
use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use synod_chunk_store::{Chunk, ChunkName, ReadError, Usage};
use synod_consensus::GroupId;
use synod_files_rules::Span;
use synod_files_rules::procedures::Admission;
use synod_pacer::Pacer;
use tokio::sync::{Notify, watch};

/// Tells the disks of a member apart. It is random, and changes when a disk gets another owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct DiskId(pub(crate) u64);

impl DiskId {
    /// The directory `chunks` in the data directory.
    pub(crate) const BUILT_IN: Self = Self(0);
}

/// Whether a disk of the store is in service.
#[derive(Clone, Debug)]
pub(crate) enum Presence {
    /// The first attempt to open it has not ended. Repair waits for that, or it would fetch what the disk has.
    Opening,
    Open(Arc<ChunkDisk>),
    /// With the cause.
    Failed(String),
}

#[derive(Debug)]
struct Slot {
    presence: Presence,
    takes_chunks: bool,
}

#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) policy: Arc<Policy>,
    slots: Mutex<BTreeMap<DiskId, Slot>>,
    /// Whether disks of the configuration have yet to be looked at. No chunk is accepted meanwhile.
    awaits_disks: AtomicBool,
    /// Held by whatever confirms or frees copies.
    order: Arc<tokio::sync::Mutex<()>>,
    spare_copies: Mutex<Option<Span>>,
    /// Tells that there are spare copies, or that a disk is to be emptied.
    pub(crate) needs_tidying: Notify,
    /// Tells that a chunk waits for the note.
    pub(crate) needs_note: Notify,
}

/// What the writers of all disks go by.
#[derive(Debug)]
pub(crate) struct Policy {
    reserve_bytes: Option<u64>,
    /// See [`synod_catalog::Reserve::Shared`].
    shared_reserve_bytes: Arc<AtomicU64>,
    pacer: Pacer,
    /// The group whose bulk work the chunks are, once this node has one of its own to pace.
    group: OnceLock<GroupId>,
    admission: watch::Sender<Admission>,
}

impl Store {
    /// A store without disks.
    pub(crate) fn new(options: &FilesOptions, shared_reserve_bytes: Arc<AtomicU64>) -> Self {
        let policy = Policy {
            reserve_bytes: options.reserve_bytes,
            shared_reserve_bytes,
            pacer: options.pacer.clone(),
            group: OnceLock::new(),
            admission: watch::Sender::new(Admission::Unnoted),
        };
        Self {
            policy: Arc::new(policy),
            slots: Mutex::default(),
            awaits_disks: AtomicBool::new(false),
            order: Arc::default(),
            spare_copies: Mutex::default(),
            needs_tidying: Notify::new(),
            needs_note: Notify::new(),
        }
    }

    /// Says which disks the store has, and whether each takes chunks. New ones count as being opened.
    pub(crate) fn set_disks(&self, disks: &BTreeMap<DiskId, bool>) {
        let mut slots = self.slots.lock();
        slots.retain(|id, _| disks.contains_key(id));
        for (&id, &takes_chunks) in disks {
            let slot =
                slots.entry(id).or_insert(Slot { presence: Presence::Opening, takes_chunks });
            slot.takes_chunks = takes_chunks;
            slot.tell_disk();
        }
    }

    /// Puts a disk in service, or takes it out. A disk that the store no longer has is ignored.
    pub(crate) fn set_presence(&self, id: DiskId, presence: Presence) {
        if let Some(slot) = self.slots.lock().get_mut(&id) {
            slot.presence = presence;
            slot.tell_disk();
        }
    }

    pub(crate) fn presence(&self, id: DiskId) -> Option<Presence> {
        self.slots.lock().get(&id).map(|slot| slot.presence.clone())
    }

    /// The disk, if it is in service.
    pub(crate) fn disk(&self, id: DiskId) -> Option<Arc<ChunkDisk>> {
        self.slots.lock().get(&id)?.disk().cloned()
    }

    pub(crate) fn set_awaits_disks(&self, awaits_disks: bool) {
        self.awaits_disks.store(awaits_disks, Ordering::SeqCst);
    }

    /// The disks in service. Those that take no chunks come first, so that a search in this order finds a chunk that is moving.
    pub(crate) fn disks(&self) -> Vec<Arc<ChunkDisk>> {
        let mut disks: Vec<_> =
            self.slots.lock().values().filter_map(Slot::disk).cloned().collect();
        disks.sort_by_cached_key(|disk| disk.takes_chunks());
        disks
    }

    /// All disks by their ids, if all are in service.
    pub(crate) fn all_disks(&self) -> Option<Vec<(DiskId, Arc<ChunkDisk>)>> {
        self.slots.lock().iter().map(|(id, slot)| Some((*id, Arc::clone(slot.disk()?)))).collect()
    }

    /// Whether the store does not know yet which of its disks work.
    pub(crate) fn is_opening(&self) -> bool {
        self.awaits_disks.load(Ordering::SeqCst) || self.is_opening_a_disk()
    }

    pub(crate) fn is_opening_a_disk(&self) -> bool {
        self.slots.lock().values().any(|slot| matches!(slot.presence, Presence::Opening))
    }

    /// Whether the store may have chunks that it does not list.
    pub(crate) fn has_absent_disk(&self) -> bool {
        self.awaits_disks.load(Ordering::SeqCst)
            || self.slots.lock().values().any(|slot| slot.disk().is_none())
    }

    /// Whether every chunk that the store lists can be read.
    pub(crate) fn is_responsive(&self) -> bool {
        self.disks().iter().all(|disk| disk.guard().works())
    }

    /// Whether the store may have chunks.
    pub(crate) fn exists(&self) -> bool {
        self.slots.lock().values().any(|slot| slot.disk().is_none_or(|disk| disk.has_store()))
    }

    /// Ends the threads after the jobs before, and flushes the indexes.
    pub(crate) async fn close_writers(&self) {
        join_all(self.disks().iter().map(|disk| disk.close())).await;
    }

    /// Ends the locks of the disks, although clients may keep the store.
    pub(crate) fn release_disks(&self) {
        for slot in self.slots.lock().values_mut() {
            if slot.disk().is_some_and(|disk| disk.is_guarded()) {
                slot.presence = Presence::Failed("the node has stopped".into());
            }
        }
    }

    /// Has written chunks reported to the pacer, as bulk work of the group of files.
    pub(crate) fn charge_to(&self, group: GroupId) {
        self.policy.group.get_or_init(|| group);
    }

    /// Takes effect for every chunk that is not written yet. [`Store::settle`] waits for the others.
    pub(crate) fn set_admission(&self, admission: Admission) {
        self.policy.admission.send_replace(admission);
    }

    pub(crate) fn condition(&self) -> Condition {
        if *self.policy.admission.borrow() == Admission::Leaving {
            return Condition::Leaving;
        }
        let mut condition = Condition::Unreachable;
        for disk in self.writable_disks().into_iter().filter(|disk| disk.guard().works()) {
            match disk.room() {
                Ok(room) if room.is_full() => condition = Condition::Full,
                Ok(_) => return Condition::Accepts,
                Err(_) => {}
            }
        }
        condition
    }

    /// The room of the disks that take chunks.
    pub(crate) fn room(&self) -> Room {
        let mut sum = Room::default();
        for room in rooms_by_file_system(&self.writable_disks()) {
            sum.free_bytes += room.free_bytes;
            sum.total_bytes += room.total_bytes;
            sum.reserve_bytes = sum.reserve_bytes.saturating_add(room.reserve_bytes);
        }
        sum
    }

    /// The bytes that fit on the disks that take chunks, without one of them.
    pub(crate) fn spare_bytes_beside(&self, excluded: &Arc<ChunkDisk>) -> u64 {
        let mut disks = self.writable_disks();
        disks.retain(|disk| !Arc::ptr_eq(disk, excluded));
        rooms_by_file_system(&disks).map(Room::spare_bytes).sum()
    }

    pub(crate) fn usage(&self) -> Usage {
        let mut sum = Usage::default();
        for usage in self.disks().iter().map(|disk| disk.usage()) {
            sum.chunks += usage.chunks;
            sum.bytes += usage.bytes;
        }
        sum
    }

    /// Waits until the note is written, which the first chunk of a store needs.
    pub(crate) async fn admitted(&self) {
        let mut admission = self.policy.admission.subscribe();
        if *admission.borrow() == Admission::Unnoted {
            self.needs_note.notify_one();
            // The thread refuses the chunk if this does not happen.
            let _ = tokio::time::timeout(
                WAIT_TIMEOUT,
                admission.wait_for(|admission| *admission != Admission::Unnoted),
            )
            .await;
        }
    }

    /// Stores a verified chunk durably, once the store was [admitted](Self::admitted). With `replaces`, no older copy stays.
    pub(crate) async fn put(
        self: &Arc<Self>,
        chunk: Chunk,
        replaces: bool,
    ) -> Result<(), Condition> {
        let name = chunk.name;
        let disk = self.write(chunk, replaces).await?;
        if replaces {
            self.keep_only(vec![Keeper::only(name, disk)])
                .await
                .map_err(|_| Condition::Unreachable)?;
        }
        Ok(())
    }

    /// Writes a chunk to the first disk that takes it, and returns that disk.
    pub(crate) async fn write(
        &self,
        chunk: Chunk,
        replaces: bool,
    ) -> Result<Arc<ChunkDisk>, Condition> {
        let mut untried = self.writable_disks();
        let mut refusal = Condition::Unreachable;
        while let Some(position) = choose(&untried, chunk.name) {
            let disk = untried.swap_remove(position);
            match disk.put(chunk.clone(), replaces).await {
                Ok(()) => return Ok(disk),
                Err(Condition::Leaving) => return Err(Condition::Leaving),
                Err(Condition::Full) => refusal = Condition::Full,
                Err(_) => {}
            }
        }
        Err(refusal)
    }

    /// Waits until the indexes have every chunk that was put before, unless it was refused. Fails if a disk cannot tell.
    pub(crate) async fn settle(&self) -> Result<(), Error> {
        if self.is_opening() {
            return Err(Error::Unavailable("this member is opening its disks"));
        }
        try_join_all(self.disks().iter().map(|disk| disk.settle())).await.map(drop)
    }

    /// Like [`Store::settle`], but it passes over the disks that do not work.
    pub(crate) async fn settle_working_disks(&self) {
        join_all(self.disks().iter().map(|disk| disk.settle_unless_stalled())).await;
    }

    fn writable_disks(&self) -> Vec<Arc<ChunkDisk>> {
        if self.awaits_disks.load(Ordering::SeqCst) {
            return Vec::new();
        }
        let slots = self.slots.lock();
        slots.values().filter(|slot| slot.takes_chunks).filter_map(Slot::disk).cloned().collect()
    }
}

impl Slot {
    fn disk(&self) -> Option<&Arc<ChunkDisk>> {
        match &self.presence {
            Presence::Open(disk) => Some(disk),
            Presence::Opening | Presence::Failed(_) => None,
        }
    }

    fn tell_disk(&self) {
        if let Some(disk) = self.disk() {
            disk.set_takes_chunks(self.takes_chunks);
        }
    }
}

/// Directories on one file system count once.
fn rooms_by_file_system(disks: &[Arc<ChunkDisk>]) -> impl Iterator<Item = Room> {
    let rooms = disks.iter().filter_map(|disk| Some((disk.device(), disk.room().ok()?)));
    rooms.collect::<BTreeMap<_, _>>().into_values()
}

fn is_promising(disk: &ChunkDisk) -> bool {
    disk.guard().works() && !disk.last_room().is_full()
}

/// The position of the disk for a chunk. The shortest queue wins, so that all disks work at once, and a slow one gets less. Among
/// equals the chances follow the free space, so that all become full together.
fn choose(disks: &[Arc<ChunkDisk>], name: ChunkName) -> Option<usize> {
    let ranks: Vec<_> =
        disks.iter().map(|disk| (!is_promising(disk), disk.queued_bytes())).collect();
    let best = ranks.iter().min()?;
    let equals = (0..disks.len()).filter(|position| ranks[*position] == *best);
    let weight = |position: usize| u128::from(disks[position].last_room().spare_bytes()) + 1;
    let weighted: Vec<_> = equals.map(|position| (position, weight(position))).collect();

    let total: u128 = weighted.iter().map(|(_, weight)| weight).sum();
    let mut point = (total * u128::from(synod_codec::checksum(&name.0))) >> u32::BITS;
    for (position, weight) in weighted {
        if point < weight {
            return Some(position);
        }
        point -= weight;
    }
    unreachable!("the point is below the sum of the weights")
}

fn unreadable(error: &ReadError) -> Error {
    Error::Internal(format!("cannot read the store of chunks: {error}"))
}
