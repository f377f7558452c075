//! The store on the real file system, with the on-disk engine.

use crate::support::{assert_holds, chunk, name, read_whole, segment_path, store_all};
use std::fs;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Barrier;
use synod_chunk_store::{Chunk, ChunkStore, ReadError};

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|item| item.unwrap().path());
    let mut files: Vec<_> = paths
        .flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] })
        .collect();
    files.sort();
    files
}

#[test]
fn a_store_that_was_not_closed_has_its_synced_chunks() {
    let directory = tempfile::tempdir().unwrap();
    let chunks = [chunk(1, 100_000), chunk(2, 1)];
    for chunk in chunks.chunks(1) {
        store_all(&mut ChunkStore::open_directory(directory.path()).unwrap(), chunk);
    }
    let store = ChunkStore::open_directory(directory.path()).unwrap();
    assert_holds(&store, &chunks);
    assert!(store.reader().space().unwrap().free_bytes > 0);
}

#[cfg(target_os = "linux")]
#[test]
fn freeing_returns_the_space_to_the_file_system() {
    use crate::support::PAGE;
    use std::os::unix::fs::MetadataExt;

    let directory = tempfile::tempdir().unwrap();
    let mut store = ChunkStore::open_directory(directory.path()).unwrap();
    let chunks = [chunk(1, 10), chunk(2, 1 << 20), chunk(3, 10), chunk(4, 1 << 20)];
    store_all(&mut store, &chunks);
    let path = directory.path().join(segment_path(1));
    let allocated = || path.metadata().unwrap().blocks() * 512;
    assert!(allocated() > 2 << 20);
    store.free(&[name(2), name(4)]).unwrap();
    assert!(allocated() <= 32 * PAGE, "{} bytes", allocated());
    assert_holds(&store, &[chunk(1, 10), chunk(3, 10)]);
    store.free(&[name(1), name(3)]).unwrap();
    assert!(!path.exists());
}

#[test]
fn an_index_that_is_lost_or_unreadable_is_rebuilt() {
    let damages: [fn(&Path); 4] = [
        |index| fs::remove_dir_all(index).unwrap(),
        |index| fs::remove_file(index.join("current")).unwrap(),
        |index| fs::remove_dir_all(index.join("tables")).unwrap(),
        |index| {
            let tables = files_below(&index.join("tables"));
            tables.iter().for_each(|table| fs::write(table, [7; 100]).unwrap());
        },
    ];
    for damage in damages {
        let directory = tempfile::tempdir().unwrap();
        let mut store = ChunkStore::open_directory(directory.path()).unwrap();
        store_all(&mut store, &[chunk(1, 10), chunk(2, 600_000), chunk(3, 10)]);
        store.free(&[name(2)]).unwrap();
        store.close().unwrap();
        damage(&directory.path().join("index"));
        for _ in 0..2 {
            let store = ChunkStore::open_directory(directory.path()).unwrap();
            assert_holds(&store, &[chunk(1, 10), chunk(3, 10)]);
        }
        assert!(!directory.path().join("index.old").exists());
    }
}

#[test]
fn damage_that_a_start_does_not_see_is_gone_after_the_next_one() {
    let directory = tempfile::tempdir().unwrap();
    let chunks: Vec<_> = (1..=2000).map(|number| chunk(number, 10)).collect();
    let mut store = ChunkStore::open_directory(directory.path()).unwrap();
    store_all(&mut store, &chunks);
    store.close().unwrap();
    let tables = files_below(&directory.path().join("index/tables"));
    let table = tables.iter().max_by_key(|table| fs::metadata(table).unwrap().len()).unwrap();
    let mut bytes = fs::read(table).unwrap();
    let middle = bytes.len() / 3;
    bytes[middle] ^= 1;
    fs::write(table, bytes).unwrap();

    let store = ChunkStore::open_directory(directory.path()).unwrap();
    let listed = store.reader().list(Bound::Unbounded, Bound::Unbounded, usize::MAX);
    assert!(matches!(listed, Err(ReadError::Failed(_))), "the start has seen the damage");
    drop(store);
    assert_holds(&ChunkStore::open_directory(directory.path()).unwrap(), &chunks);
}

#[test]
fn readers_get_no_wrong_bytes_while_chunks_are_freed() {
    const READERS: usize = 2;
    let directory = tempfile::tempdir().unwrap();
    let mut store = ChunkStore::open_directory(directory.path()).unwrap();
    let chunks: Vec<Chunk> = (0..8).map(|id| chunk(id, 70_000)).collect();
    store_all(&mut store, &chunks);
    let (reader, start) = (store.reader(), Barrier::new(READERS + 1));
    let read_until_freed = |chunk: &Chunk| {
        loop {
            match read_whole(&reader, &chunk.name) {
                Ok(blocks) => assert!(blocks == chunk.blocks || !blocks.is_intact()),
                Err(error) => break assert_eq!(error, ReadError::Missing),
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..READERS {
            scope.spawn(|| {
                start.wait();
                chunks.iter().for_each(read_until_freed);
            });
        }
        start.wait();
        chunks.iter().for_each(|chunk| store.free(&[chunk.name]).unwrap());
    });
}

#[test]
fn segments_that_vanish_or_shrink_are_noticed_while_they_are_open() {
    let damages: [fn(&Path); 3] = [
        |segment| fs::remove_file(segment).unwrap(),
        |segment| fs::remove_dir_all(segment.parent().unwrap()).unwrap(),
        |segment| fs::File::options().write(true).open(segment).unwrap().set_len(50_000).unwrap(),
    ];
    for damage in damages {
        let directory = tempfile::tempdir().unwrap();
        let mut store = ChunkStore::open_directory(directory.path()).unwrap();
        let (chunks, reader) = ([chunk(1, 100_000)], store.reader());
        let found = || (reader.has_lost_bytes().unwrap(), reader.is_cut_off(&name(1)).unwrap());
        store_all(&mut store, &chunks);
        assert_holds(&store, &chunks);
        assert_eq!(found(), (false, false));
        damage(&directory.path().join(segment_path(1)));
        assert_eq!([found(), found()], [(true, true), (false, true)]);
        store.begin_anew().unwrap();
        store.free(&[name(1)]).unwrap();
        store_all(&mut store, &chunks);
        assert_eq!(found(), (false, false));
        assert_holds(&store, &chunks);
    }
}
