//! Prepares, commits and resolves parts.
//!
//! # Invariants
//! - A prepared record lists exactly the keys that have the transaction's intents and guards.
//! - A part is written as one revision.

use super::{Access, IntentSource, decide, update};
use crate::keyspace::{Draft, Outcome, ServiceChanges};
use crate::partitions::PartitionChanges;
use crate::read::holds;
use crate::znodes::path_of;
use crate::{
    Attempt, Commit, CommitProtocol, Compare, Fatal, Fate, Intent, IntentWrite, KEY_BYTES_MAX,
    KeyRange, KeySpace, KeySpaceFault, LeaseId, Part, PreparedRecord, Refusal, TransactionCommand,
    TransactionId, TransactionReply,
};
use bytes::Bytes;
use std::collections::BTreeMap;

impl KeySpace {
    /// Drafts a command of transactions over several groups.
    pub(crate) fn carry_out_transaction(
        &self,
        command: &TransactionCommand,
        draft: &mut Draft<'_>,
        services: &mut ServiceChanges,
    ) -> Outcome<TransactionReply> {
        match command {
            TransactionCommand::Prepare(attempt, part) => self.prepare(draft, attempt, part)?,
            TransactionCommand::Commit(commit) => self.commit_part(draft, services, commit)?,
            TransactionCommand::Resolve(transaction, fate) => {
                resolve(draft, &mut services.partitions, *transaction, *fate)?
            }
            TransactionCommand::RaiseFloor(floor) => decide::raise_floor(draft, *floor)?,
            TransactionCommand::Forget(transactions) => decide::forget(draft, transactions)?,
            TransactionCommand::Pause(id) => decide::pause(draft, *id)?,
            TransactionCommand::Settle { transaction, start } => {
                return Ok(TransactionReply::Settled(decide::settle(draft, *transaction, *start)?));
            }
            TransactionCommand::Vote { attempt, ballot, step } => {
                return Ok(TransactionReply::Voted(decide::vote(
                    draft,
                    &mut services.partitions,
                    attempt,
                    *ballot,
                    *step,
                )?));
            }
            TransactionCommand::Resume(id) => {
                return Ok(TransactionReply::Resumed { has_lasted: decide::resume(draft, *id)? });
            }
        }
        Ok(TransactionReply::Done)
    }

    /// Checks a part, then writes its intents and its record. `docs/internals/mvcc.md` has the order of the checks.
    fn prepare(&self, draft: &mut Draft<'_>, attempt: &Attempt, part: &Part) -> Outcome<()> {
        let (transaction, ledger) = (attempt.transaction, draft.ledger()?);
        if draft.prepared(transaction)?.is_some() {
            return Err(Refusal::BlockedByIntent(transaction).into());
        }
        if !ledger.pauses.is_empty() && !ledger.pauses.contains(&transaction) {
            return Err(Refusal::Paused.into());
        }
        if attempt.protocol == CommitProtocol::ThreePhase && attempt.start < ledger.floor {
            return Err(Refusal::Closed { start: ledger.floor }.into());
        }
        intents_by_key(part)?.keys().try_for_each(|key| draft.check_key_intent(key))?;
        if !self.has_fault(KeySpaceFault::PrepareIgnoresReads) {
            check_conditions(draft, part)?;
        }
        self.check_leases(part)?;
        let part = update::evaluate(draft, part)?;
        let intents = intents_by_key(&part)?;
        for (key, write) in &intents {
            draft.put_intent(key, &Intent { transaction, write: (*write).clone() });
        }
        if !intents.is_empty() {
            let keys = intents.into_keys().cloned().collect();
            draft.put_prepared(&PreparedRecord { attempt: attempt.clone(), keys });
        }
        Ok(())
    }

    fn commit_part(
        &self,
        draft: &mut Draft<'_>,
        services: &mut ServiceChanges,
        Commit { part, author, attempt }: &Commit,
    ) -> Outcome<()> {
        if let Some(attempt) = attempt {
            decide::check_open(draft, attempt)?;
        }
        // Otherwise a backup could have a feed's message without the change that it reports.
        if part.appends() && !draft.ledger()?.pauses.is_empty() {
            return Err(Refusal::Paused.into());
        }
        for (key, _) in intents_by_key(part)?.into_iter().filter(|(_, write)| !write.is_guard()) {
            draft.check_key_intent(key)?;
        }
        if let Some(author) = author {
            self.check_znodes_readable(draft, &mut services.tree, author, part)?;
        }
        check_conditions(draft, part)?;
        self.check_leases(part)?;
        let part = update::evaluate(draft, part)?;
        if let Some(author) = author {
            self.write_znodes(draft, &mut services.tree, author, &part)?;
        }
        for (key, write) in &part.writes {
            if author.is_none() || path_of(key).is_none() {
                write_out(draft, &mut services.partitions, key, write.clone())?;
            }
        }
        Ok(attempt.as_ref().map_or(Ok(()), |attempt| decide::record_commit(draft, attempt))?)
    }

