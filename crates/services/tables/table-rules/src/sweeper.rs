//! Ends what time ends in a table group: freezes, items with a time to live, and tokens.

use crate::draft::{Draft, first_keys, ownerships};
use crate::layout::{self, EXPIRY_MARK, OWNERSHIP, TOKEN};
use crate::limits::{EXPIRED_SECONDS_MAX, FREEZE_TIMEOUT, TOKEN_LIFETIME_MS};
use crate::schema::expiring;
use crate::table::Ownership;
use crate::token::Token;
use crate::{Error, IndexKind, Result, Session};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use synod_clock::ConfirmedTime;
use synod_consensus::GroupId;
use synod_items::Value;
use synod_items::codec::Field;
use synod_mvcc::{Reader, Revision};

/// What the leader of a table group remembers between steps.
#[derive(Debug, Default)]
pub struct Sweeper {
    /// When it first saw the frozen record with each revision.
    frozen: BTreeMap<Revision, Duration>,
    /// Where the unfinished passes go on, by the prefix of their keys.
    passes: BTreeMap<Bytes, Bytes>,
    /// While there are such passes, it looks at the other tables once per second.
    second: u64,
    /// When the last pass over the tokens ended.
    tokens_swept_ms: u64,
    /// Set while nothing is due.
    idle: Option<Idle>,
    /// The items that it has deleted.
    pub expired: u64,
}

/// What must change before a sweeper has work again.
#[derive(Debug)]
struct Idle {
    revision: Revision,
    since_ms: u64,
    /// The earliest time to live that has not ended, as it is written in the entries of its index.
    next_expiry: Option<Bytes>,
}

impl Idle {
    fn lasts(&self, state: &Reader, time: ConfirmedTime) -> bool {
        let now_ms = time.now_ms();
        let is_due =
            self.next_expiry.as_ref().is_some_and(|next| *next < expiring_at(&[], now_ms / 1000));
        state.revision() == self.revision
            && now_ms >= self.since_ms
            && !is_due
            && time.gap_end_ms().is_none()
    }
}

fn expiring_at(prefix: &[u8], seconds: u64) -> Bytes {
    expiring(prefix, &Value::Number(seconds.into())).into()
}

/// The times to live that have ended, in seconds since 1970. Those that a gap has skipped wait for the end of its grace period.
fn ended_seconds(time: ConfirmedTime) -> Vec<Range<u64>> {
    let now = time.now_ms() / 1000;
    let oldest = now.saturating_sub(EXPIRED_SECONDS_MAX);
    let before_gap = oldest..time.now_for_all_ms() / 1000;
    let gap_end_ms = time.gap_end_ms().filter(|_| !time.is_disputed());
    let after_gap = gap_end_ms.map(|end_ms| oldest.max(end_ms / 1000)..now);
    [before_gap].into_iter().chain(after_gap).collect()
}

/// The earliest time to live from `now_ms` on, in any of these tables.
fn next_expiry(
    state: &Reader,
    records: &[(Ownership, Revision)],
    now_ms: u64,
) -> Result<Option<Bytes>> {
    let mut times = Vec::new();
    for (Ownership { table, .. }, _) in records {
        let Some(index) = table.indexes_of(IndexKind::Expiry).next() else { continue };
        let prefix = layout::index_prefix(table.id, index.id);
        let entries = expiring_at(&prefix, now_ms / 1000)..layout::with_prefix(&prefix).end;
        state.walk(entries, state.revision(), false, &mut |first| {
            times.push(first.key.slice(prefix.len()..));
            false
        })?;
    }
    Ok(times.into_iter().min())
}

