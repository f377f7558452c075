//! Writes a large batch without the writer's lock, so that other batches and new views do not wait for it.
//!
//! The batch takes a sequence number far ahead, which no view sees, and the others continue below
//! it. When the batch is complete, the numbers jump past it: it takes effect at once, after all that
//! were written meanwhile.
//!
//! # Invariants
//! - One large batch is written at a time, and the memtable is not rotated meanwhile.
//! - No other batch reaches its number.

use super::{Memtable, Sequence, Shared, Writer};
use bytes::Bytes;
use parking_lot::MutexGuard;
use std::sync::Arc;

/// A batch with this many changes is large: inserting them takes milliseconds.
pub(super) const LARGE_BATCH_CHANGES: usize = 4096;

/// How far ahead the number of a large batch is. Others wait for the batch once they have used half of these; the tree takes
/// a few of the rest without a lock. The numbers last for 2⁴⁷ large batches.
const SEQUENCE_GAP: Sequence = 1 << 16;

type Changes = [(Bytes, Option<Bytes>)];

/// A large batch in progress.
struct LargeBatch<'a> {
    sequence: Sequence,
    memtable: Arc<Memtable>,
    _only_one: MutexGuard<'a, ()>,
}

impl Shared {
    pub(super) fn write_large(&self, changes: &Changes, coalesced: Vec<(Bytes, Bytes)>) {
        let batch = self.begin_large();
        self.insert_large(&batch, changes);
        self.end_large(batch, coalesced);
    }

    fn begin_large(&self) -> LargeBatch<'_> {
        let only_one = self.wait_for_large_batch();
        let mut writer = self.lock_writer_at_once();
        // A view could otherwise write an older value of a key after the batch has changed it.
        self.write_coalesced(&mut writer);
        let sequence = self.next.get() + SEQUENCE_GAP;
        writer.large_sequence = Some(sequence);
        LargeBatch { sequence, memtable: Arc::clone(&writer.memtable), _only_one: only_one }
    }

    fn insert_large(&self, batch: &LargeBatch<'_>, changes: &Changes) {
        for (key, value) in changes {
            self.change(&batch.memtable, key, value.as_ref(), batch.sequence);
        }
    }

    fn end_large(&self, batch: LargeBatch<'_>, coalesced: Vec<(Bytes, Bytes)>) {
        let mut writer = self.lock_writer_at_once();
        assert!(writer.visible <= batch.sequence, "no view has seen a part of the batch");
        writer.coalesced.extend(coalesced);
        self.next.fetch_max(batch.sequence + 1);
        (writer.visible, writer.large_sequence) = (batch.sequence + 1, None);
    }

    /// No large batch is in progress while the guard lives. It is taken before the writer's lock.
    pub(super) fn wait_for_large_batch(&self) -> MutexGuard<'_, ()> {
        self.large_batch.lock()
    }

    /// Whether a batch could reach the number of a large one in progress.
    pub(super) fn lacks_numbers(&self, writer: &Writer) -> bool {
        writer.large_sequence.is_some_and(|large| self.next.get() + SEQUENCE_GAP / 2 > large)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Engine, LsmEngine, LsmOptions, View, WriteBatch};
    use std::ops::Bound;

    fn open(directory: &tempfile::TempDir) -> LsmEngine {
        LsmEngine::open(directory.path(), &LsmOptions::default()).unwrap()
    }

    fn contents(view: &dyn View) -> Vec<String> {
        let all = view.scan((Bound::Unbounded, Bound::Unbounded)).map(Result::unwrap);
        all.map(|(key, value)| format!("{}={}", key.escape_ascii(), value.escape_ascii())).collect()
    }

    #[test]
    fn a_large_batch_takes_effect_at_once_after_those_written_meanwhile() {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(&directory);
        let changes = ["a", "b", "c"].map(|key| (Bytes::from(key), Some(Bytes::from("large"))));
        let mut held_back = WriteBatch::default();
        held_back.put_coalesced("b", "earlier");
        engine.write(held_back).unwrap();
        let large = engine.shared.begin_large();
        engine.shared.insert_large(&large, &changes);
        let mut small = WriteBatch::default();
        small.put("d", "small");
        engine.write(small).unwrap();
        let during = engine.view();
        engine.shared.end_large(large, Vec::new());
        let mut later = WriteBatch::default();
        later.put("c", "later");
        engine.write(later).unwrap();

        assert_eq!(contents(&*during), ["b=earlier", "d=small"]);
        assert_eq!(during.get(b"a").unwrap(), None);
        let expected = ["a=large", "b=large", "c=later", "d=small"];
        assert_eq!(contents(&*engine.view()), expected);
        engine.flush().unwrap();
        drop((during, engine));
        assert_eq!(contents(&*open(&directory).view()), expected);
    }

    #[test]
    fn small_batches_wait_before_they_reach_the_number_of_a_large_one() {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(&directory);
        let large = engine.shared.begin_large();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                (0..SEQUENCE_GAP * 2).try_for_each(|_| engine.write(WriteBatch::default()))
            });
            while !engine.shared.lacks_numbers(&engine.shared.lock_writer_at_once()) {
                std::thread::yield_now();
            }
            engine.shared.end_large(large, Vec::new());
        });
    }

    /// Each batch sets all its keys to its round, so two different values are parts of two batches.
    #[test]
    fn concurrent_writers_flushes_and_views_see_whole_batches() {
        let directory = tempfile::tempdir().unwrap();
        let engine = open(&directory);
        let write_rounds = |prefix: u8, keys: usize, rounds: u32| {
            let bounds =
                (Bound::Included(vec![prefix].into()), Bound::Excluded(vec![prefix + 1].into()));
            for round in 0..rounds {
                let (mut batch, value) = (WriteBatch::default(), round.to_be_bytes().to_vec());
                let key = |number: usize| [&[prefix][..], &number.to_be_bytes()].concat();
                (0..keys).for_each(|number| batch.put(key(number), value.clone()));
                engine.write(batch).unwrap();
                let view = engine.view();
                let own = view.scan(bounds.clone()).filter(|it| it.as_ref().unwrap().1 == value);
                assert_eq!(own.count(), keys, "round {round}");
            }
        };
        std::thread::scope(|scope| {
            let writers = [(0, LARGE_BATCH_CHANGES, 10), (1, LARGE_BATCH_CHANGES, 10), (2, 3, 300)];
            let writers = writers.map(|(prefix, keys, rounds)| {
                scope.spawn(move || write_rounds(prefix, keys, rounds))
            });
            while writers.iter().any(|writer| !writer.is_finished()) {
                engine.flush().unwrap();
                let all = engine
                    .view()
                    .scan((Bound::Unbounded, Bound::Unbounded))
                    .map(Result::unwrap)
                    .collect::<Vec<_>>();
                assert!(all.windows(2).all(|it| it[0].0[0] != it[1].0[0] || it[0].1 == it[1].1));
            }
        });
    }
}
