//! Reads and changes the keys of the service group.

use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields};
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, Delete, Fatal, KeyRange, KeyValue, Put,
    Range, ReadError, Reader, Txn, TxnOperation,
};

/// The first byte of a record. Later releases may append fields.
pub(crate) const RECORD_VERSION: u8 = 1;

pub(crate) fn get(state: &Reader, key: Bytes) -> Result<Option<KeyValue>, ReadError> {
    Ok(state.range(&Range::of(KeyRange::single(key)))?.keys.pop())
}

pub(crate) fn list(state: &Reader, prefix: &'static str) -> Result<Vec<KeyValue>, ReadError> {
    Ok(state.range(&Range::of(KeyRange::prefix(prefix)))?.keys)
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
