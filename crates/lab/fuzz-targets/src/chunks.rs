//! A segment of the store of chunks. `docs/format/chunks.md` has the offsets.

use crate::Target;
use crate::input::{joined, parts};
use std::ops::Bound::Unbounded;
use std::sync::Arc;
use synod_chunk_store::{
    BLOCK_BYTES, Blocks, Chunk, ChunkName, ChunkStore, IndexEntry, NAME_BYTES,
};
use synod_chunk_store::{StoreError, StoreOptions};
use synod_codec::checksum;
use synod_storage::{Disk, MemoryEngine, SimDisk};

const PAGE_BYTES: usize = 4096;
const PATH: &str = "segments/00000000000000000001.chunks";

/// With it, the segment is not the newest one, and its payloads are not verified.
const NEXT_PATH: &str = "segments/00000000000000000002.chunks";

/// The pages of a segment, without the zeros at their ends. Headers get valid checksums.
pub(crate) const SEGMENT: Target = Target {
    name: "chunk_segment",
    run: |input| {
        let segment = segment_of(input);
        has_chunks(&[(PATH, &segment)]) & has_chunks(&[(PATH, &segment), (NEXT_PATH, &[])])
    },
    seeds: || vec![seed(&[1]), seed(&[100, 5000, 30]), seed(&[BLOCK_BYTES + 1, 7])],
    is_slow: true,
};

/// Opens the store without an index.
fn open(disk: &SimDisk) -> Result<ChunkStore, StoreError> {
    let options = StoreOptions { salt: Some(1), ..StoreOptions::default() };
    ChunkStore::open(Arc::new(disk.clone()), Arc::new(MemoryEngine::new()), options)
}

fn entries(store: &ChunkStore) -> Vec<IndexEntry> {
    store.reader().list(Unbounded, Unbounded, usize::MAX).unwrap()
}

/// Reads and frees the chunks that a store finds in these files.
fn has_chunks(files: &[(&str, &[u8])]) -> bool {
    let disk = SimDisk::new(1);
    disk.create_directory("segments").unwrap();
    files.iter().for_each(|(path, contents)| disk.install_file(path, contents));
    let Ok(mut store) = open(&disk) else { return false };
    let (found, reader) = (entries(&store), store.reader());
    assert_eq!(reader.usage().chunks, found.len() as u64);
    for IndexEntry { name, length, .. } in &found {
        if let Ok(blocks) = reader.read(name, 0, u32::MAX) {
            assert_eq!(blocks.data.len(), *length as usize);
        }
        let _ = reader.read(name, 1, 1);
    }
    store.free(&found.iter().map(|entry| entry.name).collect::<Vec<_>>()).unwrap();
    assert_eq!(entries(&open(&disk).unwrap()), [], "a freed chunk has returned");
    !found.is_empty()
}

fn segment_of(input: &[u8]) -> Vec<u8> {
    let mut segment = Vec::new();
    for page in parts(input) {
        let end = segment.len() + page.len().max(1).next_multiple_of(PAGE_BYTES);
        segment.extend_from_slice(&page);
        segment.resize(end, 0);
    }
    let sum = checksum(&[&segment[..12], &segment[16..512]].concat());
    segment[12..16].copy_from_slice(&sum.to_le_bytes());
    let salt_and_number = [&segment[24..28], &segment[16..24]].concat();
    for (number, page) in segment.chunks_mut(PAGE_BYTES).enumerate().skip(1) {
        if page.starts_with(b"SYNC") {
            let length = u32::from_le_bytes(page[44..48].try_into().unwrap()) as usize;
            let fields = &page[8..PAGE_BYTES.min(56 + 4 * length.div_ceil(BLOCK_BYTES))];
            let offset = ((number * PAGE_BYTES) as u64).to_le_bytes();
            let sum = checksum(&[&salt_and_number, &offset[..], fields].concat());
            page[4..8].copy_from_slice(&sum.to_le_bytes());
        }
    }
    segment
}

/// A segment with chunks of these lengths. They consist of zeros, so that mutations mostly hit headers.
fn seed(lengths: &[usize]) -> Vec<u8> {
    let disk = SimDisk::new(1);
    let mut store = open(&disk).unwrap();
    for (id, length) in (1..).zip(lengths) {
        let (name, blocks) = (ChunkName([id; NAME_BYTES]), Blocks::of(vec![0; *length].into()));
        store.append(&Chunk { name, slot: 1, blocks }).unwrap();
        store.sync().unwrap();
    }
    let trimmed = |page: &[u8]| {
        page[..page.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)].to_vec()
    };
    joined(&disk.contents(PATH).unwrap().chunks(PAGE_BYTES).map(trimmed).collect::<Vec<_>>())
}
