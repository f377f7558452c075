//! Reads and changes the keys of the service group.
//!
//! Reads ignore the intents of commits. A change that was decided from them compares what it has read, and intents block compares.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields};
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, Fatal, KeyRange, KeyValue, Put,
    Range, ReadError, Reader, Revision, Txn, TxnOperation,
};

/// The first byte of a record. Later releases may append fields.
pub(crate) const RECORD_VERSION: u8 = 1;

pub(crate) fn get(state: &Reader, key: Bytes) -> Result<Option<KeyValue>, ReadError> {
    Ok(state.range_stale(&Range::of(KeyRange::single(key)))?.keys.pop())
}

pub(crate) fn list(state: &Reader, prefix: &'static str) -> Result<Vec<KeyValue>, ReadError> {
    Ok(state.range_stale(&Range::of(KeyRange::prefix(prefix)))?.keys)
}

/// The first `limit` keys of a range; all if it is 0.
pub(crate) fn page(
    state: &Reader,
    range: KeyRange,
    limit: u64,
) -> Result<Vec<KeyValue>, ReadError> {
    Ok(state
        .page(&Range { limit, revision: Some(state.revision()), ..Range::of(range) }, usize::MAX)?
        .keys)
}

/// The first key that follows `key`.
pub(crate) fn after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// Holds if a key was last written at `revision`, or with revision 0 if it does not exist.
pub(crate) fn written_at(key: Bytes, revision: Revision) -> Compare {
    let target = CompareTarget::Mod(revision);
    Compare { range: KeyRange::single(key), operator: CompareOperator::Equal, target }
}

/// Deletes each key unless it was written after its revision.
pub(crate) fn delete_unchanged(keys: impl Iterator<Item = (Bytes, Revision)>) -> Command {
    let one = |(key, revision): (Bytes, _)| {
        let (compares, success) = (vec![written_at(key.clone(), revision)], vec![delete(key)]);
        TxnOperation::Txn(Txn { compares, success, failure: Vec::new() })
    };
    Command::Txn(Txn { success: keys.map(one).collect(), ..Txn::default() })
}

/// How often a key was written; 0 if it does not exist.
pub(crate) fn version(found: Option<&KeyValue>) -> i64 {
    found.map_or(0, |found| found.version)
}

pub(crate) fn put(key: Bytes, value: Bytes) -> TxnOperation {
    TxnOperation::Put(Put { key, value, ..Put::default() })
}

pub(crate) fn delete(key: Bytes) -> TxnOperation {
    TxnOperation::Delete(Delete { range: KeyRange::single(key), want_previous: false })
}

/// Carries out changes if the key `counter` still has this version, and then writes `note` to it.
pub(crate) fn counted(
    counter: Bytes,
    version: i64,
    note: Bytes,
    changes: impl IntoIterator<Item = TxnOperation>,
) -> Command {
    let unchanged = Compare {
        range: KeyRange::single(counter.clone()),
        operator: CompareOperator::Equal,
        target: CompareTarget::Version(version),
    };
    let success = changes.into_iter().chain([put(counter, note)]).collect();
    Command::Txn(Txn { compares: vec![unchanged], success, failure: Vec::new() })
}

pub(crate) fn decode<T>(
    found: &KeyValue,
    fields: impl FnOnce(&mut Fields) -> Result<T, DecodeError>,
) -> Result<T, ReadError> {
    let mut input = Fields::new(found.value.clone());
    let decoded = input.u8().and_then(|version| match version {
        RECORD_VERSION => fields(&mut input),
        other => Err(DecodeError::UnknownTag("version of the record", other.into())),
    });
    let key = found.key.escape_ascii();
    decoded.map_err(|error| Fatal::Corrupt(format!("the record {key} of streams: {error}")).into())
}
