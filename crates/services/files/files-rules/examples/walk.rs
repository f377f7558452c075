//! What it costs a store to compare all its chunks with the pieces, as it does after a start and every six hours: on the on-disk
//! engine and a real index of chunks, in one thread, without a network and without confirming reads.
//!
//! `cargo run --release -p synod-files-rules --features measure --example walk DIRECTORY [PIECES]`
//!
//! Each piece is an object with one chunk of one byte, because a walk reads no data. A directory that has pieces is only read.
//! A million pieces take 4 GiB of disk, and five minutes to load.
#![allow(clippy::disallowed_macros, reason = "an example prints")]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it measures")]

use rustix::fs::{Advice, fadvise};
use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::ops::Bound::Included;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;
use synod_catalog::{Copies, GroupRecords, SlotTable};
use synod_chunk_store::{Blocks, Chunk, ChunkReader, ChunkStore};
use synod_consensus::{Ballot, EntryKind, GroupId, Origin, StoreId};
use synod_files_rules::limits::COMPARED_CHUNKS_MAX;
use synod_files_rules::{
    Blob, Content, Decision, Entry, Finding, Hasher, Leased, Name, Now, Piece, PieceId, Placement,
    PutOptions, Span, Stamp, State, WriterId,
};
use synod_mvcc::{Command, KeySpace};
use synod_random::SplitMix64;
use synod_storage::{Engine, LsmEngine, LsmOptions, MemoryEngine};

const BUCKET: &str = "bucket";
const WRITER: WriterId = WriterId(2);
const OWN: StoreId = StoreId(1);
const SLOTS: u16 = 4096;
const ENTRY_PIECES: u64 = 100;
const SYNCED_PIECES: u64 = 10_000;
const UNFLUSHED_BYTES_MAX: u64 = 64 << 20;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    let mut arguments = std::env::args().skip(1);
    let directory = PathBuf::from(arguments.next().ok_or("name a directory")?);
    let pieces = arguments.next().map_or(Ok(1_000_000), |it| it.parse())?;
    if !directory.join("chunks").exists() {
        let begun = Instant::now();
        load(&directory, pieces)?;
        println!("{pieces} pieces loaded in {:.1?}", begun.elapsed());
    }
    evict(&directory)?;
    let (_, space, store) = open(&directory)?;
    let (state, placement) = (State(space.reader()), placement()?);
    for name in ["from the disk", "from the page cache"] {
        let (before, begun) = (Counters::now(), Instant::now());
        let in_place = walk(&state, &store.reader(), &placement)?;
        let (took, after) = (begun.elapsed(), Counters::now());
        assert_eq!(in_place, store.reader().usage().chunks, "every chunk is found once");
        println!(
            "walk of {in_place} pieces {name}: {took:.2?}, CPU time {} ms, {} reads of {} MiB, {} MiB from the disk",
            (after.cpu_ns - before.cpu_ns) / 1_000_000,
            after.reads - before.reads,
            (after.read_bytes - before.read_bytes) >> 20,
            (after.disk_bytes - before.disk_bytes) >> 20,
        );
    }
    Ok(())
}

fn open(directory: &Path) -> Result<(Arc<LsmEngine>, KeySpace, ChunkStore)> {
    let engine = Arc::new(LsmEngine::open(&directory.join("keys"), &LsmOptions::default())?);
    let space = KeySpace::open(Arc::<LsmEngine>::clone(&engine), GroupId(1), 1)?;
    Ok((engine, space, ChunkStore::open_directory(&directory.join("chunks"))?))
}

/// Returns the number of chunks that are in place.
fn walk(state: &State, chunks: &ChunkReader, placement: &Placement) -> Result<u64> {
    let (mut rest, mut in_place) = (Some(Span::ALL), 0);
    while let Some(span) = rest {
        let held = chunks.list(Included(span.first), Included(span.last), COMPARED_CHUNKS_MAX)?;
        let comparison = state.compare((OWN, placement), span, &held)?;
        let findings = comparison.findings.iter();
        in_place += findings.filter(|(_, finding)| *finding == Finding::InPlace).count() as u64;
        rest = comparison.rest;
    }
    Ok(in_place)
}

