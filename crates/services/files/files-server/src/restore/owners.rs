//! Remembers which versions in the cluster have the bytes of saved blobs, so that later versions of a backup share them again.

use crate::limits::RESTORE_OWNERS_BYTES_MAX;
use std::collections::BTreeMap;
use synod_files_rules::{Blob, BlobOwner, Object};

/// The largest owner of each blob of a backup.
#[derive(Debug, Default)]
pub(super) struct Owners {
    by_saved_blob: BTreeMap<Blob, BlobOwner>,
    memory_bytes: usize,
}

impl Owners {
    /// An owner of all bytes of a saved version.
    pub(super) fn of(&self, saved: &Object) -> Option<BlobOwner> {
        self.by_saved_blob.get(&saved.blob).filter(|owner| owner.size >= saved.size).cloned()
    }

    pub(super) fn add(&mut self, saved_blob: Blob, owner: BlobOwner) {
        // An owner in another blob has got its own bytes, because the known one could not share its.
        let is_better = |known: &BlobOwner| known.blob == owner.blob && known.size >= owner.size;
        if self.by_saved_blob.get(&saved_blob).is_some_and(is_better) {
            return;
        }
        if self.memory_bytes > RESTORE_OWNERS_BYTES_MAX {
            *self = Self::default();
        }
        self.memory_bytes += memory_bytes(&owner);
        if let Some(replaced) = self.by_saved_blob.insert(saved_blob, owner) {
            self.memory_bytes -= memory_bytes(&replaced);
        }
    }
}

/// The nodes of a map are about half full.
fn memory_bytes(owner: &BlobOwner) -> usize {
    2 * size_of::<(Blob, BlobOwner)>() + owner.name.bucket().len() + owner.name.key().len()
}
