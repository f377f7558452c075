//! Large values in blob files: who has them, their bytes, their damage, and when their space is free.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::golden::copy_directory;
use std::path::{Path, PathBuf};
use synod_storage::{BLOB_BYTES_MIN, Engine, LsmEngine, LsmOptions, WriteBatch};

const VALUE_BYTES: usize = BLOB_BYTES_MIN as usize;

fn open(directory: &Path) -> LsmEngine {
    LsmEngine::open(directory, &LsmOptions::default().with_blobs()).unwrap()
}

/// Writes keys of one byte, whose values repeat that byte, and flushes.
fn put(engine: &LsmEngine, keys: impl IntoIterator<Item = u8>) {
    let mut batch = WriteBatch::default();
    keys.into_iter().for_each(|key| batch.put(vec![key], vec![key; VALUE_BYTES]));
    engine.write(batch).unwrap();
    engine.flush().unwrap();
}

fn rewrite(engine: &LsmEngine) {
    let (sender, receiver) = std::sync::mpsc::channel();
    engine.rewrite(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap().unwrap();
}

fn blob_files(directory: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(directory.join("blobs")).into_iter().flatten();
    let mut files: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}

#[test]
fn an_engine_that_exists_without_blob_files_gets_none() {
    let directory = tempfile::tempdir().unwrap();
    put(&LsmEngine::open(directory.path(), &LsmOptions::default()).unwrap(), [1]);
    let engine = open(directory.path());
    put(&engine, [2]);
    assert!(!directory.path().join("blobs").exists());
    assert_eq!(engine.view().get(&[1]).unwrap().unwrap(), vec![1; VALUE_BYTES]);
}

/// Views read records by this layout, so another one in a new version of the library must not go unnoticed.
#[test]
fn a_record_has_the_documented_bytes_and_its_damage_names_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    put(&engine, [9]);
    let [file] = &blob_files(directory.path())[..] else { panic!("a flush writes one") };
    let mut bytes = std::fs::read(file).unwrap();
    let lengths = [1, 0, 0, 0x80, 0, 0, 0, 0x80, 0, 0];
    assert_eq!((&bytes[..4], &bytes[28..38], bytes[38]), (&b"BLOB"[..], &lengths[..], 9));
    bytes[1000] ^= 1;
    std::fs::write(file, bytes).unwrap();
    let error = engine.view().get(&[9]).unwrap_err().0;
    assert!(error.contains(&format!("{} is damaged", file.display())), "{error}");
    assert_eq!(engine.damage().unwrap().0, error);
}

#[test]
fn small_blob_files_do_not_pile_up() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    (0..60).for_each(|key| put(&engine, [key]));
    rewrite(&engine);
    drop(engine);
    assert!(blob_files(directory.path()).len() <= 16);
    let view = open(directory.path()).view();
    assert!((0..60).all(|key| view.get(&[key]).unwrap().unwrap() == vec![key; VALUE_BYTES]));
}

#[test]
fn merges_copy_no_large_value_and_a_rewrite_frees_those_that_no_view_reads() {
    let directory = tempfile::tempdir().unwrap();
    let engine = open(directory.path());
    let remove = |keys: &[u8]| {
        let mut batch = WriteBatch::default();
        keys.iter().for_each(|key| batch.remove(vec![*key]));
        engine.write(batch).unwrap();
        rewrite(&engine);
    };
    (0..8).for_each(|run| put(&engine, [run, run + 10, run + 20, run + 30]));
    let written = blob_files(directory.path());
    remove(&[99]);
    assert_eq!((blob_files(directory.path()), written.len()), (written, 8));

    let view = engine.view();
    remove(&(0..37).collect::<Vec<_>>());
    assert_eq!(view.get(&[10]).unwrap().unwrap(), vec![10; VALUE_BYTES]);
    assert!(engine.disk_bytes() < 2 * VALUE_BYTES as u64, "{}", engine.disk_bytes());
    drop((view, engine));
    assert_eq!(blob_files(directory.path()).len(), 1);
    assert_eq!(open(directory.path()).view().get(&[37]).unwrap().unwrap(), vec![37; VALUE_BYTES]);
}

/// The files contain the time of their writing, so they are read, not compared.
#[test]
fn the_golden_engine_opens_whole() {
    let golden = Path::new("tests/golden/engine-v3");
    if std::env::var_os("SYNOD_WRITE_GOLDEN").is_some() && !golden.exists() {
        let (engine, mut batch) = (open(golden), WriteBatch::default());
        batch.put("small", "value");
        engine.write(batch).unwrap();
        put(&engine, *b"a");
    }
    let directory = tempfile::tempdir().unwrap();
    copy_directory(golden, directory.path());
    let view = open(directory.path()).view();
    assert_eq!(view.get(b"a").unwrap().unwrap(), vec![b'a'; VALUE_BYTES]);
    assert_eq!(view.get(b"small").unwrap().unwrap(), "value");
}

#[test]
fn the_golden_engine_with_extents_opens_whole() {
    let key = |number: u8| [&[0; 8][..], &[0xff; 8], &[1; 21], &[number]].concat();
    let golden = Path::new("tests/golden/engine-v4");
    if std::env::var_os("SYNOD_WRITE_GOLDEN").is_some() && !golden.exists() {
        let options = LsmOptions::default().with_blobs();
        options.allow_extents();
        let engine = LsmEngine::open(golden, &options).unwrap();
        // An extent, and then a tail.
        for numbers in [0..2, 2..3] {
            let mut batch = WriteBatch::default();
            numbers.for_each(|number| batch.put(key(number), vec![number; VALUE_BYTES]));
            engine.write(batch).and_then(|()| engine.flush()).unwrap();
        }
    }
    let directory = tempfile::tempdir().unwrap();
    copy_directory(golden, directory.path());
    assert!(directory.path().join("extents/0").exists());
    let view = open(directory.path()).view();
    assert!((0..3).all(|it| view.get(&key(it)).unwrap().unwrap() == vec![it; VALUE_BYTES]));
}
