//! Takes the writes of a client to their commit, on the node of that client.
//!
//! [`Session::write`] finds the group of each item. Then a transaction takes one of two paths:
//!
//! | its items are in | who evaluates it | how it commits |
//! |---|---|---|
//! | one group | that group's leader, in `batch.rs` | as one entry, which it may share with other transactions |
//! | several groups | the leader of the first, on values that it reads in its turn (`turns.rs`) | each group prepares its part, and then one entry in group 1 decides. It may share those, too |
//!
//! [`Transaction::apply`] evaluates it, and everything that it has read becomes a precondition. So no result depends on a turn or a
//! lock: if an item or its owner has changed meanwhile, the commit is refused, and [`Session::retry`] begins again.
//! The client's condition is evaluated only here. Groups compare revisions, and `Part::conditions` stays empty.

use crate::draft::{Draft, stored, unchanged};
use crate::host::Values;
use crate::token::Token;
use crate::{
    Action, Error, ItemWrite, Located, Reason, Request, Result, Session, Transaction, Written,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::ensure;
use synod_mvcc::{Part, Revision};

/// No key was written in this revision, so a condition that requires it always fails.
const IMPOSSIBLE_REVISION: Revision = Revision(-1);

impl Session<'_> {
    /// Makes all writes or none. A transaction with a token commits once, and its retries have an empty result.
    ///
    /// Without a token, an unknown outcome ends the call, because a retry could apply the writes twice.
    pub async fn write(self, writes: &[ItemWrite], token: Option<&str>) -> Result<Vec<Written>> {
        let token = match token {
            Some(name) => Some((name, self.cluster.stamp_ms().await)),
            None => None,
        };
        let is_in_doubt = &AtomicBool::new(false);
        let attempt = || async move {
            let result = self.try_write(writes, token).await;
            if token.is_some() && result == Err(Error::Unknown) {
                is_in_doubt.store(true, Ordering::Relaxed);
                // The token makes a retry safe, and a transient error causes one.
                return Err(Error::Unavailable);
            }
            result
        };
        match self.retry(attempt).await {
            // Not even a cancellation is final: a host may not have evaluated the earlier attempt yet.
            Err(_) if is_in_doubt.load(Ordering::Relaxed) => Err(Error::Unknown),
            result => result,
        }
    }

    /// Refuses writes that are wrong whatever is stored, or that name an item twice.
    pub async fn validate(self, writes: &[ItemWrite]) -> Result<()> {
        self.retry(|| async move {
            let (located, _) = self.plan(writes, None)?;
            located.check_distinct()
        })
        .await
    }

    /// Checks writes, and finds their groups. A token comes with the time at which its call began.
    pub fn plan(
        self,
        writes: &[ItemWrite],
        token: Option<(&str, u64)>,
    ) -> Result<(Located, Transaction)> {
        let mut located = Located::default();
        let mut transaction =
            Transaction { writes: Vec::new(), token: None, rights: self.check.version };
        for write in writes {
            let table = located.table(self, &write.table)?;
            let write = write.for_table(table)?;
            self.check_repaired(table)?;
            let group = table.owner(&write.key);
            located.keys.push((group, write.key.clone()));
            transaction.writes.push(write);
        }
        if let Some((name, began_ms)) = token
            && let Some((first_group, first_key)) = located.keys.first()
        {
            let (key, token) = Token::new(name, writes, first_key, began_ms);
            located.keys.push((*first_group, key.clone()));
            transaction.token = Some((key, token));
        }
        Ok((located, transaction))
    }

    /// One attempt, routed by this node's catalog.
    async fn try_write(
        self,
        writes: &[ItemWrite],
        token: Option<(&str, u64)>,
    ) -> Result<Vec<Written>> {
        let (located, transaction) = self.plan(writes, token)?;
        located.check_distinct()?;
        let Some(&(first_group, _)) = located.keys.first() else { return Ok(Vec::new()) };
        if let Some((key, token)) = &transaction.token {
            self.check_token_in_other_groups(key, token, first_group)?;
        }
        if let Err(refusal) = located.check_quotas(self, writes).await {
            // The first attempt of this very transaction may have filled the table.
            let is_retry = Box::pin(self.has_token_committed(&transaction, first_group)).await?;
            return if is_retry { Ok(Vec::new()) } else { Err(refusal) };
        }
        if located.keys.iter().all(|(group, _)| *group == first_group) {
            return self.ask(first_group, Request::Write(transaction)).await;
        }
        // Boxed, so that the future of a write to one group stays small.
        Box::pin(self.write_at_first_group(&located, transaction)).await
    }

    /// Whether `group`, which has the first item of a transaction, has its token.
    async fn has_token_committed(self, transaction: &Transaction, group: GroupId) -> Result<bool> {
        let Some((key, token)) = &transaction.token else { return Ok(false) };
        let (_, mut found): Values = self.ask(group, Request::Get(vec![key.clone()])).await?;
        let earlier = found.pop().flatten().map(|record| Token::decode(record.value));
        token.has_committed(earlier.transpose()?, self.cluster.token_time())
    }

    /// Has the leader of the group with the lowest id commit a transaction over several groups.
    async fn write_at_first_group(
        self,
        located: &Located,
        transaction: Transaction,
    ) -> Result<Vec<Written>> {
        let items = &located.keys[..transaction.writes.len()];
        let owners: Vec<u64> = items.iter().map(|(group, _)| group.0).collect();
        let first = GroupId(*owners.iter().min().expect("it has items in several groups"));
        match self.ask(first, Request::WriteAcross(transaction.clone(), owners)).await {
            Err(Error::Unconfirmed) => self.confirm_cancellation(located, &transaction).await,
            result => result,
        }
    }

    /// Refuses a token that was used for a transaction with another first item, whose record is therefore in another group.
    ///
    /// It reads only this node's replicas, so it may miss such a use. If it asked all groups, any group that is down would stop all
    /// transactions with tokens.
    fn check_token_in_other_groups(self, key: &Bytes, token: &Token, own: GroupId) -> Result<()> {
        for &group in &self.cluster.groups()?.data {
            if group == own {
                continue;
            }
            let Ok(state) = self.cluster.state(group) else { continue };
            let earlier = stored(&state, key)?.map(|record| Token::decode(record.value));
            // Only the error for a reused token matters here. The group of the first item recognizes a retry.
            token.has_committed(earlier.transpose()?, self.cluster.token_time())?;
        }
        Ok(())
    }

    /// Evaluates a cancelled transaction again, on the values of one moment. The first values may be stale or of different moments, and
    /// a cancellation has no commit that would check them.
    async fn confirm_cancellation(
        self,
        located: &Located,
        transaction: &Transaction,
    ) -> Result<Vec<Written>> {
        let mut drafts = located.fetch_together(self).await?;
        // A confirmed cancellation returns here.
        let written = self.evaluate(located, transaction, &mut drafts)?;
        if has_committed_before(&written) {
            return Ok(written);
        }
        // The conditions hold after all. These drafts cannot be committed, so the transaction begins again.
        Err(Error::Conflict)
    }

    /// Adds each write of a transaction to the draft of its group.
    fn evaluate(
        self,
        located: &Located,
        transaction: &Transaction,
        drafts: &mut [Draft],
    ) -> Result<Vec<Written>> {
        let positions = located.draft_positions(drafts);
        let (now_ms, token_time) = (self.cluster.now_ms(), self.cluster.token_time());
        transaction.apply(drafts, |write| positions[write], now_ms, token_time)
    }

    pub(crate) fn parts_of(self, drafts: Vec<Draft>) -> BTreeMap<GroupId, Part> {
        let part_of = |draft: Draft| (draft.group, self.with_injected_fault(draft).into_part());
        drafts.into_iter().map(part_of).collect()
    }

    /// The parts of a commit that has other data, too. An item may have checks beside its write.
    ///
    /// If a condition does not hold, this also returns the position of its write. Its part then has a condition that no key meets, so
    /// that the commit fails as for any other condition, and its id records that.
    pub async fn parts(
        self,
        writes: &[ItemWrite],
    ) -> Result<(BTreeMap<GroupId, Part>, Option<usize>)> {
        self.retry(|| self.try_parts(writes)).await
    }

    async fn try_parts(
        self,
        writes: &[ItemWrite],
    ) -> Result<(BTreeMap<GroupId, Part>, Option<usize>)> {
        let (located, transaction) = self.plan(writes, None)?;
        check_written_once(&transaction)?;
        located.check_quotas(self, writes).await?;
        let mut drafts = located.fetch(self).await?;
        let failed = match self.evaluate(&located, &transaction, &mut drafts) {
            Ok(_) => None,
            Err(Error::Cancelled(reasons)) => first_failed_condition(reasons)?,
            Err(error) => return Err(error),
        };
        let mut parts = self.parts_of(drafts);
        if let Some(position) = failed {
            let (group, key) = located.keys[position].clone();
            parts.entry(group).or_default().conditions.push(unchanged(key, IMPOSSIBLE_REVISION));
        }
        Ok((parts, failed))
    }
}

/// Refuses two writes of one item. Checks do not count.
fn check_written_once(transaction: &Transaction) -> Result<()> {
    let mut written = BTreeSet::new();
    for write in &transaction.writes {
        if write.change.action != Action::Check {
            let is_first = written.insert(&write.key);
            ensure!(is_first, "The commit writes an item twice: write it once");
        }
    }
    Ok(())
}

/// The position of the first write that cannot be made, if its condition is the reason. An invalid write is an error instead.
fn first_failed_condition(reasons: Vec<Option<Reason>>) -> Result<Option<usize>> {
    for (position, reason) in reasons.into_iter().enumerate() {
        match reason {
            Some(Reason::ConditionFailed(_)) => return Ok(Some(position)),
            Some(Reason::Invalid(text)) => return Err(Error::Invalid(text)),
            None => {}
        }
    }
    Ok(None)
}

/// Whether an evaluation has found the transaction's token. It then returns no result, and otherwise one for each write.
pub(crate) fn has_committed_before(written: &[Written]) -> bool {
    written.is_empty()
}
