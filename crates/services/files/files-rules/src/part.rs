//! Renames and deletions as the part of a commit over several groups.
//!
//! # Invariants
//! Every precondition stays true until the commit: the key of each object gets an intent or a guard, and the intent on a new
//! object keeps its bucket from being deleted.

use crate::entry::Witness;
use crate::{Conditions, Decision, Entry, Error, Name, Now, State, keys};
use std::collections::BTreeSet;
use synod_mvcc::{IntentWrite, Part, ReadError, TransactionId, TxnOperation};

/// What a commit does to files.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileChange {
    /// Gives an object another name, and replaces the object that has it.
    Rename {
        /// The name that it has.
        from: Name,
        /// Another one.
        to: Name,
    },
    /// Deletes an object, if it exists.
    Delete(Name),
}

impl State {
    /// Decides on a change. Parts that name different objects can be joined.
    ///
    /// # Errors
    /// As [`State::rename`] and [`State::delete`].
    pub fn part(&self, change: &FileChange, now: Now) -> Result<Part, Error> {
        let mut part = Part::default();
        let (any, name) = (&Conditions::default(), change.names()[0]);
        let entry = match change {
            FileChange::Rename { from, to } => entry_of(self.rename(from, to, any, now)?),
            FileChange::Delete(name) => entry_of(self.delete(name, any, now)?),
        };
        let entry = entry.unwrap_or_else(|| {
            let key = keys::object(name);
            part.writes.push((key.clone(), IntentWrite::Guard));
            Entry::new(self, key.clone(), Witness::Deletion).if_unchanged(key)
        });
        part.preconditions.extend(entry.txn.compares);
        part.writes.extend(entry.txn.success.into_iter().map(|operation| match operation {
            TxnOperation::Put(put) => (put.key, IntentWrite::put(put.value)),
            TxnOperation::Delete(delete) => (delete.range.start, IntentWrite::Delete),
            other => unreachable!("a rename or deletion only writes single keys: {other:?}"),
        }));
        Ok(part)
    }

    /// The commits that may have changed objects with a prefix, although this state does not show it yet. A read that must see
    /// every acknowledged write has them resolved first.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn open_commits(
        &self,
        bucket: &str,
        prefix: &str,
    ) -> Result<BTreeSet<TransactionId>, Error> {
        let objects = keys::prefixed(&keys::within(keys::OBJECTS, bucket, prefix));
        Ok(self.0.intent_owners(&objects).map_err(ReadError::Fatal)?)
    }
}

impl FileChange {
    /// The objects that it changes, the source first.
    #[must_use]
    pub fn names(&self) -> Vec<&Name> {
        match self {
            Self::Rename { from, to } => vec![from, to],
            Self::Delete(name) => vec![name],
        }
    }
}

fn entry_of<T>(decision: Decision<T>) -> Option<Entry> {
    match decision {
        Decision::Propose(entry, _) => Some(entry),
        Decision::Done(_) => None,
    }
}
