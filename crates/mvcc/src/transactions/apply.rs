//! This group's part of cross-group transactions: prepare, decide, resolve, forget.
//!
//! # Invariants
//! - A *prepared* record lists exactly the keys that have the transaction's intents and guards; a
//!   decided one lists none.
//! - A commit writes its keys as puts and deletes do: as one revision, in key order.

use crate::keyspace::{Draft, Outcome};
use crate::{
    Command, Fatal, Fate, Intent, IntentOwner, IntentWrite, KEY_BYTES_MAX, KeySpace, KeySpaceFault,
    LeaseId, Prepare, ReadCheck, Refusal, Reply, Revision, TransactionId, TransactionRecord,
    TransactionState,
};
use bytes::Bytes;
use std::collections::BTreeMap;

impl KeySpace {
    /// Drafts a command of cross-group transactions.
    pub(crate) fn carry_out_transaction(
        &self,
        command: &Command,
        draft: &mut Draft<'_>,
    ) -> Outcome<Reply> {
        match command {
            Command::Prepare(prepare) => self.prepare(draft, prepare),
            Command::Decide { transaction, fate, primary, participants, expires } => {
                let poison = TransactionRecord {
                    state: TransactionState::Aborted,
                    primary: *primary,
                    participants: participants.clone(),
                    expires: *expires,
                    keys: Vec::new(),
                };
                Self::decide(draft, *transaction, *fate, &poison)
            }
            Command::Resolve { transaction, fate } => Self::resolve(draft, *transaction, *fate),
            Command::Forget { transaction } => Self::forget(draft, *transaction),
            _ => unreachable!("the caller passes only commands of cross-group transactions"),
        }
    }

    /// Checks the transaction, then writes its intents and its record. `docs/internals/mvcc.md` has the order
    /// of the checks.
    fn prepare(&self, draft: &mut Draft<'_>, prepare: &Prepare) -> Outcome<Reply> {
        if let Some(record) = draft.transaction(prepare.transaction)? {
            return Err(known(prepare.transaction, &record).into());
        }
        let writes = writes_by_key(prepare)?;
        for key in writes.keys() {
            draft.check_key_intent(key)?;
        }
        if !self.has_fault(KeySpaceFault::PrepareIgnoresReads) {
            check_reads(draft, &prepare.reads)?;
        }
        self.check_leases(&writes)?;
        leave_intents(draft, prepare, &writes);
        Ok(Reply::Prepared)
    }

    fn check_leases(&self, writes: &BTreeMap<&Bytes, &IntentWrite>) -> Result<(), Refusal> {
        let missing = writes.values().any(|write| match write {
            IntentWrite::Put { lease, .. } => *lease != LeaseId::NONE && !self.lease_lives(*lease),
            IntentWrite::Delete | IntentWrite::Guard => false,
        });
        if missing { Err(Refusal::LeaseNotFound) } else { Ok(()) }
    }

    /// Decides a transaction; the first decision stands. `poison` is the record that an abort
    /// leaves if there is none.
    fn decide(
        draft: &mut Draft<'_>,
        transaction: TransactionId,
        fate: Fate,
        poison: &TransactionRecord,
    ) -> Outcome<Reply> {
        let Some(record) = draft.transaction(transaction)? else {
            return Self::decide_unprepared(draft, transaction, fate, poison);
        };
        if let Some(fate) = record.state.fate() {
            return Ok(Reply::Decided { fate });
        }
        carry_out(draft, transaction, &record.keys, fate)?;
        let decided = TransactionRecord { state: fate.into(), keys: Vec::new(), ..record };
        draft.put_transaction(transaction, &decided);
        Ok(Reply::Decided { fate })
    }

    fn decide_unprepared(
        draft: &mut Draft<'_>,
        transaction: TransactionId,
        fate: Fate,
        poison: &TransactionRecord,
    ) -> Outcome<Reply> {
        match fate {
            Fate::Committed(_) => Err(Refusal::NotPrepared.into()),
            Fate::Aborted => {
                draft.put_transaction(transaction, poison);
                Ok(Reply::Decided { fate })
            }
        }
    }

