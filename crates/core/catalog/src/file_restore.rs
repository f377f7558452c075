//! Whether the cluster waits for the files of a backup. Group 0 has the record, because a restored cluster begins without the
//! group of files.

use crate::PutIfUnchanged;
use bytes::Bytes;
use synod_mvcc::{Command, KeyRange, Range, ReadError, Reader};

/// The record is empty, and counts if it exists.
const KEY: Bytes = Bytes::from_static(b"restore/files");

/// Whether a restore of files is pending, as of `meta`, a state of group 0.
///
/// # Errors
/// The state cannot be read.
pub fn is_restore_pending(meta: &Reader) -> Result<bool, ReadError> {
    Ok(!meta.range(&Range::of(KeyRange::single(KEY)))?.keys.is_empty())
}

/// The command that records whether one is.
#[must_use]
pub fn set_restore_pending(is_pending: bool) -> Command {
    let change = PutIfUnchanged::default();
    if is_pending { change.and_put(KEY, Bytes::new()) } else { change.and_delete(KEY) }.command()
}
