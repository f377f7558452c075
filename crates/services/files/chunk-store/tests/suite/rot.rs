//! Damaged segments: the store opens, returns no wrong bytes, and takes new copies.

use crate::support::{
    Machine, PAGE, assert_holds, chunk, name, read_whole, segment_path, store_all,
};
use std::ops::Range;
use synod_chunk_store::{BLOCK_BYTES, Blocks, Chunk, ChunkStore, ReadError};
use synod_storage::{CrashPolicy, MemoryEngine};
use synod_testkit::budget;

const LENGTH: usize = 100;
const RECORD_BYTES: u64 = 60 + LENGTH as u64;
const SEGMENT_HEADER_BYTES: u64 = 512;

/// What a start knows of the segments.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Start {
    AfterClose,
    AfterCrash,
    WithoutIndex,
}

const STARTS: [Start; 3] = [Start::AfterClose, Start::AfterCrash, Start::WithoutIndex];

/// Stores chunks 0 and 1 in segment 1, and 2 and 3 in segment 2, each with its own sync.
fn stopped_machine(start: Start) -> (Machine, [Chunk; 4]) {
    let mut machine = Machine::new(1, 2);
    let (mut store, chunks) = (machine.open().unwrap(), [0, 1, 2, 3].map(|id| chunk(id, LENGTH)));
    chunks.chunks(1).for_each(|chunk| store_all(&mut store, chunk));
    match start {
        Start::AfterClose => store.close().unwrap(),
        Start::AfterCrash => {}
        Start::WithoutIndex => machine.index = MemoryEngine::new(),
    }
    machine.lose_power(CrashPolicy::LoseAll);
    (machine, chunks)
}

/// Returns the positions of the chunks that the store cannot return intact.
fn unusable(store: &ChunkStore, chunks: &[Chunk]) -> Vec<usize> {
    let is_usable = |chunk: &Chunk| match read_whole(&store.reader(), &chunk.name) {
        Ok(blocks) => {
            assert!(blocks == chunk.blocks || !blocks.is_intact(), "wrong bytes pass");
            blocks.is_intact()
        }
        Err(ReadError::Missing | ReadError::Damaged(_)) => false,
        Err(error) => panic!("{error}"),
    };
    (0..chunks.len()).filter(|position| !is_usable(&chunks[*position])).collect()
}

/// Checks that exactly the `expected` chunks are unusable, and replaces them as a node would.
#[track_caller]
fn assert_repairs(machine: &Machine, chunks: &[Chunk], expected: Range<usize>, case: &str) {
    let mut store = machine.open().unwrap();
    assert_eq!(unusable(&store, chunks), expected.clone().collect::<Vec<_>>(), "{case}");
    for chunk in &chunks[expected] {
        store.free(&[chunk.name]).unwrap();
        store.append(chunk).unwrap();
    }
    store.sync().unwrap();
    assert_holds(&store, chunks);
}

#[test]
fn a_flipped_bit_costs_only_what_it_hits() {
    let bits = |offset: u64| budget(offset % 8..offset % 8 + 1, 0..8);
    for (start, segment) in STARTS.into_iter().flat_map(|start| [(start, 1), (start, 2)]) {
        let first = 2 * (segment as usize - 1);
        for offset in 0..2 * PAGE + RECORD_BYTES {
            let hit = match (offset / PAGE, offset % PAGE) {
                (0, ..SEGMENT_HEADER_BYTES) if start == Start::WithoutIndex => first..first + 2,
                (1, ..RECORD_BYTES) => first..first + 1,
                (2, _) => first + 1..first + 2,
                (0, ..SEGMENT_HEADER_BYTES) => 0..0,
                _padding if offset.is_multiple_of(budget(101, 1)) => 0..0,
                _ => continue,
            };
            for bit in bits(offset) {
                let (machine, chunks) = stopped_machine(start);
                machine.disk.flip_bit(&segment_path(segment), offset, bit as u8).unwrap();
                let case = format!("{start:?}, segment {segment}, byte {offset}, bit {bit}");
                assert_repairs(&machine, &chunks, hit.clone(), &case);
            }
        }
    }
}

#[test]
fn a_truncated_or_missing_segment_costs_only_its_chunks() {
    for start in STARTS {
        for (length, hit) in [(2 * PAGE + 70, 1..2), (PAGE + 9, 0..2), (9, 0..2), (0, 0..2)] {
            let (machine, chunks) = stopped_machine(start);
            machine.disk.cut_file(&segment_path(1), length).unwrap();
            assert_repairs(&machine, &chunks, hit, &format!("{start:?}, {length} bytes"));
        }
        let (machine, chunks) = stopped_machine(start);
        machine.disk.lose_file(&segment_path(2)).unwrap();
        assert_repairs(&machine, &chunks, 2..4, &format!("{start:?}"));
    }
}

