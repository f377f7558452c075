//! Reads one key of a group.

use bytes::Bytes;
use synod_mvcc::{KeyRange, KeyValue, Range, ReadError, Reader};

/// Reads one key; `None` if it does not exist.
///
/// # Errors
/// The state cannot be read, or an intent blocks the key.
pub fn read_key(reader: &Reader, key: Bytes) -> Result<Option<KeyValue>, ReadError> {
    Ok(reader.range(&Range::of(KeyRange::single(key)))?.keys.pop())
}
