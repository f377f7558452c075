//! Whatever happens to one file of an engine, it returns what was written, or reports damage.

use crate::{BLOB_BYTES_MIN, Engine, EngineError, LsmEngine, LsmOptions, WriteBatch};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};

/// The bytes at each end of a large file that are flipped. Its headers and metadata are there.
const EDGE_BYTES: usize = 1500;

type Contents = Vec<(Bytes, Bytes)>;

/// An engine with two tables, a blob file and a segment of extents.
struct Sample {
    files: BTreeMap<PathBuf, Vec<u8>>,
    contents: Contents,
}

fn options() -> LsmOptions {
    let options = LsmOptions::new(1 << 20, 16).with_blobs();
    options.allow_extents();
    options
}

fn read_all(engine: &LsmEngine) -> Result<Contents, EngineError> {
    engine.view().scan((Bound::Unbounded, Bound::Excluded(vec![0xfe].into()))).collect()
}

fn rewrite(engine: &LsmEngine) -> Result<(), EngineError> {
    let (sender, receiver) = std::sync::mpsc::channel();
    engine.rewrite(Box::new(move |result| sender.send(result).unwrap()));
    receiver.recv().unwrap()
}

fn files_below(root: &Path, directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.append(&mut files_below(root, &path));
        } else {
            files.insert(path.strip_prefix(root).unwrap().to_owned(), fs::read(&path).unwrap());
        }
    }
    files
}

impl Sample {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let engine = LsmEngine::open(directory.path(), &options()).unwrap();
        let mut batch = WriteBatch::default();
        batch.put("large", vec![7; BLOB_BYTES_MIN as usize]);
        batch.put("replaced", "old");
        for offset in 0..3 {
            // The key of a batch of messages.
            let key = [&[0; 8][..], &[0xff; 8], &[1; 21], &[offset]].concat();
            batch.put(key, vec![offset; 30_000]);
        }
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        let mut batch = WriteBatch::default();
        batch.put("replaced", "new");
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        let contents = read_all(&engine).unwrap();
        drop(engine);

        // Opening removes the earlier lists.
        drop(LsmEngine::open(directory.path(), &options()).unwrap());
        let files = files_below(directory.path(), directory.path());
        for folder in ["tables", "blobs", "extents"] {
            assert!(files.keys().any(|path| path.starts_with(folder)), "no file in {folder}");
        }
        Self { files, contents }
    }

    /// Opens, reads and merges a copy in which one file has other bytes, or is missing.
    fn check(&self, damaged: &Path, bytes: Option<&[u8]>, how: &str) {
        let directory = tempfile::tempdir().unwrap();
        for (path, intact) in &self.files {
            let copy = directory.path().join(path);
            fs::create_dir_all(copy.parent().unwrap()).unwrap();
            if let Some(bytes) = if path == damaged { bytes } else { Some(&intact[..]) } {
                fs::write(copy, bytes).unwrap();
            }
        }
        let case = format!("{}, {how}", damaged.display());
        let engine = match LsmEngine::open_or_diagnose(directory.path(), &options()) {
            Ok(engine) => engine,
            Err(failure) => return assert!(failure.is_damage, "{case}: {}", failure.error),
        };
        let read_twice = || {
            assert!(read_all(&engine)? == self.contents, "{case}: wrong data");
            rewrite(&engine)?;
            assert!(read_all(&engine)? == self.contents, "{case}: wrong data after a merge");
            Ok::<_, EngineError>(())
        };
        if let Err(error) = read_twice() {
            assert!(engine.damage().is_some(), "{case}: {error}");
        }
    }

    fn flip_each_byte(&self, is_chosen: impl Fn(&Path) -> bool) {
        for (path, intact) in self.files.iter().filter(|(path, _)| is_chosen(path)) {
            let is_at_edge = |at: &usize| *at < EDGE_BYTES || at + EDGE_BYTES >= intact.len();
            for at in (0..intact.len()).filter(is_at_edge) {
                let mut bytes = intact.clone();
                bytes[at] ^= 1 << (at % 8);
                self.check(path, Some(&bytes), &format!("flipped at {at}"));
            }
        }
    }
}

fn is_list(path: &Path) -> bool {
    path.components().count() == 1
}

#[test]
fn a_file_that_is_halved_emptied_or_deleted_is_damage() {
    let sample = Sample::new();
    for (path, intact) in &sample.files {
        sample.check(path, Some(&intact[..intact.len() / 2]), "halved");
        sample.check(path, Some(&[]), "emptied");
        sample.check(path, None, "deleted");
    }
}

#[test]
fn no_flipped_bit_in_the_list_of_files_changes_the_data() {
    Sample::new().flip_each_byte(is_list);
}

#[test]
#[ignore = "slow set: it opens ten thousand engines"]
fn no_flipped_bit_in_a_table_a_blob_file_or_an_extent_changes_the_data() {
    Sample::new().flip_each_byte(|path| !is_list(path));
}
