//! Builds a key space from the history of another one, such as that of an etcd.

use super::{FirstMember, GENERATION, RestoreError, RestoredCluster};
use crate::limits::WRITE_BUFFER_BYTES_DEFAULT;
use bytes::Bytes;
use std::error::Error;
use std::sync::Arc;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Origin};
use synod_group::limits::PAYLOAD_BYTES_MAX;
use synod_mvcc::{
    Command, Event, HistoryError, HistoryWriter, KEY_BYTES_MAX, KeySpace, LeaseId, Revision,
    RevisionPolicy, Txn, TxnOperation,
};
use synod_storage::Engine;

/// All that is known of another key space.
#[derive(Clone, Debug)]
pub struct History<V, C> {
    /// The leases with their time to live, in seconds.
    pub leases: Vec<(LeaseId, i64)>,
    /// The revision at which the history was compacted.
    pub compacted: Option<Revision>,
    /// The changes of keys, the oldest first.
    pub events: V,
    /// What was done after all this, in order. It may be refused, as it was there.
    pub commands: C,
}

impl FirstMember {
    /// Creates a cluster that continues another key space.
    ///
    /// # Errors
    /// See [`RestoreError`]. The directory is empty again.
    pub fn restore_history<E: Error + Send + Sync + 'static>(
        &self,
        history: History<
            impl Iterator<Item = Result<Event, E>>,
            impl Iterator<Item = Result<Command, E>>,
        >,
        policy: RevisionPolicy,
    ) -> Result<RestoredCluster, RestoreError> {
        self.create(|filling| {
            let engine = filling.engines.of(GroupId::DEFAULT).map_err(RestoreError::engine)?;
            let applied =
                history.replay(&engine)?.continue_by(policy).map_err(RestoreError::engine)?;
            filling.applied.insert(GroupId::DEFAULT, applied);
            Ok(())
        })
    }
}

impl<V, C, E> History<V, C>
where
    V: Iterator<Item = Result<Event, E>>,
    C: Iterator<Item = Result<Command, E>>,
    E: Error + Send + Sync + 'static,
{
    /// Builds the key space on an empty engine.
    pub fn replay(self, engine: &Arc<dyn Engine>) -> Result<KeySpace, RestoreError> {
        let source = |error: E| RestoreError::Source(Box::new(error));
        let mut writer = HistoryWriter::new(Arc::clone(engine), GroupId::DEFAULT, GENERATION)?;
        for (lease, ttl_seconds) in self.leases {
            writer.grant(lease, ttl_seconds)?;
        }
        for event in self.events {
            let event = event.map_err(source)?;
            if let Event::Put(kv) = &event {
                check(&kv.key, &kv.value)?;
            }
            writer.add(event)?;
            limit_memory(&**engine)?;
        }
        writer.finish(self.compacted)?;
        let mut key_space = KeySpace::open(Arc::clone(engine), GroupId::DEFAULT, GENERATION)
            .map_err(RestoreError::engine)?;
        for command in self.commands {
            apply(&mut key_space, &command.map_err(source)?)?;
            limit_memory(&**engine)?;
        }
        Ok(key_space)
    }
}

fn limit_memory(engine: &dyn Engine) -> Result<(), RestoreError> {
    match engine.unflushed_bytes() {
        bytes if bytes <= WRITE_BUFFER_BYTES_DEFAULT as u64 => Ok(()),
        _ => engine.flush().map_err(RestoreError::engine),
    }
}

pub(super) fn apply(key_space: &mut KeySpace, command: &Command) -> Result<(), RestoreError> {
    match command {
        Command::Put(put) => check(&put.key, &put.value)?,
        Command::Txn(txn) => check_txn(txn)?,
        _ => {}
    }
    let entry = Entry {
        index: key_space.applied().next(),
        ballot: Ballot::ZERO,
        origin: Origin::default(),
        kind: EntryKind::Command,
        payload: command.encode(),
    };
    key_space.apply(&entry).map_err(RestoreError::engine)?;
    Ok(())
}

fn check_txn(txn: &Txn) -> Result<(), RestoreError> {
    txn.success.iter().chain(&txn.failure).try_for_each(|operation| match operation {
        TxnOperation::Put(put) => check(&put.key, &put.value),
        TxnOperation::Txn(txn) => check_txn(txn),
        TxnOperation::Range(_) | TxnOperation::Delete(_) | TxnOperation::Move(_) => Ok(()),
    })
}

/// Refuses a key that the key space does not allow, and a value that nodes could not send to each other.
fn check(key: &Bytes, value: &Bytes) -> Result<(), RestoreError> {
    if key.len() > KEY_BYTES_MAX {
        return Err(HistoryError::KeyTooLong(key.slice(..32)).into());
    }
    if key.len() + value.len() > PAYLOAD_BYTES_MAX {
        let key = String::from_utf8_lossy(key).into_owned();
        return Err(RestoreError::ValueTooLarge { key, bytes: value.len() });
    }
    Ok(())
}
