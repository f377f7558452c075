//! The sending side of a snapshot: exports any chunk of a reader's state, any number of times.

use super::chunk::SnapshotChunk;
use crate::layout::{Kind, PREFIX_BYTES};
use crate::partitions::{Holdings, PartRequest, is_batch};
use crate::{Fatal, Reader};
use bytes::Bytes;
use std::ops::Bound;
use synod_storage::KeyBounds;

/// A chunk to send.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exported {
    /// The encoded chunk, for [`crate::Importer::add_chunk`].
    pub bytes: Bytes,
    /// Pass it to [`Reader::export_chunk`] for the next chunk; `None` if this was the last.
    pub resume_after: Option<Bytes>,
}

impl Reader {
    /// The chunk after the key `after` (`None` for the first one), of about `bytes_max` bytes,
    /// usually [`crate::CHUNK_BYTES_MAX`]. Equal arguments give equal chunks, so a transfer can
    /// resume anywhere as long as the same reader is kept.
    ///
    /// # Panics
    /// If the reader shows only some keys: the caller must refuse users who may not read everything.
    pub fn export_chunk(&self, after: Option<&Bytes>, bytes_max: usize) -> Result<Exported, Fatal> {
        let after = after.cloned().unwrap_or_default();
        self.export(&PartRequest { after, holdings: Holdings::default() }, bytes_max)
    }

    /// The same without the batches that the receiver has.
    pub(super) fn export(
        &self,
        request: &PartRequest,
        bytes_max: usize,
    ) -> Result<Exported, Fatal> {
        assert!(self.check_all_shown().is_ok(), "only who may read everything may export it");
        let mut chunk = SnapshotChunk {
            group: self.layout().group(),
            applied: self.applied(),
            after: request.after.clone(),
            last: true,
            records: Vec::new(),
        };
        let mut bytes = 0;
        for found in self.ranges_to_export(request)?.into_iter().flat_map(|it| self.view().scan(it))
        {
            let (key, value) = found?;
            let rest = key.slice(PREFIX_BYTES..);
            // Batches begin a chunk, since the receiver can tell which it needs only after all partitions.
            let follows_others = chunk.records.last().is_some_and(|(last, _)| !is_batch(last));
            if bytes >= bytes_max || (follows_others && is_batch(&rest)) {
                chunk.last = false;
                break;
            }
            bytes += key.len() + value.len();
            chunk.records.push((rest, value));
        }
        let resume_after = chunk.records.last().map(|(key, _)| key.clone()).filter(|_| !chunk.last);
        Ok(Exported { bytes: chunk.encode(), resume_after })
    }

    /// What follows the request's key, in the order of the keys without their prefixes: the generation's records, the batches,
    /// and the state record.
    fn ranges_to_export(&self, request: &PartRequest) -> Result<Vec<KeyBounds>, Fatal> {
        let (layout, after) = (self.layout(), &request.after);
        if after.first().is_some_and(|kind| *kind >= Kind::State as u8) {
            return Ok(Vec::new());
        }
        let records = (Bound::Excluded(layout.with_prefix(after)), Bound::Excluded(layout.state()));
        let mut ranges = Vec::from_iter((!is_batch(after)).then_some(records));
        ranges.extend(request.holdings.lacking(self.view(), layout, after)?);
        ranges.push((Bound::Included(layout.state()), Bound::Included(layout.state())));
        Ok(ranges)
    }
}
