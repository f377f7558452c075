//! Counts and hashes what clients can read of a state, to check a restore against the cluster that it is from.
//!
//! # Invariants
//! An inventory depends on neither revisions nor history, and not on the order in which its parts were added.

use super::CHUNK_BYTES_MAX;
use crate::{Fatal, KeyRange, Range, ReadError, Reader};
use std::collections::BTreeSet;
use synod_partitions::{PartitionId, TopicId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The number of some records, and their digest.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Inventory {
    /// Keys, or batches of messages.
    pub records: u64,
    /// The wrapping sum of their hashes.
    pub digest: u64,
}

impl Inventory {
    /// Adds a record with these fields.
    pub fn add(&mut self, fields: &[&[u8]]) {
        let digest = fields.iter().fold(0, |seed, field| xxh3_64_with_seed(field, seed));
        self.merge(Self { records: 1, digest });
    }

    /// Adds the records of another inventory.
    pub fn merge(&mut self, other: Self) {
        self.records += other.records;
        self.digest = self.digest.wrapping_add(other.digest);
    }
}

impl Reader {
    /// The inventory of all keys and messages. It reads them all.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn inventory(&self) -> Result<Inventory, Fatal> {
        let mut whole = Inventory::default();
        self.take_inventory(&BTreeSet::new(), &mut |part| {
            whole.merge(part);
            Ok::<_, Fatal>(())
        })?;
        Ok(whole)
    }

    /// Passes on the inventory in parts, so that a receiver sees progress.
    pub(super) fn take_inventory<E: From<Fatal>>(
        &self,
        skipped_topics: &BTreeSet<TopicId>,
        send: &mut dyn FnMut(Inventory) -> Result<(), E>,
    ) -> Result<(), E> {
        self.take_inventory_of_keys(send)?;
        let partitions = self.partitions()?.into_iter();
        for (id, partition) in partitions.filter(|(id, _)| !skipped_topics.contains(&id.topic)) {
            let mut next = partition.start;
            while let Some((part, end)) = self.inventory_of_batches(id, next..partition.end)? {
                send(part)?;
                next = end;
            }
        }
        Ok(())
    }

    fn take_inventory_of_keys<E: From<Fatal>>(
        &self,
        send: &mut dyn FnMut(Inventory) -> Result<(), E>,
    ) -> Result<(), E> {
        // No intent blocks a read at a revision.
        let mut range = Range { revision: Some(self.revision()), ..Range::of(KeyRange::all()) };
        loop {
            let page = self.page(&range, CHUNK_BYTES_MAX).map_err(|error| match error {
                ReadError::Fatal(fatal) => fatal,
                other => Fatal::Corrupt(format!("its keys cannot be read: {other}")),
            })?;
            let Some(last) = page.keys.last() else { return Ok(()) };
            range.range.start = [&last.key[..], &[0]].concat().into();
            let mut part = Inventory::default();
            for found in &page.keys {
                part.add(&[&found.key, &found.value]);
            }
            send(part)?;
        }
    }

    /// The inventory of the first batches with these offsets, and the offset behind them.
    fn inventory_of_batches(
        &self,
        id: PartitionId,
        offsets: std::ops::Range<i64>,
    ) -> Result<Option<(Inventory, i64)>, Fatal> {
        let batches = self.dated_batches(id, offsets, CHUNK_BYTES_MAX)?;
        let mut part = Inventory::default();
        for dated in &batches {
            let offset = dated.first_offset.to_le_bytes();
            part.add(&[&id.topic.0, &id.index.to_le_bytes(), &offset, dated.batch.bytes()]);
        }
        Ok(batches.last().map(|last| (part, last.end())))
    }
}
