//! A cross-group transaction, and helpers for its tests.

use super::store::Store;
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::{
    Command, Delete, Fate, IntentWrite, KeyRange, LeaseId, Prepare, Range, RangeEnd, ReadCheck,
    ReadError, Reader, Refusal, Revision, Timestamp, TransactionId,
};
use synod_storage::MemoryEngine;

pub const ID: TransactionId = TransactionId([1; 16]);
pub const OTHER: TransactionId = TransactionId([2; 16]);
pub const EXPIRES: Timestamp = Timestamp::of(9, 0);
pub const COMMITTED: Fate = Fate::Committed(Timestamp::of(10, 3));

pub fn store() -> Store {
    Store::on(Arc::new(MemoryEngine::new()))
}

pub fn key(name: &'static str) -> Bytes {
    Bytes::from_static(name.as_bytes())
}

pub fn write(name: &'static str, value: &'static str) -> (Bytes, IntentWrite) {
    (key(name), IntentWrite::Put { value: key(value), lease: LeaseId::NONE })
}

pub fn read(name: &'static str, mod_revision: i64) -> ReadCheck {
    ReadCheck { key: key(name), mod_revision: Revision(mod_revision) }
}

pub fn prepare_of(
    transaction: TransactionId,
    reads: Vec<ReadCheck>,
    writes: Vec<(Bytes, IntentWrite)>,
) -> Command {
    let (primary, participants) = (GroupId(1), vec![GroupId(1), GroupId(2)]);
    Command::Prepare(Prepare {
        transaction,
        primary,
        participants,
        expires: EXPIRES,
        reads,
        writes,
    })
}

pub fn prepare(writes: Vec<(Bytes, IntentWrite)>) -> Command {
    prepare_of(ID, Vec::new(), writes)
}

pub fn decide(fate: Fate) -> Command {
    let (primary, participants) = (GroupId(1), vec![GroupId(1), GroupId(2)]);
    Command::Decide { transaction: ID, fate, primary, participants, expires: EXPIRES }
}

pub fn owner_of(transaction: TransactionId) -> TransactionId {
    TransactionId { transaction, primary: GroupId(1), expires: EXPIRES }
}

pub fn blocked<T>() -> Result<T, Refusal> {
    Err(Refusal::BlockedByIntent(owner_of(ID)))
}

pub fn within(start: &'static str, end: &'static str) -> KeyRange {
    KeyRange { start: key(start), end: RangeEnd::Before(key(end)) }
}

pub fn delete(range: KeyRange) -> Command {
    Command::Delete(Delete { range, want_previous: false })
}

/// Keys and values as a range finds them.
pub fn values(reader: &Reader, range: KeyRange) -> Result<Vec<(Bytes, Bytes)>, Refusal> {
    match reader.range(&Range::of(range)) {
        Ok(reply) => Ok(reply.keys.into_iter().map(|kv| (kv.key, kv.value)).collect()),
        Err(ReadError::Refused(refusal)) => Err(refusal),
        Err(ReadError::Fatal(fatal)) => panic!("{fatal}"),
    }
}

/// Everything that can be told apart, but for the applied index.
pub fn everything(store: &Store) -> impl PartialEq + std::fmt::Debug + use<> {
    let reader = store.reader();
    let keys = reader.range_stale(&Range::of(KeyRange::all())).unwrap();
    let held = (reader.intents(), reader.transactions().unwrap(), reader.leases().unwrap());
    (reader.revision(), keys, held, reader.intent(b"a").unwrap(), reader.intent(b"b").unwrap())
}
