//! Ends prepared transactions: learns or decides their fate, and applies it in the group of the intents.
//!
//! # Invariants
//! A resolver applies only a decision that stands. Its clock decides when it asks for one, never which.

use crate::task::{Io, all};
use crate::voting::Voters;
use crate::{
    ATTEMPT_BACKOFF_MAX, ATTEMPT_BACKOFF_MIN, Config, Found, Lost, Query, RESOLVE_TIMEOUT,
    Rejection, Task, TransactionFault,
};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{
    Attempt, CommitProtocol, Fate, Settlement, TransactionCommand, TransactionId, TransactionReply,
};

/// How a resolver ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IntentResolution {
    /// The intents are gone: a blocked request can be repeated.
    Resolved,
    /// A group was unreachable. The intents may still be there.
    GaveUp,
}

/// Ends a transaction in the group where its intent was met.
#[must_use]
pub fn resolve(
    config: Config,
    seed: u64,
    now: Instant,
    group: GroupId,
    transaction: TransactionId,
) -> Task<IntentResolution> {
    Task::start(config, seed, now, move |io, _| async move { end(&io, group, transaction).await })
}

/// Ends all transactions that a group has prepared by now.
#[must_use]
pub fn drain(config: Config, seed: u64, now: Instant, group: GroupId) -> Task<IntentResolution> {
    Task::start(config, seed, now, move |io, _| async move { end_all(&io, group).await })
}

/// See [`drain`].
pub(crate) async fn end_all(io: &Io, group: GroupId) -> IntentResolution {
    let Ok(Found::AllPrepared(open)) = io.retry(|| io.query(group, Query::AllPrepared)).await
    else {
        return IntentResolution::GaveUp;
    };
    let ended = all(open.into_iter().map(|id| end(io, group, id)).collect()).await;
    ended
        .into_iter()
        .find(|it| *it == IntentResolution::GaveUp)
        .unwrap_or(IntentResolution::Resolved)
}

/// See [`resolve`].
pub(crate) async fn end(io: &Io, group: GroupId, transaction: TransactionId) -> IntentResolution {
    let is_hasty = io.has(TransactionFault::ExpireAtOnce);
    let expires = if is_hasty { io.now() } else { io.now().after(io.config.lease) };
    let give_up_at = io.now().after(RESOLVE_TIMEOUT);
    let mut voters: Option<Voters<'_>> = None;
    for polls in 1.. {
        let has_expired = io.now() >= expires;
        let is_gone = match io.query(group, Query::Prepared(transaction)).await {
            Ok(Found::Prepared(Some(attempt))) => match attempt.protocol {
                CommitProtocol::TwoPhase => try_to_end(io, group, &attempt, has_expired).await,
                CommitProtocol::ThreePhase => {
                    voters.take_if(|known| known.attempt != attempt);
                    let voters = voters.get_or_insert_with(|| Voters::of(io, &attempt));
                    has_expired && voters.try_to_end(group).await
                }
            },
            Ok(Found::Prepared(None)) | Err(Lost::Rejected(Rejection::NoSuchGroup)) => true,
            Ok(_) | Err(_) => false,
        };
        if is_gone {
            return IntentResolution::Resolved;
        }
        if io.now() >= give_up_at {
            break;
        }
        let next = io.backoff(polls, ATTEMPT_BACKOFF_MIN, ATTEMPT_BACKOFF_MAX);
        io.sleep_until(if has_expired { next } else { next.min(expires) }).await;
    }
    IntentResolution::GaveUp
}

/// Returns whether the intents of a two-phase attempt are gone.
async fn try_to_end(io: &Io, group: GroupId, attempt: &Attempt, has_expired: bool) -> bool {
    let fate = if has_expired {
        settle(io, attempt).await.ok().map(|it| match it {
            Settlement::Committed(_) => Fate::Committed,
            // Intents that are still there were not committed.
            Settlement::Aborted | Settlement::Forgotten => Fate::Aborted,
        })
    } else {
        let query = Query::Fate(attempt.transaction, attempt.start);
        match io.query(GroupId::DEFAULT, query).await {
            Ok(Found::Fate(fate)) => fate,
            _ => None,
        }
    };
    let Some(fate) = fate else { return false };
    io.step(group, TransactionCommand::Resolve(attempt.transaction, fate)).await.is_ok()
}

/// Learns the fate of a two-phase attempt, and aborts it if it has none.
pub(crate) async fn settle(io: &Io, attempt: &Attempt) -> Result<Settlement, Lost> {
    let Attempt { transaction, start, .. } = *attempt;
    match io.step(GroupId::DEFAULT, TransactionCommand::Settle { transaction, start }).await? {
        TransactionReply::Settled(settlement) => Ok(settlement),
        _ => Err(Lost::Unknown),
    }
}

/// The start for a two-phase attempt. Any number that the default key space has reached is safe.
pub(crate) async fn start(io: &Io) -> u64 {
    match io.query(GroupId::DEFAULT, Query::Start).await {
        Ok(Found::Start(start)) => start,
        _ => 0,
    }
}
