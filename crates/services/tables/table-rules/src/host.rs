//! The requests that a host of a table group serves, for its own node and for others.

use crate::draft::{Stored, stored};
use crate::layout::ITEM;
use crate::moves::{self, Progress};
use crate::rows::Projects;
use crate::{Error, Result, Routed, RowRange, Session, Transaction, Written, survey};
use bytes::Bytes;
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_items::codec::Field;
use synod_items::variants;
use synod_mvcc::{Reader, TransactionId};
use synod_transaction::READ_BYTES_MAX;

/// How often a host tries a write before the client's node backs off.
const TRIES_MAX: usize = 6;

/// So many tries share their entry. Then the write is alone in it, so that no other transaction can make it fail.
const SHARED_TRIES_MAX: usize = 2;

/// A request to one group.
#[derive(Clone, Debug)]
pub enum Request {
    /// Commit a transaction whose items are all in this group.
    Write(Transaction),
    /// Read keys.
    Get(Vec<Bytes>),
    /// Read keys at the leader, which does not confirm that it leads: the commit checks them.
    Peek(Vec<Bytes>),
    /// Read consecutive items, or those of consecutive index entries.
    Rows(RowRange),
    /// Measure the table with this id, or all.
    Measure(Option<u64>),
    /// Read what the move of the table with this id needs next.
    Export(u64, Progress),
    /// Stop the writes to what the table with this id and version moves.
    Freeze(u64, u64),
    /// Commit a transaction over several groups, of which this one has the lowest id. The list has the group of each write.
    WriteAcross(Transaction, Vec<u64>),
    /// Take a turn with this id on the items among these keys, and read all keys as [`Request::Peek`] does.
    TakeTurn(u64, Vec<Bytes>),
    /// End the turn with this id.
    EndTurn(u64),
    /// Like [`Request::Rows`], but a local index, too, returns only what it projects.
    ProjectedRows(RowRange),
}

variants!(Request: 1 Write(transaction), 2 Get(keys), 3 Peek(keys), 4 Rows(range), 5 Measure(table), 6 Export(table, progress), 7 Freeze(table, version),
    8 WriteAcross(transaction, owners), 9 TakeTurn(id, keys), 10 EndTurn(id), 11 ProjectedRows(range));

impl Request {
    /// Whether the host must [confirm](crate::Cluster::confirm) its state before it serves the request.
    #[must_use]
    pub fn needs_confirmation(&self) -> bool {
        !self.writes_items()
            && !matches!(self, Self::Peek(_) | Self::TakeTurn(..) | Self::EndTurn(_))
    }

    /// Whether it has the writes of a client, and so must not be sent again.
    #[must_use]
    pub fn writes_items(&self) -> bool {
        matches!(self, Self::Write(_) | Self::WriteAcross(..))
    }
}

/// Carries a request out, and returns the encoded response.
pub async fn serve(session: Session<'_>, group: GroupId, request: Request) -> Result<Bytes> {
    Ok(match request {
        Request::Write(transaction) => {
            write(session, Routed::within(group, transaction)).await?.encode()
        }
        Request::WriteAcross(transaction, owners) => {
            Box::pin(write(session, Routed::across(&owners, transaction)?)).await?.encode()
        }
        Request::TakeTurn(id, keys) => {
            Box::pin(get_in_turn(session, group, id, &keys)).await?.encode()
        }
        Request::EndTurn(id) => {
            session.cluster.end_turn(group, id).await;
            Bytes::new()
        }
        Request::Get(keys) | Request::Peek(keys) => get(session, group, &keys).await?.encode(),
        // The futures of the rare requests would make that of every write larger.
        Request::Rows(range) => {
            Box::pin(range.serve(session, group, Projects::Global)).await?.encode()
        }
        Request::ProjectedRows(range) => {
            Box::pin(range.serve(session, group, Projects::All)).await?.encode()
        }
        Request::Measure(table) => Box::pin(survey::measure(session, group, table)).await?.encode(),
        Request::Export(table, progress) => {
            Box::pin(moves::export(session, group, table, progress)).await?.encode()
        }
        Request::Freeze(table, version) => {
            Box::pin(moves::freeze(session, group, table, version)).await?.0.encode()
        }
    })
}

/// Commits a transaction through the node's queue. It retries conflicts at once.
async fn write(session: Session<'_>, routed: Routed) -> Result<Vec<Written>> {
    let group = routed.groups()[0];
    let routed = Arc::new(routed);
    for failed_tries in 0..TRIES_MAX {
        let is_alone = failed_tries >= SHARED_TRIES_MAX;
        match session.cluster.enqueue(Arc::clone(&routed), is_alone).await {
            // A commit over several groups holds one of its items. Wait until that has ended.
            Err(Error::Blocked(key)) => {
                let owner = session.state(group)?.intent(&key)?.map(|intent| intent.transaction);
                session.resolve_all(group, Vec::from_iter(owner)).await?;
            }
            Err(Error::Conflict) => {}
            result => return result,
        }
    }
    Err(Error::Conflict)
}

/// The transactions that will change one of these keys if they commit.
pub(crate) fn writers_of(
    state: &Reader,
    keys: impl Iterator<Item = Bytes>,
) -> Result<Vec<TransactionId>> {
    let mut owners = Vec::new();
    if state.intents() == 0 {
        return Ok(owners);
    }
    for key in keys {
        if let Some(intent) = state.intent(&key)?
            && !intent.write.is_guard()
        {
            owners.push(intent.transaction);
        }
    }
    owners.sort_unstable();
    owners.dedup();
    Ok(owners)
}

/// The revision of a state, and the values of as many of the keys as fit into a response.
pub(crate) type Values = (i64, Vec<Option<Stored>>);

async fn get_in_turn(
    session: Session<'_>,
    group: GroupId,
    id: u64,
    keys: &[Bytes],
) -> Result<Values> {
    let items = keys.iter().filter(|key| key.first() == Some(&ITEM)).cloned().collect();
    session.cluster.take_turn(group, id, items).await?;
    get(session, group, keys).await
}

/// Reads keys, after the prepared transactions that write them have ended. It does not wait for those that are prepared later: none of
/// them was acknowledged before this request.
async fn get(session: Session<'_>, group: GroupId, keys: &[Bytes]) -> Result<Values> {
    let owners = writers_of(&session.state(group)?, keys.iter().cloned())?;
    session.resolve_all(group, owners).await?;
    let state = session.state(group)?;
    let mut values = Vec::new();
    let mut bytes = 0;
    for key in keys {
        let found = stored(&state, key)?;
        bytes += found.as_ref().map_or(0, |stored| stored.value.len());
        values.push(found);
        if bytes >= READ_BYTES_MAX {
            break;
        }
    }
    Ok((state.revision().0, values))
}