impl Sweeper {
    /// Returns whether more work is waiting. Nothing expires while the cluster time is not confirmed.
    pub async fn step(&mut self, session: Session<'_>, group: GroupId) -> Result<bool> {
        let time = session.cluster.confirmed_time();
        let (state, second) = (session.state(group)?, session.cluster.elapsed().as_secs());
        let tokens_due = session.cluster.token_time().filter(|it| self.are_tokens_due(it.now_ms()));
        let is_idle = |time: ConfirmedTime| {
            self.idle.as_ref().is_some_and(|idle| idle.lasts(&state, time)) && tokens_due.is_none()
        };
        if time.is_some_and(is_idle) {
            return Ok(false);
        }
        self.idle = None;
        let mut has_found_nothing = self.passes.is_empty();
        let (mut records, mut thawed) = (Vec::new(), Ok(()));
        if self.passes.is_empty() || std::mem::replace(&mut self.second, second) != second {
            records = ownerships(&state, None)?;
            thawed = self.thaw(session, Draft::on(group, &state), &records).await;
        } else {
            for prefix in self.passes.keys() {
                records.extend(ownerships(&state, Some(layout::table_of(prefix)))?);
            }
        }
        let Some(time) = time else { return thawed.map(|()| false) };
        let now_ms = time.now_ms();
        let mut passes = std::mem::take(&mut self.passes);
        for (Ownership { table, .. }, _) in &records {
            let Some(index) = table.indexes_of(IndexKind::Expiry).next() else { continue };
            let prefix = layout::index_prefix(table.id, index.id);
            let position = passes.remove(&prefix).unwrap_or_default();
            for seconds in ended_seconds(time) {
                let start = expiring_at(&prefix, seconds.start).max(position.clone());
                let keys = start..expiring_at(&prefix, seconds.end);
                if keys.is_empty() {
                    continue;
                }
                let (state, version) = (session.state(group)?, table.version);
                let Expired { mut draft, count, next, is_empty } =
                    session.offload(move || expired_items(&state, group, version, keys)).await?;
                has_found_nothing &= is_empty;
                if count > 0 && table.is_followed {
                    draft.set(layout::key(EXPIRY_MARK, 0), Some(Bytes::new()));
                }
                // After a conflict with a client, the next pass finds the other items again.
                self.expired += draft.propose(session).await.map_or(0, |()| count);
                if let Some(next) = next {
                    self.passes.insert(prefix, next);
                    break;
                }
            }
        }
        let tokens = layout::with_prefix(&[TOKEN]);
        if let Some(time) = tokens_due {
            let (keys, state) = (
                passes.remove(&tokens.start).unwrap_or(tokens.start.clone())..tokens.end.clone(),
                session.state(group)?,
            );
            let (draft, next) =
                session.offload(move || expired_tokens(&state, group, keys, time)).await?;
            draft.propose(session).await?;
            if next < tokens.end {
                _ = self.passes.insert(tokens.start, next)
            } else {
                self.tokens_swept_ms = now_ms
            }
        }
        let is_done = has_found_nothing && self.passes.is_empty() && self.frozen.is_empty();
        // During a grace period, skipped times to live end although nothing else changes.
        if is_done && time.gap_end_ms().is_none() {
            let revision = state.revision();
            // Under writes it would look again at the next step anyway.
            if session.state(group)?.revision() == revision {
                let next_expiry =
                    session.offload(move || next_expiry(&state, &records, now_ms)).await?;
                self.idle = Some(Idle { revision, since_ms: now_ms, next_expiry });
            }
        }
        thawed.map(|()| !self.passes.is_empty())
    }

    fn are_tokens_due(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.tokens_swept_ms) >= TOKEN_LIFETIME_MS / 2
    }

    async fn thaw(
        &mut self,
        session: Session<'_>,
        mut draft: Draft,
        records: &[(Ownership, Revision)],
    ) -> Result<()> {
        let now = session.cluster.elapsed();
        self.frozen.retain(|revision, _| records.iter().any(|it| it.1 == *revision));
        for (Ownership { table, is_frozen }, revision) in records {
            if *is_frozen && now >= *self.frozen.entry(*revision).or_insert(now) + FREEZE_TIMEOUT {
                draft.ownership(table.id)?;
                draft.set(
                    layout::key(OWNERSHIP, table.id),
                    Some(Ownership { table: table.clone(), is_frozen: false }.encode()),
                );
            }
        }
        draft.propose(session).await
    }
}

/// One step of a pass over a time to live.
struct Expired {
    /// Deletes the items.
    draft: Draft,
    count: u64,
    /// Where the range goes on.
    next: Option<Bytes>,
    /// Whether the range has no entry, not even one that must wait.
    is_empty: bool,
}

fn expired_items(
    state: &Reader,
    group: GroupId,
    version: u64,
    keys: Range<Bytes>,
) -> Result<Expired> {
    let ((entries, next), mut draft, mut count) =
        (first_keys(state, keys.clone())?, Draft::on(group, state), 0);
    let is_empty = entries.is_empty();
    for entry in entries {
        if draft.is_full() {
            return Ok(Expired { draft, count, next: Some(entry.key), is_empty });
        }
        let key = layout::item_of_entry(&entry.key);
        // In another version of the table, the time to live may be disabled.
        let ownership = draft
            .writable(&key)
            .and_then(|it| if it.table.version == version { Ok(it) } else { Err(Error::Conflict) });
        match ownership.and_then(|it| Ok((it, draft.get(&key)?))) {
            Ok((ownership, item)) => {
                draft.replace(&ownership.table, &key, item, None).map(|()| count += 1)?
            }
            Err(error) if error.is_transient() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(Expired { draft, count, next: Some(next).filter(|it| *it < keys.end), is_empty })
}

fn expired_tokens(
    state: &Reader,
    group: GroupId,
    keys: Range<Bytes>,
    time: ConfirmedTime,
) -> Result<(Draft, Bytes)> {
    let ((tokens, next), mut draft) = (first_keys(state, keys)?, Draft::on(group, state));
    for token in tokens {
        if Token::decode(token.value.clone())?.has_expired(time) {
            draft.set(token.key.clone(), None);
            draft.reads.insert(token.key.clone(), Some(token.into()));
        }
    }
    Ok((draft, next))
}
