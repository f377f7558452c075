//! Compressed tables: only on request, readable with any options, and checked like the others.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::golden::copy_directory;
use std::path::Path;
use synod_storage::{Compression, Engine, LsmEngine, LsmOptions, WriteBatch};

const KEYS: u8 = 100;
const VALUE_BYTES: usize = 1000;
const PLAIN_BYTES: u64 = KEYS as u64 * VALUE_BYTES as u64;

fn open(directory: &Path, compression: Compression) -> LsmEngine {
    LsmEngine::open(directory, &LsmOptions::default().compressed(compression)).unwrap()
}

/// Writes keys of one byte, whose values repeat that byte, and flushes.
fn fill(engine: &LsmEngine) {
    let mut batch = WriteBatch::default();
    (0..KEYS).for_each(|key| batch.put(vec![key], vec![key; VALUE_BYTES]));
    engine.write(batch).unwrap();
    engine.flush().unwrap();
}

fn assert_whole(engine: &LsmEngine) {
    let view = engine.view();
    (0..KEYS)
        .for_each(|key| assert_eq!(view.get(&[key]).unwrap().unwrap(), vec![key; VALUE_BYTES]));
}

/// The library's default compresses what merges write, which released nodes could not read.
#[test]
fn a_rewrite_uses_the_compression_of_the_latest_start() {
    let directory = tempfile::tempdir().unwrap();
    fill(&open(directory.path(), Compression::None));
    for compression in [Compression::None, Compression::Lz4, Compression::None] {
        let engine = open(directory.path(), compression);
        assert_whole(&engine);
        // A rewrite merges only if something was removed.
        let mut batch = WriteBatch::default();
        batch.remove("absent");
        engine.write(batch).unwrap();
        let (sender, receiver) = std::sync::mpsc::channel();
        engine.rewrite(Box::new(move |result| sender.send(result).unwrap()));
        receiver.recv().unwrap().unwrap();
        assert_whole(&engine);
        match compression {
            Compression::None => assert!(engine.disk_bytes() > PLAIN_BYTES),
            Compression::Lz4 => assert!(engine.disk_bytes() < PLAIN_BYTES / 5),
        }
    }
}

#[test]
fn a_flipped_bit_in_a_compressed_block_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    fill(&open(directory.path(), Compression::Lz4));
    let table = directory.path().join("tables/0");
    let mut bytes = std::fs::read(&table).unwrap();
    // The first block begins the file, with a header of 33 bytes.
    bytes[40] ^= 1;
    std::fs::write(&table, bytes).unwrap();
    let error = open(directory.path(), Compression::Lz4).view().get(&[0]).unwrap_err();
    assert!(error.to_string().contains("tables/0"), "{error}");
}

#[test]
fn the_golden_engine_opens_whole() {
    let golden = Path::new("tests/golden/engine-v3-lz4");
    if std::env::var_os("SYNOD_WRITE_GOLDEN").is_some() && !golden.exists() {
        fill(&open(golden, Compression::Lz4));
    }
    let directory = tempfile::tempdir().unwrap();
    copy_directory(golden, directory.path());
    let engine = open(directory.path(), Compression::None);
    assert_whole(&engine);
    assert!(engine.disk_bytes() < PLAIN_BYTES / 5);
}
