//! Which offsets have a message for a consumer.

use super::{FIRST, Space};
use crate::limits::READABLE_SEARCH_BATCHES_MAX;
use crate::readable::next_batch;
use synod_mvcc::{Append, Marker, PartitionCommand};
use synod_partitions::{BatchRecipe, Sequence, Serial};

/// Each producer has one transaction.
const SERIAL: Serial = Serial { epoch: 0, number: 1 };

impl Space {
    fn append_plain(&mut self, records: u32) {
        self.append(1, BatchRecipe { records, timestamp_ms: 1, sequence: None, body: b"" }.batch());
    }

    /// Appends five messages, as the batch with this number of the producer.
    fn append_in_transaction(&mut self, producer: i64, number: i32) {
        let sequence = Some(Sequence { producer, epoch: SERIAL.epoch, first: 5 * number });
        let batch = BatchRecipe { records: 5, timestamp_ms: 1, sequence, body: b"" }.batch();
        let batches = vec![(FIRST, batch.transactional())];
        let append = Append { time_ms: 1, batches, transactions: vec![SERIAL.number] };
        self.apply(&PartitionCommand::Append(append).into());
    }

    fn end_transaction_of(&mut self, producer: i64, commits: bool) {
        let markers = vec![Marker { producer, serial: SERIAL, commits, partitions: vec![FIRST] }];
        self.apply(&PartitionCommand::EndTransactions { time_ms: 1, markers }.into());
    }

    fn next_readable(&self, offset: i64) -> Option<i64> {
        next_batch(&self.0.reader(), FIRST, offset).unwrap().map(|place| place.first_offset())
    }
}

#[test]
fn markers_and_aborted_messages_are_nothing_to_read() {
    let mut space = Space::new();
    for (producer, commits) in [(1, true), (2, false), (3, false)] {
        space.append_in_transaction(producer, 0);
        space.end_transaction_of(producer, commits);
    }
    let found = [0, 4, 5, 8, 18, 99].map(|offset| space.next_readable(offset));
    assert_eq!(found, [Some(0), Some(0), None, None, None, None]);
    space.append_plain(1);
    assert_eq!(space.next_readable(5), Some(18));
}

#[test]
fn a_message_within_a_transaction_is_readable_once_that_has_ended() {
    let mut space = Space::new();
    space.append_in_transaction(1, 0);
    space.append_plain(3);
    space.append_in_transaction(1, 1);
    assert_eq!(space.next_readable(0), None);
    space.end_transaction_of(1, false);
    assert_eq!([0, 8].map(|offset| space.next_readable(offset)), [Some(5), None]);
}

#[test]
fn a_long_aborted_transaction_does_not_hide_new_messages() {
    let mut space = Space::new();
    let batches = 3 * READABLE_SEARCH_BATCHES_MAX.cast_signed();
    (0..batches).for_each(|number| space.append_in_transaction(1, number));
    space.end_transaction_of(1, false);
    assert_eq!(space.next_readable(0), None);
    space.append_plain(5);
    assert_eq!(space.next_readable(0), Some(5 * i64::from(batches) + 1));
}