#[test]
fn a_record_is_invalid_at_another_offset_and_in_another_segment() {
    for start in STARTS {
        let (machine, chunks) = stopped_machine(start);
        machine.disk.misdirect(&segment_path(1), 2 * PAGE, PAGE, PAGE).unwrap();
        assert_repairs(&machine, &chunks, 0..1, &format!("{start:?}"));
        let (machine, chunks) = stopped_machine(start);
        let other = machine.disk.contents(&segment_path(2)).unwrap();
        machine.disk.install_file(&segment_path(1), &other);
        assert_repairs(&machine, &chunks, 0..2, &format!("{start:?}"));
    }
}

#[test]
fn a_damaged_block_leaves_the_other_blocks_usable_even_after_a_rebuild() {
    let machine = Machine::new(1, 1);
    let chunks = [chunk(1, 3 * BLOCK_BYTES), chunk(2, 1)];
    store_all(&mut machine.open().unwrap(), &chunks);
    machine.disk.flip_bit(&segment_path(1), 2 * PAGE + BLOCK_BYTES as u64, 0).unwrap();
    let reader = machine.without_index().open().unwrap().reader();
    assert_eq!(read_whole(&reader, &name(1)).unwrap().intact_blocks(), 1);
    let last = Blocks::of(chunks[0].blocks.data.slice(2 * BLOCK_BYTES..));
    assert!(reader.read(&name(1), 2, 1).unwrap() == last);
}

#[test]
fn an_unreadable_sector_hides_no_other_record_and_erases_nothing() {
    let machine = Machine::new(1, 9);
    let (mut store, chunks) = (machine.open().unwrap(), [0, 1, 2, 3].map(|id| chunk(id, LENGTH)));
    store_all(&mut store, &chunks);
    store.free(&[name(0)]).unwrap();
    for (pages, hit) in [(3..4, &[0, 2][..]), (4..5, &[0, 3]), (1..5, &[0, 1, 2, 3])] {
        let machine = machine.without_index();
        machine.probe().unreadable = pages.start * PAGE..pages.end * PAGE;
        assert_eq!(unusable(&machine.open().unwrap(), &chunks), hit);
        assert_holds(&machine.without_index().open().unwrap(), &chunks[1..]);
    }
}

#[test]
fn a_payload_cannot_pass_as_a_record_without_the_salt() {
    let forged = |salt| {
        let mut machine = Machine::new(1, 9);
        machine.options.salt = Some(salt);
        store_all(&mut machine.open().unwrap(), &[chunk(8, LENGTH), chunk(9, LENGTH)]);
        // As the first payload of a segment, this puts the record of chunk 9 at its own offset.
        machine.disk.contents(&segment_path(1)).unwrap().split_off(PAGE as usize + 60)
    };
    for (salt, passes) in [(7, true), (8, false)] {
        let mut machine = Machine::new(1, 9);
        machine.options.salt = Some(salt);
        machine.probe().cannot_punch = true;
        let mut store = machine.open().unwrap();
        let carrier = Chunk { name: name(1), slot: 0, blocks: Blocks::of(forged(7).into()) };
        store_all(&mut store, &[carrier, chunk(2, LENGTH)]);
        store.free(&[name(1)]).unwrap();
        let rebuilt = machine.without_index().open().unwrap();
        assert_eq!(rebuilt.reader().find(&name(9)).unwrap().is_some(), passes);
    }
}

#[test]
fn a_rebuild_frees_the_older_of_two_copies() {
    let (machine, chunks) = stopped_machine(Start::AfterClose);
    let away = machine.disk.contents(&segment_path(1)).unwrap();
    machine.disk.lose_file(&segment_path(1)).unwrap();
    assert_repairs(&machine, &chunks, 0..2, "a missing segment");
    machine.disk.install_file(&segment_path(1), &away);
    let machine = machine.without_index();
    let mut store = machine.open().unwrap();
    assert_holds(&store, &chunks);
    assert!(!machine.segments().contains(&segment_path(1)));
    store.free(&[name(0)]).unwrap();
    assert_holds(&machine.without_index().open().unwrap(), &chunks[1..]);
}
