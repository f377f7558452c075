//! The interface of the store, on a disk that works.

use crate::support::{
    Machine, assert_holds, chunk, entry, name, read_whole, segment_path, store_all,
};
use std::ops::Bound::{Excluded, Included, Unbounded};
use synod_chunk_store::{BLOCK_BYTES, Blocks, CHUNK_BYTES_MAX, Chunk, ReadError, StoreError};
use synod_storage::CrashPolicy;

#[test]
fn chunks_are_visible_after_one_sync_for_all() {
    let machine = Machine::new(1, 100);
    let mut store = machine.open().unwrap();
    let (reader, chunks) = (store.reader(), [chunk(1, 1), chunk(2, 5000), chunk(3, 4036)]);
    chunks.iter().for_each(|chunk| store.append(chunk).unwrap());
    assert_eq!(read_whole(&reader, &name(1)), Err(ReadError::Missing));
    assert_holds(&store, &[]);
    let before = machine.disk.operations();
    store.sync().unwrap();
    store.sync().unwrap();
    assert_eq!(machine.disk.operations() - before, 1);
    assert_eq!(reader.find(&name(2)), Ok(Some(entry(&chunks[1]))));
    assert_holds(&store, &chunks);
}

#[test]
fn any_range_of_blocks_is_read_with_its_checksums() {
    let mut store = Machine::new(1, 1).open().unwrap();
    let chunks = [chunk(1, 2 * BLOCK_BYTES + 9), chunk(2, CHUNK_BYTES_MAX)];
    store_all(&mut store, &chunks);
    let data = &chunks[0].blocks.data;
    for (first, count) in (0..3).flat_map(|first| (0..5).map(move |count| (first, count))) {
        let end = data.len().min((first + count) * BLOCK_BYTES);
        let read = store.reader().read(&name(1), first as u32, count as u32).unwrap();
        assert!(read == Blocks::of(data.slice(first * BLOCK_BYTES..end)), "{first}, {count}");
    }
    for first in [3, u32::MAX] {
        assert!(matches!(store.reader().read(&name(1), first, 2), Err(ReadError::Damaged(_))));
    }
    assert_holds(&store, &chunks);
}

#[test]
fn a_chunk_is_written_once() {
    let machine = Machine::new(1, 100);
    let mut store = machine.open().unwrap();
    store.append(&chunk(1, 10)).unwrap();
    let used = machine.disk.used_bytes();
    store_all(&mut store, &[chunk(1, 10)]);
    store_all(&mut store, &[chunk(1, 10)]);
    assert_eq!(machine.disk.used_bytes(), used);
    assert_holds(&store, &[chunk(1, 10)]);
}

#[test]
fn a_list_keeps_to_its_bounds_and_its_limit() {
    let mut store = Machine::new(1, 2).open().unwrap();
    store_all(&mut store, &[5, 1, 4, 2, 3].map(|id| chunk(id, 10)));
    store.set_bookmark(Some(name(9))).unwrap();
    store.free(&[name(3)]).unwrap();
    for (from, to, limit, ids) in [
        (Unbounded, Unbounded, 9, &[1, 2, 4, 5][..]),
        (Excluded(1), Unbounded, 2, &[2, 4]),
        (Included(2), Excluded(5), 9, &[2, 4]),
        (Unbounded, Included(2), 9, &[1, 2]),
        (Included(4), Included(2), 9, &[]),
        (Unbounded, Unbounded, 0, &[]),
    ] {
        let listed = store.reader().list(from.map(name), to.map(name), limit).unwrap();
        assert_eq!(listed, ids.iter().map(|id| entry(&chunk(*id, 10))).collect::<Vec<_>>());
    }
}

#[test]
fn freeing_removes_empty_segments_and_ignores_unknown_and_repeated_names() {
    let machine = Machine::new(1, 2);
    let mut store = machine.open().unwrap();
    store_all(&mut store, &[1, 2, 3, 4].map(|id| chunk(id, 10)));
    store.append(&chunk(5, 10)).unwrap();
    store.free(&[1, 9, 3, 2, 5, 1].map(name)).unwrap();
    assert_holds(&store, &[chunk(4, 10)]);
    assert_eq!(machine.segments(), [segment_path(2)]);
    store_all(&mut store, &[chunk(3, 10)]);
    assert_eq!(machine.segments(), [2, 4].map(segment_path));
    assert_holds(&machine.without_index().open().unwrap(), &[chunk(3, 10), chunk(4, 10)]);
}

#[test]
fn closing_keeps_the_chunks_and_the_bookmark() {
    let machine = Machine::new(1, 2);
    let mut store = machine.open().unwrap();
    assert_eq!(store.reader().bookmark(), Ok(None));
    store.append(&chunk(1, 10)).unwrap();
    store.set_bookmark(Some(name(7))).unwrap();
    store.close().unwrap();
    machine.lose_power(CrashPolicy::LoseAll);
    let mut store = machine.open().unwrap();
    assert_holds(&store, &[chunk(1, 10)]);
    assert_eq!(store.reader().bookmark(), Ok(Some(name(7))));
    store.set_bookmark(None).unwrap();
    assert_eq!(store.reader().bookmark(), Ok(None));
}

#[test]
fn a_chunk_that_could_not_be_read_again_is_refused() {
    let without_checksums = Blocks { checksums: Vec::new(), ..chunk(1, 10).blocks };
    let too_large = Blocks::of(vec![0; CHUNK_BYTES_MAX + 1].into());
    for blocks in [chunk(1, 0).blocks, too_large, without_checksums] {
        let machine = Machine::new(1, 2);
        let appended = machine.open().unwrap().append(&Chunk { name: name(1), slot: 0, blocks });
        assert!(matches!(appended, Err(StoreError::Failed(_))));
        assert_eq!(machine.segments(), [""; 0]);
    }
}

#[test]
fn a_failed_sync_is_final() {
    let machine = Machine::new(1, 9);
    let mut store = machine.open().unwrap();
    store.append(&chunk(1, 10)).unwrap();
    machine.disk.fail_next_sync();
    for result in [store.sync(), store.sync(), store.append(&chunk(2, 10)), store.free(&[])] {
        assert!(result.unwrap_err().to_string().contains(&segment_path(1)));
    }
    assert_holds(&store, &[]);
}