    fn check_leases(&self, part: &Part) -> Result<(), Refusal> {
        let missing = part.writes.iter().any(|(_, write)| match write {
            IntentWrite::Put { lease, .. } => *lease != LeaseId::NONE && !self.lease_lives(*lease),
            IntentWrite::Delete | IntentWrite::Guard | IntentWrite::Append(_) => false,
            // A key keeps its lease even while that lingers.
            IntentWrite::Update(_) => false,
        });
        if missing { Err(Refusal::LeaseNotFound) } else { Ok(()) }
    }
}

/// The intent for each key: its write, or a guard if it only has a condition.
fn intents_by_key(part: &Part) -> Result<BTreeMap<&Bytes, &IntentWrite>, Refusal> {
    let guarded = part.conditions.iter().map(|it| (&it.range.start, &IntentWrite::Guard));
    let written = part.writes.iter().map(|(key, write)| (key, write));
    if guarded.clone().chain(written.clone()).any(|(key, _)| key.len() > KEY_BYTES_MAX) {
        return Err(Refusal::KeyTooLong);
    }
    let mut by_key: BTreeMap<_, _> = written.collect();
    if by_key.len() < part.writes.len() {
        return Err(Refusal::DuplicateKey);
    }
    for (key, guard) in guarded {
        by_key.entry(key).or_insert(guard);
    }
    Ok(by_key)
}

fn check_conditions(draft: &mut Draft<'_>, part: &Part) -> Outcome<()> {
    let on_one_key = |compare: &Compare| Compare {
        range: KeyRange::single(compare.range.start.clone()),
        ..compare.clone()
    };
    for compare in part.preconditions.iter().chain(&part.conditions) {
        draft.check_intents(&on_one_key(compare).range, Access::Read)?;
    }
    for compare in &part.preconditions {
        if !holds(&on_one_key(compare), draft)? {
            return Err(Refusal::PreconditionFailed.into());
        }
    }
    for (_, write) in &part.writes {
        if let IntentWrite::Append(it) = write
            && PartitionChanges::default().partition(draft, it.partition)?.is_none()
        {
            return Err(Refusal::PreconditionFailed.into());
        }
    }
    for (at, compare) in part.conditions.iter().enumerate() {
        if !holds(&on_one_key(compare), draft)? {
            return Err(Refusal::ConditionFailed { at }.into());
        }
    }
    Ok(())
}

/// Removes the intents of a transaction, and turns them into versions if it is committed.
pub(super) fn resolve(
    draft: &mut Draft<'_>,
    partitions: &mut PartitionChanges,
    transaction: TransactionId,
    fate: Fate,
) -> Result<(), Fatal> {
    let Some(record) = draft.prepared(transaction)? else { return Ok(()) };
    if fate == Fate::Committed && draft.has_fault(KeySpaceFault::AppendAtEveryResolve) {
        for (_, intent) in
            draft.intents()?.into_iter().filter(|(_, it)| it.transaction == transaction)
        {
            if let IntentWrite::Append(it) = intent.write
                && partitions.partition(draft, it.partition)?.is_some_and(|it| it.end == 1)
            {
                return partitions.append_committed(draft, &it);
            }
        }
    }
    for key in &record.keys {
        if let (Some(intent), Fate::Committed) = (draft.take_intent(key, transaction)?, fate) {
            write_out(draft, partitions, key, intent.write)?;
        }
    }
    draft.remove_prepared(transaction);
    Ok(())
}

fn write_out(
    draft: &mut Draft<'_>,
    partitions: &mut PartitionChanges,
    key: &Bytes,
    write: IntentWrite,
) -> Result<(), Fatal> {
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
        IntentWrite::Append(messages) => partitions.append_committed(draft, &messages)?,
        IntentWrite::Guard => {}
        IntentWrite::Update(_) => unreachable!("an update is evaluated before it is written"),
    }
    Ok(())
}
