//! A change that was decided on one state, and what became of it.
//!
//! # Invariants
//! - An entry takes effect at most once, however often it is proposed: it changes a key, and requires that key unchanged.
//! - An entry that was refused is refused ever after. Only the deletion of a bucket is not, and says so. An entry with
//!   other conditions that may hold again later is [fenced](Entry::fenced).

use crate::{Error, State, keys};
use bytes::Bytes;
use synod_mvcc::{
    Applied, Command, Compare, CompareOperator, CompareTarget, Delete, Event, KeyRange, Put,
    ReadError, Reply, Revision, Txn, TxnOperation, TxnOperationReply,
};

/// What a state makes of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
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
    seen: Revision,
    witness: (Bytes, Witness),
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
        Self { txn: Txn::default(), seen: state.revision(), witness: (key, witness) }
    }

    /// An entry that puts a value, unless the key has changed since the state.
    pub(crate) fn putting(state: &State, key: Bytes, value: Bytes) -> Self {
        let entry = Self::new(state, key.clone(), Witness::Put(value.clone()));
        entry.if_unchanged(key.clone()).put(key, value)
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

    /// The buckets, objects and directories that it changes.
    #[must_use]
    pub fn changed_names(&self) -> Vec<ChangedName> {
        let mut names = Vec::new();
        for operation in &self.txn.success {
            match operation {
                TxnOperation::Put(put) => names.extend(ChangedName::of(&put.key, false)),
                TxnOperation::Delete(delete) => {
                    names.extend(ChangedName::of(&delete.range.start, true))
                }
                TxnOperation::Move(moved) => {
                    names.extend(ChangedName::of(&moved.from, true));
                    names.extend(ChangedName::of(&moved.to, false));
                }
                TxnOperation::Range(_) | TxnOperation::Txn(_) => {
                    unreachable!("an entry only writes")
                }
            }
        }
        names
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
            other => Err(Error::Unreadable(format!("an entry was answered with {other:?}"))),
        }
    }

    /// Whether an earlier proposal with an unknown outcome took effect, given that a later one was refused and `state` has
    /// that refusal. `None` if it cannot be known.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn took_effect(&self, state: &State) -> Result<Option<bool>, Error> {
        let (key, witness) = &self.witness;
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

/// See [`Entry::changed_names`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChangedName {
    /// The bucket.
    pub bucket: String,
    /// A key, a prefix of keys, or empty for the bucket itself.
    pub key: String,
    /// Whether the name is gone afterwards.
    pub is_removed: bool,
}

impl ChangedName {
    fn of(key: &[u8], is_removed: bool) -> Option<Self> {
        let name = key.strip_prefix(keys::OBJECTS).or_else(|| key.strip_prefix(keys::BUCKETS))?;
        let name = String::from_utf8_lossy(name);
        let (bucket, key) = name.split_once('\0').unwrap_or((&name, ""));
        Some(Self { bucket: bucket.to_owned(), key: key.to_owned(), is_removed })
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
}
