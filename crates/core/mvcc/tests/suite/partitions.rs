//! Partitions agree with their reference model through crashes and snapshots, and a snapshot sends only what its receiver lacks.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use crate::common::rig::{GROUP, Rig, Step, Verdict, same};
use bytes::Bytes;
use proptest::prelude::*;
use std::ops::{Bound, Range};
use std::sync::Arc;
use synod_mvcc::{
    Append, Command, Compaction, DatedBatch, KeySpace, KeySpaceFault, KeySpaceOptions,
    KeySpaceStore, Marker, PartitionCommand, Reader, SnapshotChunk,
};
use synod_partitions::{Batch, BatchRecipe, PartitionId, Sequence, Serial, TopicId};
use synod_storage::{Engine, Generation, MemoryEngine, StateStore, StateView};

/// The size of the batches of [`append`].
const BATCH_BYTES: usize = 1061;

fn id(number: u8) -> PartitionId {
    PartitionId { topic: TopicId([number / 2; 16]), index: (number % 2).into() }
}

fn batch(records: u32, sequence: Option<Sequence>, body: &[u8]) -> Batch {
    BatchRecipe { records, timestamp_ms: body.len() as i64, sequence, body }.batch()
}

fn append(rig: &mut Rig, partition: u8, count: usize) {
    let batches = vec![(id(partition), batch(2, None, &[partition; 1000])); count];
    rig.apply(&PartitionCommand::Append(Append::new(1, batches)).into()).unwrap();
}

/// Keeps those of the first eight offsets of a range whose bits are set.
fn compaction(
    partition: PartitionId,
    version: u64,
    offsets: Range<i64>,
    kept: u8,
) -> PartitionCommand {
    let dated = |first_offset| {
        let batch = batch(1, None, &[2; 30]);
        DatedBatch {
            first_offset,
            arrival_ms: 1,
            max_timestamp_ms: 1,
            tombstones_since_ms: None,
            batch,
        }
    };
    let batches = offsets
        .clone()
        .take(8)
        .filter(|it| kept >> (it - offsets.start) & 1 == 1)
        .map(dated)
        .collect();
    PartitionCommand::Compact(Box::new(Compaction {
        partition,
        version,
        offsets,
        batches,
        tombstones_since_ms: None,
    }))
}

pub(crate) fn command() -> impl Strategy<Value = PartitionCommand> {
    let partition = || (0..4_u8).prop_map(id);
    let sequence = (0..2_i64, 0..2_i16, 0..4).prop_map(|(producer, epoch, first)| Sequence {
        producer,
        epoch,
        first,
    });
    let one = (1..3_u32, prop::option::weighted(0.7, sequence), 0..40_usize);
    let one = one.prop_map(|(records, sequence, bytes)| batch(records, sequence, &vec![1; bytes]));
    let batches = prop::collection::vec((partition(), one), 1..5);
    let numbers = |most: i64| prop::collection::vec((partition(), -1..most), 1..3);
    let within =
        (partition(), 0..2_i64, 0..3, 1..4_u64).prop_map(|(id, producer, first, number)| {
            let batches = vec![(
                id,
                batch(1, Some(Sequence { producer, epoch: 0, first }), b"").transactional(),
            )];
            PartitionCommand::Resume(Append { time_ms: 1, batches, transactions: vec![number] })
        });
    let marker = (0..2_i64, 1..4_u64, any::<bool>(), prop::collection::vec(partition(), 1..4))
        .prop_map(|(producer, number, commits, partitions)| Marker {
            producer,
            serial: Serial { epoch: 0, number },
            commits,
            partitions,
        });
    prop_oneof![
        20 => within,
        10 => (0..9_i64, prop::collection::vec(marker, 1..3))
            .prop_map(|(time_ms, markers)| PartitionCommand::EndTransactions { time_ms, markers }),
        15 => (partition(), 0..2_u64, 0..4_i64, 0..8_i64, any::<u8>())
            .prop_map(|(id, version, start, length, kept)| compaction(id, version, start..start + length, kept)),
        5 => (0..9_i64, batches.clone()).prop_map(|(time_ms, batches)| PartitionCommand::Resume(Append::new(time_ms, batches))),
        30 => (0..9_i64, batches).prop_map(|(time_ms, batches)| PartitionCommand::Append(Append::new(time_ms, batches))),
        6 => numbers(12).prop_map(PartitionCommand::Trim),
        3 => (0..12_i64, numbers(2))
            .prop_map(|(idle_since_ms, producers)| PartitionCommand::ForgetProducers { idle_since_ms, producers }),
        2 => numbers(9).prop_map(PartitionCommand::RewindArrivals),
        1 => partition().prop_map(|it| PartitionCommand::DropTopic(it.topic)),
        // It removes no mark, since later appends would follow.
        1 => (0..9_i64, partition())
            .prop_map(|(now_ms, it)| PartitionCommand::AgeMarks { now_ms, oldest_ms: 0, topics: vec![it.topic] }),
    ]
}

