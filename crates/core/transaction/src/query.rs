//! What tasks read in a group.

use crate::{Lost, Page, READ_BYTES_MAX, Rejection, Response, Scan};
use bytes::Bytes;
use synod_mvcc::{
    Attempt, Decision, Fatal, Fate, KeyRange, KeyValue, Range, ReadError, Reader, Refusal,
    Revision, TransactionId,
};

/// A read of one state of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Query {
    /// The start for a two-phase attempt.
    Start,
    /// The attempt of this transaction, if it is prepared.
    Prepared(TransactionId),
    /// All prepared transactions.
    AllPrepared,
    /// The fate of the two-phase attempt with this start, if it has one. One that every participant has resolved may
    /// count as aborted.
    Fate(TransactionId, u64),
    /// These keys.
    Keys(Vec<Bytes>),
    /// The next page of a scan, whatever intents its keys have.
    Page(Scan),
}

/// The result of a [`Query`] of the same name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Found {
    /// See [`Query::Start`].
    Start(u64),
    /// See [`Query::Prepared`].
    Prepared(Option<Attempt>),
    /// See [`Query::AllPrepared`]; ascending.
    AllPrepared(Vec<TransactionId>),
    /// See [`Query::Fate`].
    Fate(Option<Fate>),
    /// The keys, or the transaction whose intent blocks one of them.
    Keys(Result<Snapshot, TransactionId>),
    /// The page, or the revision of the compaction that has discarded its own.
    Page(Result<Page, Revision>),
}

/// Keys of one state of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// The revision of the state.
    pub revision: Revision,
    /// None of the keys was written or deleted after this revision.
    pub last_change: Revision,
    /// The version of the rights by which the client must be allowed to see the keys.
    pub required_rights: u64,
    /// The keys, in the order of the query; `None` if absent.
    pub keys: Vec<Option<KeyValue>>,
}

impl Query {
    /// Whether the state must have every write that was acknowledged before the effect. Otherwise any state will do.
    #[must_use]
    pub fn needs_confirmation(&self) -> bool {
        *self != Self::Start
    }

    /// Answers from a state.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn answer(&self, reader: &Reader) -> Result<Response, Fatal> {
        Ok(Response::Found(match self {
            Self::Start => Found::Start(reader.ledger()?.sequence),
            Self::Prepared(id) => Found::Prepared(reader.prepared(*id)?.map(|it| it.attempt)),
            Self::AllPrepared => {
                let records = reader.all_prepared()?.into_iter();
                Found::AllPrepared(records.map(|it| it.attempt.transaction).collect())
            }
            Self::Fate(id, start) => {
                Found::Fate(match reader.decision(*id)?.map(|it| it.decision) {
                    Some(Decision::Committed { .. }) => Some(Fate::Committed),
                    _ => (*start < reader.ledger()?.closed).then_some(Fate::Aborted),
                })
            }
            Self::Keys(keys) => return read_keys(reader, keys),
            Self::Page(scan) => return scan.answer(reader),
        }))
    }
}

fn read_keys(reader: &Reader, wanted: &[Bytes]) -> Result<Response, Fatal> {
    let (mut keys, mut last_change, mut bytes) = (Vec::new(), Revision(0), 0);
    for key in wanted {
        let found = match reader.range(&Range::of(KeyRange::single(key.clone()))) {
            Ok(mut reply) => reply.keys.pop(),
            Err(ReadError::Fatal(fatal)) => return Err(fatal),
            Err(ReadError::Refused(Refusal::BlockedByIntent(owner))) => {
                return Ok(Response::Found(Found::Keys(Err(owner))));
            }
            Err(ReadError::Refused(_)) => return Ok(Response::Lost(Lost::Refused)),
        };
        last_change = last_change.max(match &found {
            Some(found) => found.mod_revision,
            None => reader.last_change(key)?,
        });
        bytes += key.len() + found.as_ref().map_or(0, |found| found.value.len());
        if bytes > READ_BYTES_MAX {
            return Ok(Response::Lost(Lost::Rejected(Rejection::TooLarge)));
        }
        keys.push(found);
    }
    let (revision, required_rights) = (reader.revision(), reader.required_rights());
    let snapshot = Snapshot { revision, last_change, required_rights, keys };
    Ok(Response::Found(Found::Keys(Ok(snapshot))))
}
