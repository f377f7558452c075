//! Finds the large objects whose bytes an earlier record of the same backup has, too. A restore does not read them again.

use super::record::Content;
use super::{BlobId, FileRecord};
use std::collections::BTreeMap;

/// The most bytes that a record has had of each blob so far. It takes about 50 bytes of memory for each large object.
#[derive(Debug, Default)]
pub struct RepeatedBlobs(BTreeMap<BlobId, u64>);

impl RepeatedBlobs {
    /// Takes the next record, and returns whether an earlier one has had all its bytes. A small object never counts: it is read
    /// faster than the cluster can say whether it needs it.
    pub fn is_repeated(&mut self, record: &FileRecord) -> bool {
        let Content::Object(blob, _) = record.content else { return false };
        let size = record.stored_bytes();
        if FileRecord::is_small(size) {
            return false;
        }
        let longest = self.0.entry(blob).or_default();
        let is_repeated = size <= *longest;
        *longest = size.max(*longest);
        is_repeated
    }
}
