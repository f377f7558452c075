//! The batches that the receiver of a snapshot has already, which the sender leaves out.

use super::codec::{read_number, write_number};
use super::layout::{is_batch, read_partition, read_partitions, split_batch};
use crate::Fatal;
use crate::codec::{read_all, write_all};
use crate::layout::{Kind, Layout};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use synod_codec::{DecodeError, Reader, Writer};
use synod_partitions::PartitionId;
use synod_storage::{Generation, KeyBounds, View};

/// How many generations before the new one are searched for a complete state. Hosts number them consecutively, and a
/// failed transfer may leave a gap.
pub(super) const GENERATIONS_SEARCHED: Generation = 4;

/// The first byte of a request with holdings. No key begins with it, so any other request is only a key.
const WITH_HOLDINGS: u8 = 0xff;

/// For each partition, the offset up to which a replica has all appended batches that a state needs.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Holdings(BTreeMap<PartitionId, i64>);

impl Holdings {
    /// What the engine has of the partitions of a generation that is being received: the batches of the state in use, and
    /// those of transfers that broke off. Only the keys of the latter are read.
    pub(crate) fn of(
        view: &dyn View,
        arriving: &Layout,
        generation: Generation,
    ) -> Result<Self, Fatal> {
        let older = generation.saturating_sub(GENERATIONS_SEARCHED)..generation;
        let mut complete = None;
        for layout in older.map(|older| Layout::new(arriving.group(), older)) {
            complete = view.get(&layout.state())?.map(|_| layout).or(complete);
        }
        let mut held = BTreeMap::new();
        for (id, wanted) in read_partitions(view, arriving)? {
            let start = wanted.dirty_start();
            let own =
                complete.as_ref().map(|it| read_partition(view, it, id)).transpose()?.flatten();
            let own = own.filter(|own| own.dirty_start() <= start);
            let mut next = own.map_or(start, |own| own.end.max(start));
            for key in view.scan_keys(arriving.batches(id, next..wanted.end)) {
                match split_batch(&key?)?.1 {
                    place if place.first_offset() <= next => next = place.last_offset + 1,
                    _ => break,
                }
            }
            if next > start {
                held.insert(id, next);
            }
        }
        Ok(Self(held))
    }

    /// The batches of a state that the receiver lacks, and that follow the key `after`, which has no prefix.
    pub(crate) fn lacking(
        &self,
        view: &dyn View,
        layout: &Layout,
        after: &[u8],
    ) -> Result<Vec<KeyBounds>, Fatal> {
        let resumed = is_batch(after).then(|| layout.with_prefix(after));
        let resumed = resumed.map(|key| Ok::<_, Fatal>((split_batch(&key)?.0, key))).transpose()?;
        let mut ranges = Vec::new();
        for (id, partition) in read_partitions(view, layout)? {
            let first = partition.dirty_start().max(self.0.get(&id).copied().unwrap_or(0));
            let (first_key, end) = layout.batches(id, first..partition.end);
            match &resumed {
                _ if first >= partition.end => {}
                Some((current, _)) if id < *current => {}
                Some((current, key)) if id == *current => {
                    ranges.push((Bound::Excluded(key.clone()), end))
                }
                _ => ranges.push((first_key, end)),
            }
        }
        Ok(ranges)
    }
}

/// What the receiver of a snapshot asks for.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct PartRequest {
    /// The last key that it has taken, without the prefix; empty at first.
    pub(crate) after: Bytes,
    pub(crate) holdings: Holdings,
}

impl PartRequest {
    /// The request for what follows `after`; `None` if the key says all. Partitions that are passed are left out.
    pub(crate) fn encode(after: &Bytes, holdings: &Holdings, layout: &Layout) -> Option<Bytes> {
        let passed =
            is_batch(after).then(|| split_batch(&layout.with_prefix(after)).ok()).flatten();
        let first = passed.map_or(Bound::Unbounded, |(current, _)| Bound::Excluded(current));
        let held: Vec<_> =
            holdings.0.range((first, Bound::Unbounded)).map(|(id, end)| (*id, *end)).collect();
        (!held.is_empty()).then(|| {
            let mut out = Writer::new();
            write_all(out.u8(WITH_HOLDINGS).bytes(after), &held, write_number);
            out.into_bytes()
        })
    }

    pub(crate) fn decode(request: Bytes) -> Result<Self, DecodeError> {
        if request.first() != Some(&WITH_HOLDINGS) {
            return Ok(Self { after: request, holdings: Holdings::default() });
        }
        let mut input = Reader::new(request.slice(1..));
        let (after, held) = (input.bytes()?, read_all(&mut input, "holdings", read_number)?);
        input.finish()?;
        Ok(Self { after, holdings: Holdings(held.into_iter().collect()) })
    }
}

const _: () = assert!((Kind::State as u8) < WITH_HOLDINGS);
