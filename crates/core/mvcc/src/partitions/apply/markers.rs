//! Opens and ends the transactions of producers in a partition.

use super::PartitionChanges;
use crate::keyspace::Draft;
use crate::layout::Kind;
use crate::partitions::layout::{aborted_record, open_record, split_offset};
use crate::{Fatal, Marker};
use synod_partitions::{Batch, PartitionId, Producer, Serial, Transaction};

/// Records that a transaction has its first batch at `offset`.
pub(super) fn open(
    draft: &mut Draft<'_>,
    (id, offset): (PartitionId, i64),
    producer: i64,
    serial: Serial,
) -> Transaction {
    let key = draft.layout().numbered(Kind::OpenTransaction, id, offset);
    draft.batch_mut().put(key, open_record(producer));
    Transaction { serial, open_at: Some(offset) }
}

impl PartitionChanges {
    /// A transaction without batches here gets its marker, too: one may still be on its way, and must be refused.
    pub(super) fn end_transaction(
        &mut self,
        draft: &mut Draft<'_>,
        id: PartitionId,
        &Marker { producer, serial, commits, .. }: &Marker,
        time_ms: i64,
    ) -> Result<(), Fatal> {
        let Some(mut partition) = self.partition(draft, id)? else { return Ok(()) };
        let known = self.producer(draft, id, producer)?;
        if !Producer::is_current(known.as_ref(), Some(serial)) {
            return Ok(());
        }
        let batch = Batch::marker(producer, serial.epoch, commits, time_ms);
        let (place, layout) = (partition.append(&batch, time_ms), draft.layout());
        if let Some(first) = known.as_ref().and_then(Producer::open_at) {
            draft.batch_mut().remove(layout.numbered(Kind::OpenTransaction, id, first));
            self.ended.insert((id, first));
            if partition.first_open == Some(first) {
                partition.first_open = self.next_open(draft, id, first)?;
            }
            if !commits {
                let key = layout.numbered(Kind::AbortedTransaction, id, place.last_offset);
                draft.batch_mut().put(key, aborted_record(producer, first, partition.stable_end()));
            }
        }
        let (epoch, recent) = known.map_or((serial.epoch, Vec::new()), |it| (it.epoch, it.recent));
        let transaction = Some(Transaction { serial, open_at: None });
        let after = Producer { epoch, arrival_ms: place.arrival_ms, recent, transaction };
        self.producers.insert((id, producer), after);
        self.store(draft, (id, partition), &place, &batch);
        Ok(())
    }

    /// The first offset of the oldest open transaction from `from` on. An entry that ends transactions opens none.
    fn next_open(
        &self,
        draft: &mut Draft<'_>,
        id: PartitionId,
        from: i64,
    ) -> Result<Option<i64>, Fatal> {
        let later = draft.layout().between(Kind::OpenTransaction, id, from..i64::MAX);
        for key in draft.view().scan_keys(later) {
            let offset = split_offset(&key?)?;
            if !self.ended.contains(&(id, offset)) {
                return Ok(Some(offset));
            }
        }
        Ok(None)
    }
}