/// Three members, so that the store is in every row.
fn placement() -> Result<Placement> {
    let members: BTreeSet<StoreId> = (1..=3).map(StoreId).collect();
    let mut meta = KeySpace::open(Arc::new(MemoryEngine::new()), GroupId::META, 1)?;
    let table = SlotTable::create(&GroupRecords::default(), &members, SLOTS.into());
    apply(&mut meta, &table.expect("there are members"))?;
    let table = SlotTable::read(&meta.reader()).expect("it is readable").expect("it was created");
    Ok(Placement::new(&table, members, Copies::Three))
}

fn load(directory: &Path, pieces: u64) -> Result<()> {
    let (engine, mut space, mut store) = open(directory)?;
    let bucket = State(space.reader()).create_bucket(
        BUCKET,
        Now { time_ms: 0, write_id: 0, confirmed_ms: None, indexes_sharing: true },
    )?;
    apply(&mut space, &Entry::command(&[entry(bucket)]))?;
    Leased::Writer(WRITER).begin().iter().try_for_each(|command| apply(&mut space, command))?;
    for first in (0..pieces).step_by(ENTRY_PIECES as usize) {
        let state = State(space.reader());
        let numbers = first..pieces.min(first + ENTRY_PIECES);
        let entries: Result<Vec<_>> = numbers.map(|it| put(&state, &mut store, it)).collect();
        apply(&mut space, &Entry::command(&entries?))?;
        if first.is_multiple_of(SYNCED_PIECES) {
            store.sync()?;
        }
        if engine.unflushed_bytes() > UNFLUSHED_BYTES_MAX {
            engine.flush()?;
        }
    }
    store.sync()?;
    store.close()?;
    Ok(engine.flush()?)
}

/// Appends the chunk of an object, and returns the entry that commits it.
fn put(state: &State, store: &mut ChunkStore, number: u64) -> Result<Entry> {
    let mut random = SplitMix64::new(number);
    let data = vec![random.draw() as u8];
    let mut hasher = Hasher::new([]);
    hasher.update(&data);
    let now =
        Now { time_ms: number, write_id: random.draw(), confirmed_ms: None, indexes_sharing: true };
    let blob = Blob::new(now.time_ms, std::array::from_fn(|_| random.draw() as u8));
    let (stamp, slot) =
        (Stamp { writer: WRITER, number: number as u32 }, random.draw() as u16 % SLOTS);
    let piece =
        Piece { stamp, slot, chunk_bytes: 1, written_ms: now.time_ms, digests: hasher.finish() };
    let (chunk, _) = piece.chunk(PieceId { blob, part: 1 }, 0).expect("it has a byte");
    store.append(&Chunk { name: chunk.into(), slot, blocks: Blocks::of(data.into()) })?;
    let name = Name::new(BUCKET, format!("{number:012}")).expect("it is valid");
    Ok(entry(state.put(&name, &PutOptions::default(), (blob, &Content::Piece(piece)), now)?))
}

fn entry<T>(decision: Decision<T>) -> Entry {
    let Decision::Propose(entry, _) = decision else { unreachable!("every name is new") };
    entry
}

fn apply(space: &mut KeySpace, command: &Command) -> Result<()> {
    let (index, kind) = (space.applied().next(), EntryKind::Command);
    let (ballot, origin, payload) = (Ballot::ZERO, Origin::default(), command.encode());
    let applied = space.apply(&synod_consensus::Entry { index, ballot, origin, kind, payload })?;
    applied.expect("it is a command").result.expect("nothing refuses it");
    Ok(())
}

/// Removes the files of a directory from the page cache.
fn evict(directory: &Path) -> Result<()> {
    for found in fs::read_dir(directory)? {
        let path = found?.path();
        if path.is_dir() {
            evict(&path)?;
        } else {
            fadvise(fs::File::open(path)?, 0, None, Advice::DontNeed)?;
        }
    }
    Ok(())
}

/// What this thread has used so far.
struct Counters {
    cpu_ns: u64,
    reads: u64,
    read_bytes: u64,
    disk_bytes: u64,
}

impl Counters {
    fn now() -> Self {
        let number = |file: &str, name: &str| {
            let text = fs::read_to_string(format!("/proc/thread-self/{file}")).unwrap_or_default();
            let rest = text.lines().find_map(|line| line.strip_prefix(name));
            rest.and_then(|it| it.split_whitespace().next()?.parse().ok()).unwrap_or(0)
        };
        Self {
            cpu_ns: number("schedstat", ""),
            reads: number("io", "syscr:"),
            read_bytes: number("io", "rchar:"),
            disk_bytes: number("io", "read_bytes:"),
        }
    }
}