fn compare(rig: &Rig) -> Verdict {
    let reader = rig.reader();
    for id in (0..4).map(id) {
        let (partition, (start, end, mut batches)) =
            (reader.partition(id).unwrap(), rig.model.partition(id));
        same("the offsets", &(partition.start, partition.end), &(start, end))?;
        let size = |batches: &[synod_mvcc::StoredBatch]| {
            batches.iter().map(|it| it.batch.bytes().len()).sum::<usize>()
        };
        same("the size", &(partition.bytes as usize), &size(&batches))?;
        let (stable_end, aborted) = rig.model.transactions_in(id);
        same("the last stable offset", &partition.stable_end(), &stable_end)?;
        for offset in partition.dirty_start()..stable_end {
            let overlap =
                aborted.iter().filter(|it| (it.first_offset..=it.marker_offset).contains(&offset));
            same(
                "aborts",
                &reader.aborted_transactions(id, offset..offset + 1),
                &Ok(overlap.copied().collect()),
            )?;
        }
        for offset in start..end {
            batches.retain(|it| it.first_offset + i64::from(it.batch.records()) > offset);
            let is_clean = |at: usize| batches[at].first_offset < partition.clean.end;
            let fitting = (2..=batches.len())
                .take_while(|count| {
                    size(&batches[..*count]) <= 250 && is_clean(count - 1) == is_clean(0)
                })
                .last()
                .unwrap_or(1);
            same("a read", &reader.batches(id, offset, 250), &Ok(batches[..fitting].to_vec()))?;
            let found = reader.search_batches(id, &|place| place.last_offset >= offset).unwrap();
            same(
                "a search",
                &found.map(|place| place.first_offset()),
                &Some(batches[0].first_offset),
            )?;
        }
    }
    Ok(())
}

fn stored_batches(engine: &MemoryEngine) -> usize {
    let first = [GROUP.0.to_be_bytes(), u64::MAX.to_be_bytes()].concat();
    engine.view().scan((Bound::Included(first.into()), Bound::Unbounded)).count()
}

fn records_of_kind(reader: &Reader, kind: &str) -> usize {
    reader.count_records().unwrap().get(kind).map_or(0, |count| *count as usize)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn partitions_agree_with_their_model(steps in prop::collection::vec((command(), 0..16), 1..40)) {
        let mut rig = Rig::new(KeySpaceOptions::default());
        for (command, then) in steps {
            rig.apply(&command.into()).map_err(TestCaseError::fail)?;
            match then {
                0 => rig.take(&Step::Crash).unwrap(),
                1 => rig.take(&Step::Snapshot(200)).unwrap(),
                2 => rig.engine.flush().unwrap(),
                3 => drop(rig.space.collect_garbage(2).unwrap()),
                _ => {}
            }
            compare(&rig).map_err(TestCaseError::fail)?;
        }
        rig.collect_all_garbage();
        let kept: usize = (0..4).map(|it| rig.model.partition(id(it)).2.len()).sum();
        prop_assert_eq!(stored_batches(&rig.engine) + records_of_kind(&rig.reader(), "0x6e"), kept);
        let needed = |it| {
            let dirty_start = rig.reader().partition(id(it)).unwrap().dirty_start();
            rig.model.transactions_in(id(it)).1.iter().filter(|it| it.marker_offset >= dirty_start).count()
        };
        prop_assert_eq!(records_of_kind(&rig.reader(), "0x6f"), (0..4).map(needed).sum::<usize>());
    }
}

/// Sends up to `parts_max` parts, and returns the number of batches in them.
fn transfer(from: &Reader, to: &KeySpaceStore, generation: Generation, parts_max: usize) -> usize {
    to.remove(generation, 100, &mut || Ok(())).unwrap();
    let (mut writer, mut after, mut batches) = (to.write(generation).unwrap(), None, 0);
    for _ in 0..parts_max {
        let part = from.part(after.as_ref(), 4 * BATCH_BYTES).unwrap();
        let records = SnapshotChunk::decode(part.bytes.clone()).unwrap().records;
        batches += records.iter().filter(|(_, value)| value.len() == BATCH_BYTES).count();
        writer.add(part.bytes).unwrap();
        if part.resume_after.is_none() {
            writer.finish().unwrap();
            break;
        }
        after = writer.next_request().or(part.resume_after);
    }
    batches
}

fn follower() -> (MemoryEngine, KeySpaceStore) {
    let engine = MemoryEngine::new();
    (engine.clone(), KeySpaceStore::new(Arc::new(engine), GROUP))
}

