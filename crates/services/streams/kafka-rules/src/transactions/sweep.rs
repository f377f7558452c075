//! Removes what no producer will come back for: idle transactional ids, and transactions that only a partition knows.

use super::endings::Ending;
use super::record::{OPEN, PAUSES, PENDING, RECORDS, TransactionalId};
use crate::limits::{PARTITIONS_MAX, TRANSACTIONAL_ID_IDLE_MS};
use crate::service_keys::delete_unchanged;
use std::collections::BTreeSet;
use synod_mvcc::{Command, Delete, KeyRange, Marker, ReadError, Reader, Txn, TxnOperation};

/// The command that removes those of `ids` that have been idle for too long, if there are any.
#[must_use]
pub fn expired(ids: &[TransactionalId], now_ms: i64) -> Option<Command> {
    let is_idle = |it: &&TransactionalId| {
        it.transaction().is_none() && it.since_ms < now_ms - TRANSACTIONAL_ID_IDLE_MS
    };
    let mut idle = ids.iter().filter(is_idle).map(|it| (it.key(), it.revision)).peekable();
    idle.peek().is_some().then(|| delete_unchanged(idle))
}

/// The markers that abort the transactions which are open in `data`, and unknown to `service`. A restore or a forced recovery
/// leaves such. `service` must have every change that was acknowledged when `data` was taken.
///
/// # Errors
/// A state cannot be read.
pub fn orphans(data: &Reader, service: &Reader) -> Result<Vec<Marker>, ReadError> {
    let mut markers = Vec::new();
    for (id, _) in data.partitions()?.into_iter().filter(|(_, it)| it.first_open.is_some()) {
        let abort =
            |(producer, serial)| Marker { producer, serial, commits: false, partitions: vec![id] };
        markers.extend(data.open_transactions(id)?.into_iter().map(abort));
    }
    if markers.is_empty() {
        return Ok(markers);
    }
    let open =
        TransactionalId::open(service)?.into_iter().map(|it| (it.holder.producer, it.serial()));
    let ending = Ending::all(service)?.into_iter().map(|it| (it.marker.producer, it.marker.serial));
    let known: BTreeSet<_> = open.chain(ending).collect();
    markers.retain(|it| !known.contains(&(it.producer, it.serial)));
    // The rest waits for the next entry.
    markers.truncate(PARTITIONS_MAX);
    Ok(markers)
}

/// The command that forgets all transactional ids of a backup, whose partitions may be ahead of them. The endings stay, so a
/// transaction that was decided is finished. All others become [`orphans`].
#[must_use]
pub fn after_restore() -> Command {
    let delete = |prefix| {
        TxnOperation::Delete(Delete { range: KeyRange::prefix(prefix), want_previous: false })
    };
    Command::Txn(Txn {
        success: [RECORDS, OPEN, PENDING, PAUSES].map(delete).into(),
        ..Txn::default()
    })
}
