//! What a page of a long list costs a key space on the on-disk engine, in one thread and without a network: the
//! keys of the page, and the number of all keys behind it.
//!
//! `cargo run --release -p synod-mvcc --example pages DIRECTORY [KEYS] [DELETED] [STRIDE]`
//!
//! Of the deleted keys, every `STRIDE`th is one of the `KEYS`. A directory that has keys already is only read.
#![allow(clippy::disallowed_macros, reason = "an example prints")]
#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "it measures time")]

use bytes::Bytes;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, LogIndex, Origin};
use synod_mvcc::{Command, Delete, KeyCounting, KeyRange, KeySpace, Put, Txn, TxnOperation};
use synod_storage::{Engine, LsmEngine, LsmOptions};

const PAGE_KEYS: u64 = 500;
const PAGES: u64 = 2000;
const UNFLUSHED_BYTES_MAX: u64 = 64 << 20;
const STEPS: usize = 512;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let directory = arguments.next().expect("a directory");
    let mut number = |otherwise: u64| {
        arguments.next().map_or(otherwise, |it| it.parse().expect("a number of keys"))
    };
    let (keys, deleted, stride) = (number(1_000_000), number(0), number(1));
    let engine = Arc::new(
        LsmEngine::open(Path::new(&directory), &LsmOptions::default()).expect("it is writable"),
    );
    let mut space = open(&engine);
    if space.applied() == LogIndex(0) {
        load(&engine, &mut space, (keys, deleted, stride));
        measure(&mut space, keys, stride);
        engine.flush().expect("the disk works");
        drop(space);
        space = open(&engine);
    }
    println!("after a restart:");
    page(&space, 0);
    measure(&mut space, keys, stride);
}

fn load(engine: &LsmEngine, space: &mut KeySpace, (keys, deleted, stride): (u64, u64, u64)) {
    for first in (0..deleted).step_by(100) {
        put(engine, space, first..first + 100, 1);
        let range = KeyRange::from(key(first)..key(first + 100));
        apply(space, &Command::Delete(Delete { range, want_previous: false }));
    }
    let (begun, processor) = (Clock::now(), processor_us());
    for first in (0..keys).step_by(100) {
        put(engine, space, first..keys.min(first + 100), stride);
    }
    println!(
        "{keys} keys, {deleted} deleted: loaded in {:?}, processor time {} ms",
        begun.elapsed(),
        (processor_us() - processor) / 1000
    );
}

fn open(engine: &Arc<LsmEngine>) -> KeySpace {
    KeySpace::open(Arc::<LsmEngine>::clone(engine), GroupId(1), 1).expect("it is readable")
}

fn key(number: u64) -> Bytes {
    Bytes::from(format!("synod-bench/{number:012}"))
}

/// Creates some keys in one transaction.
fn put(engine: &LsmEngine, space: &mut KeySpace, numbers: Range<u64>, stride: u64) {
    let value = Bytes::from(vec![b'v'; 100]);
    let put = |number| Put { key: key(number * stride), value: value.clone(), ..Put::default() };
    let success = numbers.map(|number| TxnOperation::Put(put(number))).collect();
    apply(space, &Command::Txn(Txn { success, ..Txn::default() }));
    // Nodes publish a reader after every few entries, and count between them.
    drop(space.reader());
    space.count_keys(STEPS).expect("the engine works");
    if engine.unflushed_bytes() > UNFLUSHED_BYTES_MAX {
        engine.flush().expect("the disk works");
    }
}

fn apply(space: &mut KeySpace, command: &Command) {
    let entry = Entry {
        index: space.applied().next(),
        ballot: Ballot::ZERO,
        origin: Origin::default(),
        kind: EntryKind::Command,
        payload: command.encode(),
    };
    let applied = space.apply(&entry).expect("the engine works");
    applied.expect("it is a command").result.expect("nothing refuses it");
}

/// Reads one page, and returns how long that took.
fn page(space: &KeySpace, first: u64) -> Duration {
    let end = Bytes::from_static(b"synod-bench0");
    let range = synod_mvcc::Range {
        limit: PAGE_KEYS,
        ..synod_mvcc::Range::of(KeyRange::from(key(first)..end))
    };
    let (reader, begun) = (space.reader(), Clock::now());
    let reply = reader.range(&range).expect("the engine works");
    assert!(reply.count >= reply.keys.len() as u64);
    begun.elapsed()
}

fn measure(space: &mut KeySpace, keys: u64, stride: u64) {
    println!("  the first page: {:?}", page(space, 0));
    let (memory, begun, mut longest) = (memory_kib(), Clock::now(), Duration::ZERO);
    while {
        let one = Clock::now();
        let more = space.count_keys(STEPS).expect("the engine works") == KeyCounting::More;
        longest = longest.max(one.elapsed());
        more
    } {}
    let grown = memory_kib().saturating_sub(memory);
    println!("  counting: {:?}, the longest step {longest:?}, {grown} KiB", begun.elapsed());
    // Scattered over all keys from which a whole page follows.
    let places = keys.saturating_sub(PAGE_KEYS).max(1);
    let processor = processor_us();
    let mut took: Vec<_> =
        (0..PAGES).map(|n| page(space, n * 2_147_483_647 % places * stride)).collect();
    took.sort_unstable();
    let processor = (processor_us() - processor) / PAGES;
    println!("  pages: p50 {:?}, processor time {processor} µs", took[took.len() / 2]);
}

/// The processor time of this thread, which other processes hardly change.
fn processor_us() -> u64 {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    times.split_whitespace().next().and_then(|it| it.parse().ok()).unwrap_or(0) / 1000
}

fn memory_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find(|line| line.starts_with("VmRSS"));
    line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok()).unwrap_or(0)
}
