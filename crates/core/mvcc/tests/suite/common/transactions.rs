//! A cross-group transaction, and helpers for its tests.

use super::store::Store;
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_mvcc::{
    Attempt, Command, CommitProtocol, Compare, CompareOperator, CompareTarget, Delete, Fate,
    IntentWrite, KeyRange, Part, Range, RangeEnd, ReadError, Reader, Refusal, Revision,
    TransactionCommand, TransactionId,
};
use synod_storage::MemoryEngine;

pub const ID: TransactionId = TransactionId([1; 16]);
pub const OTHER: TransactionId = TransactionId([2; 16]);

pub fn store() -> Store {
    Store::on(Arc::new(MemoryEngine::new()))
}

pub fn key(name: &'static str) -> Bytes {
    Bytes::from_static(name.as_bytes())
}

pub fn write(name: &'static str, value: &'static str) -> (Bytes, IntentWrite) {
    (key(name), IntentWrite::put(value))
}

/// The condition that a key was last written in this revision.
pub fn read(name: &'static str, mod_revision: i64) -> Compare {
    let target = CompareTarget::Mod(Revision(mod_revision));
    Compare { range: KeyRange::single(key(name)), operator: CompareOperator::Equal, target }
}

pub fn part(conditions: Vec<Compare>, writes: Vec<(Bytes, IntentWrite)>) -> Part {
    Part { conditions, writes, ..Part::default() }
}

pub fn two_phase(transaction: TransactionId, start: u64) -> Attempt {
    let participants = vec![GroupId(16), GroupId(17)];
    Attempt { transaction, protocol: CommitProtocol::TwoPhase, start, participants }
}

pub fn three_phase(transaction: TransactionId, start: u64) -> Attempt {
    Attempt { protocol: CommitProtocol::ThreePhase, ..two_phase(transaction, start) }
}

pub fn prepare_of(
    transaction: TransactionId,
    conditions: Vec<Compare>,
    writes: Vec<(Bytes, IntentWrite)>,
) -> Command {
    TransactionCommand::Prepare(two_phase(transaction, 0), part(conditions, writes)).into()
}

pub fn prepare(writes: Vec<(Bytes, IntentWrite)>) -> Command {
    prepare_of(ID, Vec::new(), writes)
}

pub fn resolve(fate: Fate) -> Command {
    TransactionCommand::Resolve(ID, fate).into()
}

pub fn blocked<T>() -> Result<T, Refusal> {
    Err(Refusal::BlockedByIntent(ID))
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
    let records = (reader.all_prepared(), reader.all_decisions(), reader.ledger());
    let intents = (reader.intents(), reader.intent(b"a"), reader.intent(b"b"));
    (reader.revision(), keys, records, intents, reader.leases())
}
