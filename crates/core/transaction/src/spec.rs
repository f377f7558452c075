//! A commit, by group.

use crate::CommitId;
use std::collections::BTreeMap;
use synod_consensus::GroupId;
use synod_mvcc::{Author, CommitProtocol, Part, RightsCheck};

/// A complete commit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Spec {
    /// The parts. With an id, the default key space must have one, which may be empty.
    pub parts: BTreeMap<GroupId, CheckedPart>,
    /// Three phases count only if the default key space has no part.
    pub protocol: CommitProtocol,
    /// Makes the commit safe to retry.
    pub id: Option<CommitId>,
    /// When it begins, and who the client is for the ACLs of znodes.
    pub author: Author,
}

/// The share of one group, whose rights were checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CheckedPart {
    /// Its conditions and writes.
    pub part: Part,
    /// The version of the rights that allow them, and the key of the id.
    pub check: RightsCheck,
    /// The number by which the client knows each condition, and then each increment, from 1. Without one, it is the position in the part.
    pub condition_numbers: Vec<u32>,
}

impl CheckedPart {
    /// The number of the condition at a position.
    #[must_use]
    pub fn condition_number(&self, at: usize) -> u32 {
        let position = || u32::try_from(at + 1).unwrap_or(u32::MAX);
        self.condition_numbers.get(at).copied().unwrap_or_else(position)
    }

    /// The number of the condition that the increment at a position of the writes implies.
    pub(crate) fn increment_number(&self, at: usize) -> u32 {
        let earlier = self.part.writes.iter().take(at).filter(|(_, write)| write.is_increment());
        self.condition_number(self.part.conditions.len() + earlier.count())
    }
}

impl Spec {
    /// A two-phase commit of the node itself, without an id.
    #[must_use]
    pub fn of(parts: impl IntoIterator<Item = (GroupId, Part)>) -> Self {
        let unchecked =
            |part| CheckedPart { part, check: RightsCheck::BY_NODE, condition_numbers: Vec::new() };
        let parts = parts.into_iter().map(|(group, part)| (group, unchecked(part))).collect();
        Self { parts, ..Self::default() }
    }

    /// The groups that prepare, ascending: none if there is only one part.
    #[must_use]
    pub fn participants(&self) -> Vec<GroupId> {
        let groups = self.parts.keys().copied();
        groups.filter(|group| *group != GroupId::DEFAULT && self.parts.len() > 1).collect()
    }
}
