//! A transaction on its way through the queue of a host.

use crate::{Error, Result, Transaction};
use bytes::Bytes;
use std::collections::BTreeSet;
use synod_consensus::GroupId;

/// A transaction, and the groups of its items by the catalog of the client's node.
#[derive(Debug)]
pub struct Routed {
    pub(crate) transaction: Transaction,
    /// Ascending.
    groups: Vec<GroupId>,
    /// For each write, the position of its group in `groups`. Empty if there is only one.
    positions: Vec<usize>,
}

impl Routed {
    pub(crate) fn within(group: GroupId, transaction: Transaction) -> Self {
        Self { transaction, groups: vec![group], positions: Vec::new() }
    }

    /// `owners` has the group of each write.
    pub(crate) fn across(owners: &[u64], transaction: Transaction) -> Result<Self> {
        if owners.is_empty() || owners.len() != transaction.writes.len() {
            return Err(Error::Fatal("A node has sent a transaction without its groups".into()));
        }
        let groups = Vec::from_iter(owners.iter().copied().map(GroupId).collect::<BTreeSet<_>>());
        let position_of = |owner: &u64| groups.partition_point(|group| group.0 < *owner);
        let positions = owners.iter().map(position_of).collect();
        Ok(Self { transaction, groups, positions })
    }

    /// Its groups, ascending. Transactions share a commit only if these are equal.
    #[must_use]
    pub fn groups(&self) -> &[GroupId] {
        &self.groups
    }

    /// The keys of its items.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.transaction.writes.iter().map(|write| &write.key)
    }

    /// The position in [`Routed::groups`] of the group of a write.
    pub(crate) fn position_of(&self, write: usize) -> usize {
        self.positions.get(write).copied().unwrap_or(0)
    }

    /// The keys of its items and of its token, each with the position of its group.
    pub(crate) fn placed_keys(&self) -> impl Iterator<Item = (usize, &Bytes)> {
        let items = self.keys().enumerate().map(|(write, key)| (self.position_of(write), key));
        items.chain(self.transaction.token.iter().map(|(key, _)| (self.position_of(0), key)))
    }
}
