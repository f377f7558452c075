//! Counts the copies that the data has now, to compare them with the cluster's setting.

use super::{GroupFacts, Survey};
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::{GroupId, StoreId};

/// The copies that are known to be complete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CopyCounts {
    /// Of each group. Only voters count: a write does not wait for the others.
    pub groups: BTreeMap<GroupId, usize>,
    /// Of the row of chunks that has the fewest; `None` without chunks.
    pub chunks: Option<usize>,
}

impl CopyCounts {
    /// The copies of the data that has the fewest.
    #[must_use]
    pub fn fewest(&self) -> usize {
        self.groups.values().copied().chain(self.chunks).min().unwrap_or(0)
    }
}

impl Survey {
    /// Counts the complete copies of all data.
    #[must_use]
    pub fn copy_counts(&self) -> CopyCounts {
        let of_group = |(group, facts): (&GroupId, &GroupFacts)| {
            let is_complete = |it: &&StoreId| self.replica_gap(**it, *group).is_none();
            let halves = [&facts.voters, &facts.outgoing].into_iter().filter(|it| !it.is_empty());
            (*group, halves.map(|it| it.iter().filter(is_complete).count()).min().unwrap_or(0))
        };
        let of_row = |row: &BTreeSet<StoreId>| {
            row.iter().filter(|it| self.store_gap(**it).is_none()).count()
        };
        CopyCounts {
            groups: self.groups.iter().map(of_group).collect(),
            chunks: self.rows().map(of_row).min(),
        }
    }
}
