//! Carries out the effects of a transaction's state machine on the node.

use super::Transactions;
use crate::read_key::read_key;
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use synod_backend::{Context, Failure};
use synod_consensus::GroupId;
use synod_mvcc::{ReadError, Reader, Refusal, TransactionId};
use synod_transaction::{Answer, Effect, Tag};
use tracing::warn;

/// The answer to an effect, once it is there.
pub(super) type Pending = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// Starts an effect, through another node if this one does not host its group. A proposal to a hosted group is submitted
/// when this returns.
pub(super) fn begin_anywhere(transactions: &Transactions, effect: Effect) -> Pending {
    match effect.group() {
        Some(group) if transactions.host().hosted(group).is_err() => {
            Box::pin(transactions.clone().ask_host(effect, group))
        }
        _ => begin(transactions, effect),
    }
}

/// Starts an effect in a group that this node hosts. A proposal is submitted when this returns.
pub(super) fn begin(transactions: &Transactions, effect: Effect) -> Pending {
    match effect {
        Effect::Propose { tag, group, command } => {
            let proposed = transactions.host().propose(&Context::new(group), &command);
            Box::pin(async move {
                match proposed.await {
                    Ok(applied) => Answer::Applied { tag, applied },
                    Err(Failure::Refused(_)) => Answer::Refused { tag },
                    Err(Failure::Unknown(_) | Failure::Fatal(_)) => Answer::Unknown { tag },
                }
            })
        }
        Effect::DrawTimestamp { tag } => {
            let transactions = transactions.clone();
            Box::pin(async move {
                match transactions.draw_timestamp().await {
                    Ok(timestamp) => Answer::Timestamp { tag, timestamp },
                    Err(_) => Answer::Failed { tag },
                }
            })
        }
        Effect::ReadRecord { tag, group, transaction } => {
            Box::pin(read_record(transactions.clone(), tag, group, transaction))
        }
        Effect::Read { tag, group, keys } => {
            Box::pin(read_keys(transactions.clone(), tag, group, keys))
        }
    }
}

/// The group's state, as a linearizable read sees it.
async fn newest(transactions: &Transactions, group: GroupId) -> Option<Reader> {
    transactions.host().linearize(group).await.ok()?;
    Some(transactions.host().hosted(group).ok()?.reader())
}

async fn read_record(
    transactions: Transactions,
    tag: Tag,
    group: GroupId,
    transaction: TransactionId,
) -> Answer {
    let Some(reader) = newest(&transactions, group).await else { return Answer::Failed { tag } };
    match reader.transaction(transaction) {
        Ok(record) => Answer::Record { tag, record },
        Err(error) => {
            warn!(%group, "cannot read a transaction's record: {error}");
            Answer::Failed { tag }
        }
    }
}

async fn read_keys(
    transactions: Transactions,
    tag: Tag,
    group: GroupId,
    keys: Vec<Bytes>,
) -> Answer {
    let Some(reader) = newest(&transactions, group).await else { return Answer::Failed { tag } };
    let found: Result<Vec<_>, ReadError> =
        keys.into_iter().map(|key| Ok((key.clone(), read_key(&reader, key)?))).collect();
    match found {
        Ok(keys) => Answer::Keys { tag, revision: reader.revision(), keys },
        Err(ReadError::Refused(Refusal::BlockedByIntent(owner))) => {
            Answer::BlockedByIntent { tag, owner }
        }
        Err(error) => {
            warn!(%group, "cannot read keys of a transaction: {error}");
            Answer::Failed { tag }
        }
    }
}
