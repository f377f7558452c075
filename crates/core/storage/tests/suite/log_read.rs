//! Reading entries from an open log: a read returns what a restart would find, or reports the
//! damage.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::support::{DIRECTORY, Dice, Model, Progress, entry, meta, open, script};
use synod_consensus::{Entry, GroupId, LogIndex};
use synod_storage::{Disk, GroupLog, Log, LogError, Record, SimDisk};

/// What a read should find in `expected`.
fn wanted(expected: &[Entry], upto: LogIndex, bytes_max: usize) -> Option<Vec<Entry>> {
    let mut bytes = 0;
    let fits = |entry: &&Entry| {
        let first = bytes == 0;
        bytes += entry.weight_bytes();
        entry.index <= upto && (first || bytes <= bytes_max)
    };
    let found: Vec<Entry> = expected.iter().take_while(fits).cloned().collect();
    (!found.is_empty()).then_some(found)
}

fn check_reads(log: &Log, group: GroupId, holds: &GroupLog, dice: &mut Dice) {
    let first = holds.snapshot.index.next();
    for (offset, _) in holds.entries.iter().enumerate() {
        let from = first.plus(offset as u64);
        let upto = from.plus(dice.below(8));
        let bytes_max = dice.below(2000) as usize;
        let found = log.read(group, from, upto, bytes_max).unwrap();
        assert_eq!(found, wanted(&holds.entries[offset..], upto, bytes_max), "{group} {from}");
    }
    let behind = first.plus(holds.entries.len() as u64);
    for missing in [holds.snapshot.index, behind] {
        assert_eq!(log.read(group, missing, behind, usize::MAX).unwrap(), None, "{group}");
    }
}

#[test]
fn whatever_was_written_compacted_or_copied_forward_is_read_as_it_stands() {
    for seed in 0..20 {
        let disk = SimDisk::new(seed);
        let (mut log, _) = open(&disk, 1).unwrap();
        let (mut progress, mut dice) = (Progress::begin(), Dice::new(seed));
        for steps in script(seed, 200).chunks(25) {
            progress.run(&mut log, steps).unwrap();
            let model: &Model = progress.models.last().unwrap();
            model.iter().for_each(|(group, it)| check_reads(&log, *group, it, &mut dice));
        }
        log.sync().unwrap();
        drop(log);
        let (log, recovered) = open(&disk, 2).unwrap();
        recovered.iter().for_each(|(group, it)| check_reads(&log, *group, it, &mut dice));
    }
}

#[test]
fn a_batch_longer_than_what_is_read_at_once_is_read_whole() {
    let disk = SimDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    let group = GroupId(1);
    let large = |index| entry(LogIndex(index), 1, vec![index as u8; 200 << 10]);
    let entries: Vec<Entry> = (1..=4).map(large).collect();
    log.append(&[Record::Install(group, meta(LogIndex(0)), 1)]).unwrap();
    log.append(&[Record::Entries(group, entries.clone())]).unwrap();
    let read = log.read(group, LogIndex(1), LogIndex(4), usize::MAX).unwrap();
    assert_eq!(read, Some(entries.clone()));
    let one = log.read(group, LogIndex(3), LogIndex(4), 0).unwrap();
    assert_eq!(one, Some(entries[2..3].to_vec()), "one entry is read whatever it weighs");
}

#[test]
fn every_damaged_byte_under_a_read_is_told() {
    let disk = SimDisk::new(1);
    let (mut log, _) = open(&disk, 1).unwrap();
    let group = GroupId(1);
    log.append(&[Record::Install(group, meta(LogIndex(0)), 1)]).unwrap();
    log.append(&[Record::Entries(group, vec![entry(LogIndex(1), 1, vec![7; 300])])]).unwrap();
    log.sync().unwrap();
    let name = disk.list(DIRECTORY).unwrap().pop().unwrap();
    let path = format!("{DIRECTORY}/{name}");
    let batch = 1024..log.stats().position.offset;
    assert!(batch.end > batch.start + 300, "the entry's batch is the last");
    for offset in batch {
        disk.flip_bit(&path, offset, 3).unwrap();
        let read = log.read(group, LogIndex(1), LogIndex(1), 1000);
        assert!(matches!(read, Err(LogError::Corrupt { .. })), "byte {offset}: {read:?}");
        disk.flip_bit(&path, offset, 3).unwrap();
    }
    assert!(log.read(group, LogIndex(1), LogIndex(1), 1000).unwrap().is_some());
}
