//! Generates transactions over a few keys of some groups, so that they conflict with each other and
//! with the clients of each group.

use crate::random::Random;
use crate::workload::KEYS;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_consensus::GroupId;
use synod_mvcc::{IntentWrite, LeaseId};

/// How a client commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum CommitKind {
    /// In two phases.
    #[default]
    TwoPhase,
    /// In three phases.
    ThreePhase,
    /// In two phases, with an id.
    WithId,
    /// The same, through two stores at once.
    Twice,
}

/// What a transaction reads, and then writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    /// The keys to read.
    pub reads: BTreeMap<GroupId, Vec<Bytes>>,
    /// Whether to read them from one snapshot.
    pub at_once: bool,
    /// The writes. Empty if the transaction only reads.
    pub writes: BTreeMap<GroupId, Vec<(Bytes, IntentWrite)>>,
    /// How to commit them.
    pub kind: CommitKind,
}

/// Generator of plans.
#[derive(Debug)]
pub(crate) struct Planner {
    random: Random,
    /// Number of values drawn, which makes every value unique.
    values: u64,
}

impl Planner {
    /// Creates a planner that draws from `random`.
    pub(crate) fn new(random: Random) -> Self {
        Self { random, values: 0 }
    }

    /// Returns the next plan for two or more groups, among them the default key space.
    pub(crate) fn draw(&mut self, mut groups: Vec<GroupId>) -> Plan {
        let kind = match self.random.below(6) {
            0 => CommitKind::WithId,
            1 => CommitKind::Twice,
            2 | 3 if groups.len() > 2 => CommitKind::ThreePhase,
            _ => CommitKind::TwoPhase,
        };
        groups.retain(|group| kind != CommitKind::ThreePhase || *group != GroupId::DEFAULT);
        let groups = self.some_of(groups);
        let (one, others) = groups.split_at(1);
        let plan = match self.random.below(100) {
            // Reads and writes all groups, the same keys or others.
            0..35 => self.plan(&groups, &groups),
            // Blind writes.
            35..55 => self.plan(&[], &groups),
            // Reads one group and writes the others, which may cause write skew.
            55..70 => self.plan(one, others),
            // Only one group.
            70..78 => self.plan(one, one),
            // Only reads, from a snapshot.
            _ => Plan { at_once: true, ..self.plan(&groups, &[]) },
        };
        Plan { kind, ..plan }
    }

    /// Returns two of the groups, or more, in random order.
    fn some_of(&mut self, mut groups: Vec<GroupId>) -> Vec<GroupId> {
        let most = if self.random.one_in(2) { 2 } else { groups.len() as u64 };
        let count = self.random.between(2, most);
        let take = |_| groups.swap_remove(self.random.below(groups.len() as u64) as usize);
        (0..count).map(take).collect()
    }

    fn plan(&mut self, reads: &[GroupId], writes: &[GroupId]) -> Plan {
        Plan {
            reads: reads.iter().map(|group| (*group, self.keys())).collect(),
            at_once: self.random.one_in(3),
            writes: writes.iter().map(|group| (*group, self.writes())).collect(),
            kind: CommitKind::TwoPhase,
        }
    }

    /// Returns one or two different keys. With more, nearly all commits would conflict.
    fn keys(&mut self) -> Vec<Bytes> {
        let drawn: BTreeSet<u64> =
            (0..self.random.between(1, 2)).map(|_| self.random.below(KEYS)).collect();
        drawn.into_iter().map(|key| Bytes::from(format!("k{key}"))).collect()
    }

    fn writes(&mut self) -> Vec<(Bytes, IntentWrite)> {
        self.keys().into_iter().map(|key| (key, self.write())).collect()
    }

    fn write(&mut self) -> IntentWrite {
        if self.random.one_in(5) {
            return IntentWrite::Delete;
        }
        self.values += 1;
        let value = Bytes::from(format!("t{}", self.values));
        // Rarely, because a missing lease aborts the transaction.
        let lease = if self.random.one_in(20) { self.random.between(1, 4) as i64 } else { 0 };
        IntentWrite::Put { value, lease: LeaseId(lease) }
    }
}
