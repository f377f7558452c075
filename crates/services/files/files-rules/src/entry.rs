//! A change that was decided on one state, and what became of it.
//!
//! # Invariants
//! - An entry takes effect at most once, however often it is proposed: it changes a key, and requires that key unchanged.
//! - An entry that was refused is refused ever after. Only the deletion of a bucket is not, and says so. An entry with
//!   other conditions that may hold again later is [fenced](Entry::fenced).

use crate::state::StoredBucket;
use crate::{Action, Error, Name, Right, State, keys};
use bytes::Bytes;
use synod_mvcc::{
    Applied, Command, Compare, CompareOperator, CompareTarget, Delete, Event, KeyRange, Put,
    ReadError, Reply, Revision, Txn, TxnOperation, TxnOperationReply,
};

/// What the log adds to the key and value of a compare or write at most, in bytes.
const OPERATION_BYTES: usize = 16;

/// What a state makes of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
pub enum Decision<T> {
    /// The request has this result if the entry takes effect. Otherwise it must be decided again.
    Propose(Entry, T),
    /// Nothing has to change. Like a refusal, this counts only if the state was confirmed.
    Done(T),
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Its conditions and writes.
    pub txn: Txn,
    /// What its caller needs. Each step that changes a bucket or a version adds its own.
    pub rights: Vec<Right>,
    /// A bucket that grows, and by how many bytes. The proposer checks its quota.
    pub growth: Option<(String, u64)>,
    /// By how many bytes that bucket may exceed its quota, because the caller is about to free them.
    pub credit_bytes: u64,
    seen: Revision,
    witness: Option<(Bytes, Witness)>,
}

/// The first change of a key after the state, by which an entry is recognized.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Witness {
    /// A put of this value, which no other request writes.
    Put(Bytes),
    /// Any deletion. That of another request serves as well, if the state was confirmed after this request began.
    Deletion,
    /// A deletion, of which it matters who made it.
    ConditionalDeletion,
    /// Any deletion. Without one, an entry that was refused may still take effect later.
    DeletionOfEmpty,
}

impl Entry {
    pub(crate) fn new(state: &State, key: Bytes, witness: Witness) -> Self {
        Self { witness: Some((key, witness)), ..Self::blank(state) }
    }

    /// An entry that is recognized by its first [unique put](Self::put_unique).
    pub(crate) fn blank(state: &State) -> Self {
        Self {
            txn: Txn::default(),
            rights: Vec::new(),
            growth: None,
            credit_bytes: 0,
            seen: state.revision(),
            witness: None,
        }
    }

    /// Puts a value that no other request writes, to a key that the entry requires unchanged.
    pub(crate) fn put_unique(mut self, key: Bytes, value: Bytes) -> Self {
        self.witness.get_or_insert_with(|| (key.clone(), Witness::Put(value.clone())));
        self.put(key, value)
    }

    /// Requires a bucket with the settings that the decision has seen.
    pub(crate) fn within(self, stored: &StoredBucket) -> Self {
        let compare = Compare {
            range: KeyRange::single(keys::bucket(&stored.bucket.name)),
            operator: CompareOperator::Equal,
            target: CompareTarget::Mod(stored.revision),
        };
        if self.txn.compares.contains(&compare) { self } else { self.only_if(compare) }
    }

    pub(crate) fn needing(mut self, rights: impl IntoIterator<Item = Right>) -> Self {
        self.rights.extend(rights);
        self
    }

    pub(crate) fn needing_if(self, is_needed: bool, action: Action, name: &Name) -> Self {
        self.needing(is_needed.then(|| action.on(name)))
    }

    pub(crate) fn growing(mut self, bucket: &str, bytes: u64) -> Self {
        if bytes > 0 {
            self.growth.get_or_insert_with(|| (bucket.to_owned(), 0)).1 += bytes;
        }
        self
    }

    /// Notes that it frees bytes of the bucket that grows.
    pub(crate) fn freeing(mut self, bytes: u64) -> Self {
        if let Some((_, growth)) = &mut self.growth {
            *growth = growth.saturating_sub(bytes);
        }
        self
    }

