//! Chunks for tests, and a simulated machine with a store.

use crate::probe::{Probe, ProbedDisk, ProbedEngine};
use parking_lot::{Mutex, MutexGuard};
use std::ops::Bound::Unbounded;
use std::sync::Arc;
use synod_chunk_store::{
    Blocks, Chunk, ChunkName, ChunkReader, ChunkStore, IndexEntry, NAME_BYTES, ReadError,
    StoreError, StoreOptions, Usage,
};
use synod_random::SplitMix64;
use synod_storage::{CrashPolicy, MemoryEngine, SimDisk};

pub(crate) const PAGE: u64 = 4096;

pub(crate) fn name(id: u16) -> ChunkName {
    let mut name = [0xab; NAME_BYTES];
    name[..2].copy_from_slice(&id.to_be_bytes());
    ChunkName(name)
}

/// Returns a chunk whose contents differ for each id and in each block.
pub(crate) fn chunk(id: u16, length: usize) -> Chunk {
    let mut random = SplitMix64::new(id.into());
    let mut data = Vec::with_capacity(length + 8);
    while data.len() < length {
        data.extend_from_slice(&random.draw().to_le_bytes());
    }
    data.truncate(length);
    Chunk { name: name(id), slot: 1000 + id, blocks: Blocks::of(data.into()) }
}

pub(crate) fn entry(Chunk { name, slot, blocks }: &Chunk) -> IndexEntry {
    IndexEntry { name: *name, slot: *slot, length: blocks.data.len() as u32 }
}

pub(crate) fn store_all(store: &mut ChunkStore, chunks: &[Chunk]) {
    chunks.iter().for_each(|chunk| store.append(chunk).unwrap());
    store.sync().unwrap();
}

pub(crate) fn read_whole(reader: &ChunkReader, name: &ChunkName) -> Result<Blocks, ReadError> {
    reader.read(name, 0, u32::MAX)
}

/// Reads all chunks, and checks that the usage agrees with them.
pub(crate) fn contents(reader: &ChunkReader) -> Result<Vec<Chunk>, String> {
    let entries = reader.list(Unbounded, Unbounded, usize::MAX).unwrap();
    let bytes = entries.iter().map(|entry| u64::from(entry.length)).sum();
    assert_eq!(reader.usage(), Usage { chunks: entries.len() as u64, bytes });
    let read = |IndexEntry { name, slot, .. }| {
        let blocks = read_whole(reader, &name).map_err(|error| error.to_string())?;
        Ok(Chunk { name, slot, blocks })
    };
    entries.into_iter().map(read).collect()
}

/// Checks that the store has exactly these chunks, which are sorted by name.
#[track_caller]
pub(crate) fn assert_holds(store: &ChunkStore, expected: &[Chunk]) {
    let found = contents(&store.reader()).unwrap();
    let entries = |chunks: &[Chunk]| chunks.iter().map(entry).collect::<Vec<_>>();
    assert_eq!(entries(&found), entries(expected));
    assert!(found == expected, "the contents differ");
}

/// A simulated disk and an index.
pub(crate) struct Machine {
    pub(crate) disk: SimDisk,
    pub(crate) index: MemoryEngine,
    pub(crate) options: StoreOptions,
    probe: Arc<Mutex<Probe>>,
}

impl Machine {
    /// Creates a machine whose segments have room for this many pages of records.
    pub(crate) fn new(seed: u64, pages: u64) -> Self {
        let segment_bytes = (1 + pages) * PAGE;
        let options = StoreOptions { segment_bytes, salt: Some(0x5a17_5a17), fault: None };
        Self {
            disk: SimDisk::new(seed),
            index: MemoryEngine::new(),
            options,
            probe: Arc::default(),
        }
    }

    pub(crate) fn open(&self) -> Result<ChunkStore, StoreError> {
        let disk = ProbedDisk { disk: self.disk.clone(), probe: Arc::clone(&self.probe) };
        let index = ProbedEngine { engine: self.index.clone(), disk: self.disk.clone() };
        ChunkStore::open(Arc::new(disk), Arc::new(index), self.options.clone())
    }

    pub(crate) fn probe(&self) -> MutexGuard<'_, Probe> {
        self.probe.lock()
    }

    pub(crate) fn lose_power(&self, policy: CrashPolicy) {
        self.disk.crash(policy);
        self.index.crash();
    }

    /// Returns a copy of the machine that has lost its index.
    pub(crate) fn without_index(&self) -> Self {
        Self {
            disk: self.disk.fork(),
            index: MemoryEngine::new(),
            options: self.options.clone(),
            probe: Arc::default(),
        }
    }

    pub(crate) fn segments(&self) -> Vec<String> {
        self.disk.files("segments").into_iter().map(|(path, _)| path).collect()
    }
}

pub(crate) fn segment_path(number: u64) -> String {
    format!("segments/{number:020}.chunks")
}