fn open(engine: &MemoryEngine, generation: Generation) -> KeySpace {
    KeySpace::open(Arc::new(engine.clone()), GROUP, generation).unwrap()
}

fn hash(reader: &Reader) -> u32 {
    reader.hash_everything().unwrap()
}

#[test]
fn a_snapshot_sends_only_the_batches_that_its_receiver_lacks() {
    let (mut leader, (engine, store)) = (Rig::new(KeySpaceOptions::default()), follower());
    (0..4).for_each(|partition| append(&mut leader, partition, 20));
    assert_eq!(transfer(&leader.reader(), &store, 1, 4), 12, "it breaks off");
    assert_eq!(transfer(&leader.reader(), &store, 1, usize::MAX), 68, "and continues");

    append(&mut leader, 0, 3);
    append(&mut leader, 1, 10);
    leader.apply(&PartitionCommand::Trim(vec![(id(1), 51)]).into()).unwrap();
    leader.apply(&PartitionCommand::DropTopic(id(2).topic).into()).unwrap();
    assert_eq!(transfer(&leader.reader(), &store, 2, usize::MAX), 3 + 5);
    let mut installed = open(&engine, 2);
    assert_eq!(hash(&installed.reader()), hash(&leader.reader()));
    installed.collect_garbage(usize::MAX).unwrap();
    assert_eq!(stored_batches(&engine), 23 + 5, "what was trimmed or dropped meanwhile is garbage");
}

#[test]
fn a_snapshot_replaces_the_clean_section_also_after_one_that_broke_off() {
    let (mut leader, (engine, store)) = (Rig::new(KeySpaceOptions::default()), follower());
    append(&mut leader, 0, 20);
    leader.apply(&compaction(id(0), 0, 0..8, 0xff).into()).unwrap();
    assert_eq!(
        transfer(&leader.reader(), &store, 1, usize::MAX),
        16,
        "no batch that was compacted"
    );
    append(&mut leader, 0, 10);
    transfer(&leader.reader(), &store, 2, 2);
    leader.apply(&compaction(id(0), 1, 0..50, 0b101).into()).unwrap();
    assert_eq!(transfer(&leader.reader(), &store, 2, usize::MAX), 5);
    let mut installed = open(&engine, 2);
    assert_eq!(hash(&installed.reader()), hash(&leader.reader()));
    installed.collect_garbage(usize::MAX).unwrap();
    assert_eq!((stored_batches(&engine), records_of_kind(&installed.reader(), "0x6e")), (5, 2));
}

#[test]
fn an_old_mark_is_removed_and_a_replica_that_never_saw_it_frees_the_batches() {
    let (mut leader, (engine, store)) = (Rig::new(KeySpaceOptions::default()), follower());
    (0..4).for_each(|partition| append(&mut leader, partition, 5));
    transfer(&leader.reader(), &store, 1, usize::MAX);
    let topics = vec![id(2).topic];
    leader.apply(&PartitionCommand::DropTopic(topics[0]).into()).unwrap();
    let mut age = |now_ms, oldest_ms| {
        let topics = topics.clone();
        leader.apply(&PartitionCommand::AgeMarks { now_ms, oldest_ms, topics }.into()).unwrap();
        [100, 101].map(|oldest_ms| leader.reader().marks_to_age(oldest_ms, 9).unwrap().len())
    };
    assert_eq!(age(100, 500), [0, 1], "a mark first gets its time");
    assert_eq!(age(200, 100), [0, 1], "and keeps it");
    assert_eq!(age(200, 101), [0, 0]);
    transfer(&leader.reader(), &store, 2, usize::MAX);
    open(&engine, 2).collect_garbage(usize::MAX).unwrap();
    assert_eq!(stored_batches(&engine), 10);
}

#[test]
fn a_recovery_removes_the_batches_of_a_snapshot_that_was_not_installed() {
    let (mut leader, (engine, store)) = (Rig::new(KeySpaceOptions::default()), follower());
    append(&mut leader, 0, 2);
    transfer(&leader.reader(), &store, 1, usize::MAX);
    (0..2).for_each(|partition| append(&mut leader, partition, 5));
    transfer(&leader.reader(), &store, 2, 3);
    assert_eq!(open(&engine, 1).reader().batches(id(0), 0, usize::MAX).unwrap().len(), 2);
    assert!(stored_batches(&engine) > 7);
    open(&engine, 1).remove_unapplied_batches().unwrap();
    assert_eq!(stored_batches(&engine), 2);
}

