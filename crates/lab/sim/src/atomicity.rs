//! Checks atomicity: a commit takes effect in all of its groups or in none, as its client asked.
//! Backups and changes of rights are checked against the places where commits took effect.

mod attempts;
mod responses;

use crate::check::{ExecutedCommand, ReplayedLog};
use crate::history::{ClientRequest, History};
use crate::time::Micros;
use crate::transaction_history::{CommitRequest, TransactionHistory};
use crate::violation::{Property, Violation};
use attempts::{Attempts, LoggedAttempt};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{GroupId, LogIndex, Origin};
use synod_mvcc::{Command, Event, Fate, IntentWrite, TransactionCommand, TransactionId};

type Checked = Result<(), Violation>;

/// Everything that is known about a run.
#[derive(Clone, Copy)]
pub(crate) struct Evidence<'a> {
    /// The replayed log of each group with keys.
    pub replayed_logs: &'a BTreeMap<GroupId, ReplayedLog>,
    /// Operations on a single group.
    pub history: &'a History,
    /// Operations on several groups.
    pub transaction_history: &'a TransactionHistory,
}

/// A commit that took effect.
#[derive(Debug)]
pub(crate) struct Committed<'a> {
    /// The index of its request.
    pub request: usize,
    /// Whether it had three phases.
    pub is_three_phase: bool,
    /// Where each group checked the conditions.
    pub checked: BTreeMap<GroupId, LogIndex>,
    /// The entry of each group that wrote its part. Only a deleted key space may lack one.
    pub written: BTreeMap<GroupId, &'a ExecutedCommand>,
}

/// Returns the commits that took effect, after it has checked all of them and all responses.
///
/// # Errors
/// Returns the first violated property.
pub(crate) fn check<'a>(
    evidence: Evidence<'a>,
    now: Micros,
) -> Result<Vec<Committed<'a>>, Violation> {
    let TransactionHistory { commits, deleted, .. } = evidence.transaction_history;
    let mut attempts = attempts::collect(evidence.replayed_logs, deleted)?;
    let mut voterless = BTreeSet::new();
    let mut aborted = Vec::new();
    for (id, logged) in &attempts {
        if !logged.check(deleted).map_err(|detail| attempts::violation(*id, now, &detail))? {
            aborted.push(*id);
        }
        voterless.extend(logged.has_lost_its_voters(deleted).then_some(*id));
    }
    aborted.iter().for_each(|id| _ = attempts.remove(id));
    let (single, mut committed, mut excused) =
        (single_entries(evidence), Vec::new(), BTreeSet::new());
    for (index, request) in commits.iter().enumerate() {
        let ids = attempts_of(evidence.history, request);
        excused.extend((!ids.is_disjoint(&voterless)).then_some(index));
        committed
            .extend(ids.iter().filter_map(|id| attempts.remove(id)).map(|it| decided(index, &it)));
        committed.extend(alone(evidence.history, &single, (index, request)));
    }
    check_none_left(&attempts, now)?;
    committed.iter().try_for_each(|it| check_written(evidence.transaction_history, it))?;
    responses::check(evidence, &committed, &excused)?;
    check_withdrawals(evidence.transaction_history, &committed)?;
    check_backups(evidence.transaction_history, &committed)?;
    Ok(committed)
}

/// The guards of a read, for example, must never be committed.
fn check_none_left(committed: &Attempts<'_>, now: Micros) -> Checked {
    let unasked =
        |id: &TransactionId| attempts::violation(*id, now, "no client asked to commit it");
    committed.keys().next().map(unasked).map_or(Ok(()), Err)
}

/// The attempts that the coordinator of a request began.
fn attempts_of(history: &History, request: &CommitRequest) -> BTreeSet<TransactionId> {
    let prepared = |operation: &usize| match &history.operations()[*operation].client_request {
        ClientRequest::Command { command: Command::Transaction(command), .. } => match &**command {
            TransactionCommand::Prepare(attempt, _) => Some(attempt.transaction),
            _ => None,
        },
        _ => None,
    };
    request.operations.iter().filter_map(prepared).collect()
}

fn decided<'a>(request: usize, logged: &LoggedAttempt<'a>) -> Committed<'a> {
    let decision = logged.commits.first().map(|entry| (GroupId::DEFAULT, *entry));
    let prepared = logged.prepared.iter().map(|(group, entry)| (*group, *entry));
    let resolved = logged.resolved.iter().filter(|(_, it)| it.fate == Fate::Committed);
    Committed {
        request,
        is_three_phase: logged.is_three_phase(),
        checked: prepared.chain(decision).map(|(group, entry)| (group, entry.index)).collect(),
        written: resolved.map(|(group, it)| (*group, it.entry)).chain(decision).collect(),
    }
}

type SingleEntries<'a> = BTreeMap<(GroupId, Origin), &'a ExecutedCommand>;

