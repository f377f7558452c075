//! Full disks, few file descriptors, and the cost of operations.

use crate::support::{Machine, PAGE, assert_holds, chunk, name, read_whole, store_all};
use synod_chunk_store::{BLOCK_BYTES, Chunk, OPEN_SEGMENTS_MAX, ReadError, StoreError};
use synod_storage::CrashPolicy;

fn chunks(count: u16, length: usize) -> Vec<Chunk> {
    (0..count).map(|id| chunk(id, length)).collect()
}

#[test]
fn a_full_disk_refuses_chunks_until_others_are_freed() {
    let chunks = chunks(9, 5000);
    for capacity in (6 * PAGE..14 * PAGE).step_by(251) {
        let machine = Machine::new(1, 6);
        machine.disk.set_capacity_bytes(Some(capacity));
        let mut store = machine.open().unwrap();
        let stored = chunks.iter().take_while(|chunk| store.append(chunk).is_ok()).count();
        assert!(matches!(store.append(&chunks[stored]), Err(StoreError::Full)), "{capacity}");
        store.sync().unwrap();
        assert_holds(&store, &chunks[..stored]);
        assert_holds(&machine.without_index().open().unwrap(), &chunks[..stored]);
        let free_bytes = store.reader().space().unwrap().free_bytes;
        store.free(&[name(0), name(1)]).unwrap();
        assert!(store.reader().space().unwrap().free_bytes > free_bytes + 3 * PAGE);
        store_all(&mut store, &chunks[stored..=stored]);
        machine.lose_power(CrashPolicy::LoseAll);
        assert_holds(&machine.open().unwrap(), &chunks[2..=stored]);
    }
}

#[test]
fn few_of_many_segments_are_open() {
    let (machine, chunks) = (Machine::new(1, 1), chunks(3 * OPEN_SEGMENTS_MAX as u16, 10));
    let mut store = machine.open().unwrap();
    store_all(&mut store, &chunks);
    assert_holds(&store, &chunks);
    assert_eq!(machine.probe().open_files, OPEN_SEGMENTS_MAX);
}

#[test]
fn three_file_descriptors_are_enough() {
    let (machine, chunks) = (Machine::new(1, 2), chunks(20, 10));
    machine.probe().open_files_max = Some(3);
    let mut store = machine.open().unwrap();
    for count in 1..=chunks.len() {
        store_all(&mut store, &chunks[count - 1..count]);
        assert_holds(&store, &chunks[..count]);
    }
    store.free(&chunks[..11].iter().map(|chunk| chunk.name).collect::<Vec<_>>()).unwrap();
    assert_holds(&machine.without_index().open().unwrap(), &chunks[11..]);
}

#[test]
fn a_lack_of_file_descriptors_is_neither_damage_nor_final() {
    let (machine, chunks) = (Machine::new(1, 2), chunks(5, 10));
    let mut store = machine.open().unwrap();
    store_all(&mut store, &chunks[..4]);
    machine.probe().open_files_max = Some(0);
    assert!(matches!(read_whole(&store.reader(), &name(0)), Err(ReadError::Unavailable(_))));
    store.free(&[name(0)]).unwrap();
    assert_eq!(read_whole(&store.reader(), &name(0)), Err(ReadError::Missing));
    for open_files_max in [0, 1] {
        machine.probe().open_files_max = Some(open_files_max);
        assert!(matches!(store.append(&chunks[4]), Err(StoreError::Full)));
    }
    machine.probe().open_files_max = None;
    store_all(&mut store, &chunks[4..]);
    store.free(&[]).unwrap();
    assert_eq!(machine.segments().len(), 3);
    assert_holds(&store, &chunks[1..]);
    assert_holds(&machine.without_index().open().unwrap(), &chunks[1..]);
}

#[test]
fn a_payload_is_written_without_a_copy() {
    let (machine, chunk) = (Machine::new(1, 1), chunk(1, BLOCK_BYTES));
    machine.open().unwrap().append(&chunk).unwrap();
    assert!(machine.probe().written_from.contains(&chunk.blocks.data.as_ptr().addr()));
}

#[test]
fn a_read_fetches_only_the_header_and_its_blocks() {
    let machine = Machine::new(1, 1);
    let mut store = machine.open().unwrap();
    store_all(&mut store, &[chunk(1, 4 * BLOCK_BYTES)]);
    store.reader().read(&name(1), 2, 1).unwrap();
    assert_eq!(machine.probe().read_bytes, 56 + 4 * 4 + BLOCK_BYTES);
}

#[test]
fn a_start_reads_only_the_payloads_of_the_last_sync() {
    const LENGTH: usize = 30_000;
    let (machine, chunks) = (Machine::new(1, 32), chunks(12, LENGTH));
    let mut store = machine.open().unwrap();
    chunks.chunks(1).for_each(|chunk| store_all(&mut store, chunk));
    machine.lose_power(CrashPolicy::LoseAll);
    let rebuilt = machine.without_index();
    for (machine, read_bytes_max) in [(&machine, LENGTH + 2000), (&rebuilt, LENGTH + 6000)] {
        let store = machine.open().unwrap();
        assert!(std::mem::take(&mut machine.probe().read_bytes) < read_bytes_max);
        assert_holds(&store, &chunks);
        store.close().unwrap();
        machine.probe().read_bytes = 0;
        machine.open().unwrap();
        assert_eq!(machine.probe().read_bytes, 512, "the header of the newest segment");
    }
}

#[test]
fn a_batch_of_frees_costs_one_flush_and_one_sync() {
    let (machine, chunks) = (Machine::new(1, 99), chunks(21, 10));
    let mut store = machine.open().unwrap();
    store_all(&mut store, &chunks);
    let before = machine.disk.operations();
    store.free(&[name(99)]).unwrap();
    store.free(&(0..20).map(name).collect::<Vec<_>>()).unwrap();
    assert_eq!(machine.disk.operations() - before, 1 + 20 + 1, "a flush, the holes, and a sync");
}