#[test]
fn a_batch_that_a_snapshot_has_lost_is_an_error_and_no_gap() {
    let (mut leader, (engine, store)) = (Rig::new(KeySpaceOptions::default()), follower());
    append(&mut leader, 0, 9);
    transfer(
        &leader.reader(),
        &store.with_fault(Some(KeySpaceFault::SkipBatchInSnapshot)),
        1,
        usize::MAX,
    );
    assert!(open(&engine, 1).reader().batches(id(0), 0, usize::MAX).is_err());
}

#[test]
fn the_model_notices_a_producer_that_a_restart_has_forgotten() {
    let mut rig = Rig::with_fault(KeySpaceFault::ForgetProducersOnRestart);
    let batches = vec![(id(0), batch(1, Some(Sequence { producer: 1, epoch: 0, first: 0 }), b""))];
    let command = PartitionCommand::Append(Append::new(1, batches)).into();
    rig.apply(&command).unwrap();
    rig.engine.flush().unwrap();
    rig.take(&Step::Crash).unwrap();
    assert!(rig.apply(&command).is_err());
}

#[test]
fn only_a_resumption_admits_an_unknown_producer_and_it_duplicates_nothing() {
    let mut rig = Rig::new(KeySpaceOptions::default());
    let mut end_after = |command: fn(Append) -> PartitionCommand, first| {
        let batches = vec![(id(0), batch(1, Some(Sequence { producer: 1, epoch: 0, first }), b""))];
        rig.apply(&command(Append::new(1, batches)).into()).unwrap();
        rig.reader().partition(id(0)).unwrap().end
    };
    assert_eq!(end_after(PartitionCommand::Append, 7), 0);
    assert_eq!(end_after(PartitionCommand::Resume, 7), 1);
    assert_eq!(end_after(PartitionCommand::Resume, 7), 1, "a retry");
    assert_eq!(end_after(PartitionCommand::Resume, 9), 1, "a gap");
    assert_eq!(end_after(PartitionCommand::Append, 8), 2);
}

#[test]
fn the_commands_of_version_4_keep_their_format() {
    let resume = PartitionCommand::Resume(Append::new(5, Vec::new()));
    assert!(Command::from(resume).encode().ends_with(&[21, 6, 10, 0]));
    let age = PartitionCommand::AgeMarks { now_ms: 2, oldest_ms: 1, topics: vec![id(2).topic] };
    assert!(Command::from(age).encode().ends_with(&[&[21, 5, 4, 2, 1][..], &[1; 16]].concat()));
}

/// The commands and the records after them, in hexadecimal.
fn sample(commands: &[PartitionCommand]) -> String {
    let hex =
        |bytes: &[u8]| bytes.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
    let (mut rig, mut lines) = (Rig::new(KeySpaceOptions::default()), Vec::new());
    for command in commands.iter().cloned().map(Command::from) {
        rig.apply(&command).unwrap();
        lines.push(hex(&command.encode()));
    }
    let exported = |after: Option<&Bytes>| rig.reader().export_chunk(after, usize::MAX).unwrap();
    let first = exported(None);
    let records = [exported(first.resume_after.as_ref()), first]
        .map(|it| SnapshotChunk::decode(it.bytes).unwrap().records);
    lines
        .extend(records.concat().iter().map(|(key, value)| format!("{} {}", hex(key), hex(value))));
    lines.join("\n")
}

#[test]
fn commands_and_records_keep_their_format() {
    let batches = vec![(id(3), batch(2, Some(Sequence { producer: 9, epoch: 1, first: 0 }), b"x"))];
    let commands = [
        PartitionCommand::Append(Append::new(5, batches)),
        PartitionCommand::Trim(vec![(id(3), 1)]),
        PartitionCommand::ForgetProducers { idle_since_ms: 4, producers: vec![(id(3), 9)] },
        PartitionCommand::DropTopic(id(4).topic),
    ];
    assert_eq!(sample(&commands), include_str!("partitions.golden").trim_end());
}

#[test]
fn transactions_and_compaction_keep_their_format() {
    let within = |producer| {
        (id(3), batch(1, Some(Sequence { producer, epoch: 1, first: 0 }), b"x").transactional())
    };
    let batches = vec![(id(3), batch(2, None, b"x")), within(8), within(9)];
    let marker = Marker {
        producer: 8,
        serial: Serial { epoch: 1, number: 3 },
        commits: false,
        partitions: vec![id(3)],
    };
    let commands = [
        PartitionCommand::Append(Append { time_ms: 5, batches, transactions: vec![3, 4] }),
        PartitionCommand::EndTransactions { time_ms: 6, markers: vec![marker] },
        compaction(id(3), 0, 0..2, 0b10),
    ];
    let sample = sample(&commands);
    assert!(sample == include_str!("partitions-4.golden").trim_end(), "\n{sample}\n");
}