    fn resolve(draft: &mut Draft<'_>, transaction: TransactionId, fate: Fate) -> Outcome<Reply> {
        match draft.transaction(transaction)? {
            Some(TransactionRecord { state: TransactionState::Prepared, keys, .. }) => {
                carry_out(draft, transaction, &keys, fate)?;
                draft.remove_transaction(transaction);
                Ok(Reply::Resolved { changed: true })
            }
            // Nothing was prepared, or this is the primary, which has already decided.
            Some(_) | None => Ok(Reply::Resolved { changed: false }),
        }
    }

    fn forget(draft: &mut Draft<'_>, transaction: TransactionId) -> Outcome<Reply> {
        match draft.transaction(transaction)? {
            Some(record) if record.state == TransactionState::Prepared => {
                return Err(known(transaction, &record).into());
            }
            Some(_) => draft.remove_transaction(transaction),
            None => {}
        }
        Ok(Reply::Forgotten)
    }
}

/// Why a transaction that has a record cannot be prepared, nor forgotten while it is undecided.
fn known(transaction: TransactionId, record: &TransactionRecord) -> Refusal {
    let TransactionRecord { primary, expires, .. } = *record;
    match record.state.fate() {
        Some(fate) => Refusal::TransactionDecided(fate),
        None => Refusal::BlockedByIntent(IntentOwner { transaction, primary, expires }),
    }
}

/// The intent on each key: its write, or a guard if it was only read.
fn writes_by_key(prepare: &Prepare) -> Result<BTreeMap<&Bytes, &IntentWrite>, Refusal> {
    let read = prepare.reads.iter().map(|read| (&read.key, &IntentWrite::Guard));
    let written = prepare.writes.iter().map(|(key, write)| (key, write));
    if read.clone().chain(written.clone()).any(|(key, _)| key.len() > KEY_BYTES_MAX) {
        return Err(Refusal::KeyTooLong);
    }
    let mut by_key: BTreeMap<_, _> = written.collect();
    if by_key.len() < prepare.writes.len() {
        return Err(Refusal::DuplicateKey);
    }
    for (key, guard) in read {
        by_key.entry(key).or_insert(guard);
    }
    Ok(by_key)
}

fn check_reads(draft: &mut Draft<'_>, reads: &[ReadCheck]) -> Outcome<()> {
    for read in reads {
        let current = draft.current(&read.key)?;
        let mod_revision = current.map_or(Revision(0), |kv| kv.mod_revision);
        if mod_revision != read.mod_revision {
            return Err(Refusal::ReadChanged.into());
        }
    }
    Ok(())
}

fn leave_intents(
    draft: &mut Draft<'_>,
    prepare: &Prepare,
    writes: &BTreeMap<&Bytes, &IntentWrite>,
) {
    let Prepare { transaction, primary, expires, .. } = *prepare;
    for (key, write) in writes {
        let intent = Intent { transaction, primary, expires, write: (*write).clone() };
        draft.put_intent(key, &intent);
    }
    let record = TransactionRecord {
        state: TransactionState::Prepared,
        primary,
        participants: prepare.participants.clone(),
        expires,
        keys: writes.keys().map(|key| (*key).clone()).collect(),
    };
    draft.put_transaction(transaction, &record);
}

/// Removes the intents, and turns them into versions if the transaction is committed.
fn carry_out(
    draft: &mut Draft<'_>,
    transaction: TransactionId,
    keys: &[Bytes],
    fate: Fate,
) -> Result<(), Fatal> {
    for key in keys {
        let intent = draft.take_intent(key, transaction)?;
        if let (Some(intent), Fate::Committed(_)) = (intent, fate) {
            write_out(draft, key, intent.write)?;
        }
    }
    Ok(())
}

fn write_out(draft: &mut Draft<'_>, key: &Bytes, write: IntentWrite) -> Result<(), Fatal> {
    match write {
        IntentWrite::Put { value, lease } => {
            let previous = draft.current(key)?;
            draft.write(key, value, lease, previous);
        }
        IntentWrite::Delete => {
            if let Some(previous) = draft.current(key)? {
                draft.delete_key(previous);
            }
        }
        IntentWrite::Guard => {}
    }
    Ok(())
}