/// The entries that were a whole commit.
fn single_entries(evidence: Evidence<'_>) -> SingleEntries<'_> {
    let mut entries = SingleEntries::new();
    for (group, log) in evidence.replayed_logs {
        for entry in log.executed.iter().filter(|entry| entry.applied.result.is_ok()) {
            if let Command::Transaction(command) = &entry.command
                && matches!(&**command, TransactionCommand::Commit(it) if it.attempt.is_none())
            {
                entries.insert((*group, entry.origin), entry);
            }
        }
    }
    entries
}

/// The commits of a request that were a single entry.
fn alone<'a>(
    history: &History,
    entries: &SingleEntries<'a>,
    (index, request): (usize, &CommitRequest),
) -> Vec<Committed<'a>> {
    let committed = |operation: &usize| {
        let operation = &history.operations()[*operation];
        let ClientRequest::Command { origin, .. } = operation.client_request else { return None };
        let (group, entry) = (operation.group, *entries.get(&(operation.group, origin?))?);
        let (checked, written) = ([(group, entry.index)].into(), [(group, entry)].into());
        Some(Committed { request: index, is_three_phase: false, checked, written })
    };
    request.operations.iter().filter_map(committed).collect()
}

/// Checks that a commit has written every part of its request, and its id.
fn check_written(history: &TransactionHistory, committed: &Committed<'_>) -> Checked {
    let request = &history.commits[committed.request];
    for (group, checked) in &request.spec.parts {
        let part = match &request.spec.id {
            Some(id) if *group == GroupId::DEFAULT => id.added_to(checked.part.clone()),
            _ => checked.part.clone(),
        };
        let events = committed.written.get(group).map(|entry| &entry.events);
        if !events.map_or(history.deleted.contains_key(group), |it| are_events_of(it, &part.writes))
        {
            let detail = format!("a commit wrote {events:?} in {group:?} for {:?}", part.writes);
            return Err(Violation { property: Property::Atomicity, at: request.invoked, detail });
        }
    }
    Ok(())
}

/// Whether the events are exactly these writes, in one revision.
fn are_events_of(events: &[Event], writes: &[(Bytes, IntentWrite)]) -> bool {
    let writes = writes.iter().filter(|(key, write)| match write {
        IntentWrite::Guard | IntentWrite::Append(_) => false,
        IntentWrite::Put { .. } | IntentWrite::Update(_) => true,
        // Deleting an absent key produces no event.
        IntentWrite::Delete => events.iter().any(|event| event.key() == key),
    });
    let writes: BTreeMap<&Bytes, &IntentWrite> = writes.map(|(key, write)| (key, write)).collect();
    let is_asked_for = |event: &Event| match (event, writes.get(event.key())) {
        (Event::Put(kv), Some(IntentWrite::Put { value, lease })) => {
            (&kv.value, kv.lease) == (value, *lease)
        }
        (Event::Put(_), Some(IntentWrite::Update(_)))
        | (Event::Delete { .. }, Some(IntentWrite::Delete)) => true,
        _ => false,
    };
    let is_one_revision = events.windows(2).all(|pair| pair[0].revision() == pair[1].revision());
    writes.len() == events.len() && events.iter().all(is_asked_for) && is_one_revision
}

/// Checks that no part takes effect after the rights that it was checked with have been withdrawn.
fn check_withdrawals(history: &TransactionHistory, committed: &[Committed<'_>]) -> Checked {
    for withdrawal in
        history.withdrawals.iter().filter(|it| !history.deleted.contains_key(&it.group))
    {
        for commit in committed {
            let Some(entry) = commit.written.get(&withdrawal.group) else { continue };
            let checked = &history.commits[commit.request].spec.parts.get(&withdrawal.group);
            let is_old = checked.is_some_and(|it| it.check.version < withdrawal.version);
            if is_old && entry.index > withdrawal.index {
                let detail =
                    format!("{checked:?} took effect at {} after {withdrawal:?}", entry.index);
                return Err(Violation { property: Property::Rights, at: withdrawal.at, detail });
            }
        }
    }
    Ok(())
}

/// Checks that every backup has a commit in all of its key spaces, or in none.
fn check_backups(history: &TransactionHistory, committed: &[Committed<'_>]) -> Checked {
    for backup in &history.backups {
        let is_gone = |group| history.deleted.get(group).is_some_and(|at| *at <= backup.at);
        for commit in committed {
            let has_part = |group| {
                let state = backup.states.get(group).filter(|_| !is_gone(group))?;
                Some(commit.written.get(group).is_some_and(|entry| entry.index <= *state))
            };
            let has_parts: BTreeSet<bool> = commit.checked.keys().filter_map(has_part).collect();
            if has_parts.len() > 1 {
                let written: Vec<_> =
                    commit.written.iter().map(|(at, it)| (at, it.index)).collect();
                let detail = format!("{backup:?} has only some of the entries {written:?}");
                return Err(Violation { property: Property::Backup, at: backup.at, detail });
            }
        }
    }
    Ok(())
}
