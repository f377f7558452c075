//! Preallocation: batches overwrite preallocated zeros, so a file's length seldom changes, and
//! every segment but the newest ends with a batch. (`log_crash.rs` crashes at every step of it.)
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::support::{DIRECTORY, entry, identity, meta};
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_consensus::{GroupId, LogIndex};
use synod_storage::{Log, LogOptions, PREALLOCATED_BYTES_DEFAULT, Record, SECTOR_BYTES, SimDisk};

const SEGMENT_BYTES: u64 = 64 << 10;
const PREALLOCATED_BYTES: u64 = 16 << 10;

#[test]
fn a_file_grows_by_what_is_prepared_and_is_cut_when_it_is_closed() {
    let disk = SimDisk::new(1);
    let options = LogOptions {
        segment_bytes: SEGMENT_BYTES,
        preallocated_bytes: PREALLOCATED_BYTES,
        ..LogOptions::default()
    };
    let (mut log, _) = Log::open(Arc::new(disk.clone()), DIRECTORY, options, identity(1)).unwrap();
    let (mut lengths, mut batches) = (BTreeSet::new(), 0);
    while log.stats().position.segment == 1 {
        lengths.insert(disk.files(DIRECTORY)[0].1);
        log.append(&[]).unwrap();
        log.sync().unwrap();
        batches += 1;
    }
    assert!(lengths.len() as u64 <= 2 + SEGMENT_BYTES / PREALLOCATED_BYTES, "{lengths:?}");
    // One batch is in the next segment; the first sector is the header's.
    assert_eq!(disk.files(DIRECTORY)[0].1, batches * SECTOR_BYTES);
}

/// Otherwise each sync of a large value would write twice as much.
#[test]
fn little_is_prepared_after_a_large_batch() {
    let (disk, group) = (SimDisk::new(1), GroupId(1));
    let open = Log::open(Arc::new(disk.clone()), DIRECTORY, LogOptions::default(), identity(1));
    let (mut log, _) = open.unwrap();
    let mut prepared = |record| {
        let end = log.append(&[record]).unwrap().offset;
        disk.files(DIRECTORY)[0].1 - end
    };
    assert_eq!(prepared(Record::Install(group, meta(LogIndex(0)), 1)), PREALLOCATED_BYTES_DEFAULT);
    for index in 1..4 {
        let value = vec![7; PREALLOCATED_BYTES_DEFAULT as usize];
        assert!(
            prepared(Record::Entries(group, vec![entry(LogIndex(index), 1, value)])) < 64 << 10
        );
    }
}