    /// About its size in the log, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let compares = self.txn.compares.iter().map(|it| it.range.start.len());
        let writes = self.txn.success.iter().map(|operation| match operation {
            TxnOperation::Put(put) => put.key.len() + put.value.len(),
            TxnOperation::Delete(delete) => delete.range.start.len(),
            _ => 0,
        });
        compares.chain(writes).map(|bytes| bytes + OPERATION_BYTES).sum()
    }

    /// What the keys of [sharers](crate::sharers) add to [`Entry::bytes`].
    pub(crate) fn sharers_bytes(&self) -> usize {
        let written = self.txn.success.iter().filter_map(|operation| match operation {
            TxnOperation::Put(put) => Some(&put.key),
            TxnOperation::Delete(delete) => Some(&delete.range.start),
            _ => None,
        });
        let sharers = written.filter(|key| key.starts_with(keys::SHARERS));
        sharers.map(|key| key.len() + OPERATION_BYTES).sum()
    }

    /// An entry that puts a value, unless the key has changed since the state.
    pub(crate) fn putting(state: &State, key: Bytes, value: Bytes) -> Self {
        Self::blank(state).if_unchanged(key.clone()).put_unique(key, value)
    }

    /// Requires that the key was neither written nor deleted since the state.
    pub(crate) fn if_unchanged(self, key: Bytes) -> Self {
        let target = CompareTarget::LastChange(self.seen.next());
        self.only_if(Compare {
            range: KeyRange::single(key),
            operator: CompareOperator::Less,
            target,
        })
    }

    /// Requires a key that was created at this revision, whatever its value is now.
    pub(crate) fn if_created(self, key: Bytes, created: Revision) -> Self {
        let target = CompareTarget::Create(created);
        self.only_if(Compare {
            range: KeyRange::single(key),
            operator: CompareOperator::Equal,
            target,
        })
    }

    /// Records a refusal in a key that the entry requires unchanged, so that a delayed proposal is refused too.
    pub(crate) fn fenced(self, now: Now) -> Self {
        let key = crate::receipts::fence(now);
        let mut entry = self.if_unchanged(key.clone());
        entry.txn.failure.push(TxnOperation::Put(Put { key, ..Put::default() }));
        entry
    }

    pub(crate) fn only_if(mut self, compare: Compare) -> Self {
        self.txn.compares.push(compare);
        self
    }

    pub(crate) fn put(self, key: Bytes, value: Bytes) -> Self {
        self.and(TxnOperation::Put(Put { key, value, ..Put::default() }))
    }

    pub(crate) fn delete(self, key: Bytes) -> Self {
        self.and(deletion(KeyRange::single(key)))
    }

    pub(crate) fn and(mut self, operation: TxnOperation) -> Self {
        self.txn.success.push(operation);
        self
    }

    /// The command for entries that change different keys. Each takes effect or not by itself.
    #[must_use]
    pub fn command(entries: &[Self]) -> Command {
        let success = entries.iter().map(|entry| TxnOperation::Txn(entry.txn.clone())).collect();
        Command::Txn(Txn { success, ..Txn::default() })
    }

    /// Which entries of a [command](Self::command) took effect when it was applied.
    ///
    /// # Errors
    /// The reply is not that of such a command.
    pub fn effects(applied: &Applied) -> Result<Vec<bool>, Error> {
        let succeeded =
            |it: &TxnOperationReply| matches!(it, TxnOperationReply::Txn(txn) if txn.succeeded);
        match &applied.result {
            Ok(Reply::Txn(txn)) => Ok(txn.replies.iter().map(succeeded).collect()),
            Ok(_) => Err(Error::Unreadable("an entry had an unexpected reply".into())),
            Err(refusal) => Err(Error::Unreadable(format!("an entry was refused: {refusal}"))),
        }
    }

    /// Whether an earlier proposal with an unknown outcome took effect, given that a later one was refused and `state` has
    /// that refusal. `None` if it cannot be known.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn took_effect(&self, state: &State) -> Result<Option<bool>, Error> {
        let Some((key, witness)) = &self.witness else { return Ok(None) };
        let first = match state.0.first_change_after(key, self.seen) {
            Err(ReadError::Refused(_)) => return Ok(None),
            first => first?,
        };
        Ok(match (witness, first) {
            (Witness::Put(value), Some(Event::Put(found))) => Some(found.value == value),
            (Witness::Deletion | Witness::DeletionOfEmpty, Some(Event::Delete { .. })) => {
                Some(true)
            }
            (Witness::ConditionalDeletion, Some(Event::Delete { .. }))
            | (Witness::DeletionOfEmpty, _) => None,
            _ => Some(false),
        })
    }
}

/// The condition that a range has a key.
pub(crate) fn has_keys(range: KeyRange) -> Compare {
    Compare { range, operator: CompareOperator::Greater, target: CompareTarget::Count(0) }
}

/// The condition that a range has no key.
pub(crate) fn is_empty(range: KeyRange) -> Compare {
    Compare { range, operator: CompareOperator::Equal, target: CompareTarget::Version(0) }
}

pub(crate) fn deletion(range: KeyRange) -> TxnOperation {
    TxnOperation::Delete(Delete { range, want_previous: false })
}

/// What a decision takes from its host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    /// The time, in milliseconds since 1970.
    pub time_ms: u64,
    /// A random number for this decision alone.
    pub write_id: u64,
    /// The time by which locks end and data expires; `None` while the cluster time is in doubt.
    pub confirmed_ms: Option<u64>,
    /// Whether every member keeps the index by which a bucket counts shared bytes once.
    pub indexes_sharing: bool,
}
