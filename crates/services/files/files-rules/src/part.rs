//! Renames and deletions as the part of a commit over several groups.
//!
//! # Invariants
//! Every precondition stays true until the commit: the key of each object gets an intent or a guard, and the intent on a new
//! object keeps its bucket from being deleted.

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
    /// Decides on a change. Parts that name different objects can be joined. The entry is left with the rights and the space that
    /// the change needs.
    ///
    /// # Errors
    /// As [`State::rename`] and [`State::delete`].
    pub fn part(&self, change: &FileChange, now: Now) -> Result<(Part, Entry), Error> {
        let mut part = Part::default();
        let (any, name) = (&Conditions::default(), change.names()[0]);
        let entry = match change {
            FileChange::Rename { from, to } => entry_of(self.rename(from, to, any, now)?),
            FileChange::Delete(name) => entry_of(self.delete(name, any, now)?),
        };
        let mut entry = entry.unwrap_or_else(|| {
            let key = keys::object(name);
            part.writes.push((key.clone(), IntentWrite::Guard));
            Entry::blank(self).if_unchanged(key)
        });
        part.preconditions.append(&mut entry.txn.compares);
        part.writes.extend(entry.txn.success.drain(..).map(|operation| match operation {
            TxnOperation::Put(put) => (put.key, IntentWrite::put(put.value)),
            TxnOperation::Delete(delete) => (delete.range.start, IntentWrite::Delete),
            other => unreachable!("a rename or deletion only writes single keys: {other:?}"),
        }));
        Ok((part, entry))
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
        let mut owners = BTreeSet::new();
        for kind in keys::ALL_VERSIONS {
            let range = keys::prefixed(&keys::within(kind, bucket, prefix));
            owners.extend(self.0.intent_owners(&range).map_err(ReadError::Fatal)?);
        }
        Ok(owners)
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
