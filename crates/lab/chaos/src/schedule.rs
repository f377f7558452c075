//! Draws faults from a seed. Pure.
//!
//! # Invariants
//! Faults do not overlap. Each kind occurs once before any occurs again, and the loss of a zone comes
//! first, so that short runs have it.

use crate::{Fault, FaultKind, Topology};
use std::time::Duration;
use synod_random::SplitMix64;

/// Two of three faults hit the leader, because clients hardly notice the others.
const FOLLOWER_ODDS: u64 = 3;

/// The range of the delay that a fault adds in each direction, in milliseconds: from harmless to a
/// round trip above the default election timeout.
const DELAY_MS: std::ops::Range<u64> = 20..400;

/// An endless sequence of faults.
#[derive(Clone, Debug)]
pub struct Schedule {
    random: SplitMix64,
    topology: Topology,
    kinds: Vec<FaultKind>,
    /// The kinds that are left in this round, the next one last.
    round: Vec<FaultKind>,
    mean_duration: Duration,
    last_end: Duration,
}

/// A fault whose nodes depend on who leads when it begins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PlannedFault {
    /// The time from the start of the run.
    pub begins: Duration,
    /// The time until it is healed.
    pub lasts: Duration,
    kind: FaultKind,
    hits_leader: bool,
    /// All nodes, in the order in which they are chosen.
    candidates: Vec<usize>,
    /// The size of a minority.
    count: usize,
    delay: Duration,
}

impl Schedule {
    /// Creates the schedule of a seed. Faults, and the pauses between them, last from half to one and a
    /// half times `mean_duration`.
    #[must_use]
    pub fn new(
        seed: u64,
        topology: Topology,
        kinds: &[FaultKind],
        mean_duration: Duration,
    ) -> Self {
        let kinds = FaultKind::ALL.into_iter().filter(|kind| kinds.contains(kind)).collect();
        let (random, last_end) = (SplitMix64::new(seed), Duration::ZERO);
        Self { random, topology, kinds, round: Vec::new(), mean_duration, last_end }
    }

    fn shuffled<T>(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        items.sort_by_cached_key(|_| self.random.draw());
        items
    }

    fn next_kind(&mut self) -> Option<FaultKind> {
        if self.round.is_empty() {
            self.round = self.shuffled(self.kinds.clone());
            if let Some(zone) = self.round.iter().position(|kind| kind.needs_zones()) {
                self.round[zone..].rotate_left(1);
            }
        }
        self.round.pop()
    }

    fn duration(&mut self) -> Duration {
        self.mean_duration * (500 + self.random.below(1001) as u32) / 1000
    }
}

impl Iterator for Schedule {
    type Item = PlannedFault;

    fn next(&mut self) -> Option<PlannedFault> {
        let kind = self.next_kind()?;
        let (begins, lasts) = (self.last_end + self.duration(), self.duration());
        self.last_end = begins + lasts;
        let minority_max = ((self.topology.nodes - 1) / 2).max(1);
        let delay_ms = DELAY_MS.start + self.random.below(DELAY_MS.end - DELAY_MS.start);
        Some(PlannedFault {
            begins,
            lasts,
            kind,
            hits_leader: !self.random.one_in(FOLLOWER_ODDS),
            candidates: self.shuffled(0..self.topology.nodes),
            count: 1 + self.random.below(minority_max as u64) as usize,
            delay: Duration::from_millis(delay_ms),
        })
    }
}

impl PlannedFault {
    /// Chooses the nodes.
    #[must_use]
    pub fn resolve(&self, topology: &Topology, leader: Option<usize>) -> Fault {
        let zone_of = |node| topology.zone_of(node);
        let mut nodes = self.candidates.clone();
        let is_with_leader = |node: usize| match self.kind.needs_zones() {
            true => leader.map(zone_of) == Some(zone_of(node)),
            false => leader == Some(node),
        };
        nodes.sort_by_key(|node| is_with_leader(*node) != self.hits_leader);
        let zone = zone_of(nodes[0]);
        match self.kind {
            FaultKind::Kill | FaultKind::Pause | FaultKind::Partition | FaultKind::Delay => {
                nodes.truncate(self.count);
            }
            FaultKind::CutIncoming | FaultKind::CutOutgoing => nodes.truncate(1),
            FaultKind::CutLink => nodes.truncate(2),
            FaultKind::KillAll => {}
            FaultKind::KillZone | FaultKind::PartitionZone => {
                nodes.retain(|it| zone_of(*it) == zone)
            }
        }
        nodes.sort_unstable();
        Fault {
            kind: self.kind,
            nodes,
            leader,
            zone: self.kind.needs_zones().then_some(zone),
            delay: (self.kind == FaultKind::Delay).then_some(self.delay),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const TOPOLOGY: Topology = Topology { nodes: 5, zones: 3, zone_round_trip: Duration::ZERO };
    const SECOND: Duration = Duration::from_secs(1);

    fn faults(seed: u64) -> Vec<PlannedFault> {
        Schedule::new(seed, TOPOLOGY, &FaultKind::ALL, SECOND).take(30).collect()
    }

    #[test]
    fn a_seed_decides_the_schedule() {
        assert_eq!(faults(1), faults(1));
        assert_ne!(faults(1), faults(2));
    }

    #[test]
    fn faults_and_pauses_alternate_and_last_about_the_mean() {
        let allowed = SECOND / 2..=SECOND * 3 / 2;
        for pair in faults(1).windows(2) {
            assert!(allowed.contains(&pair[0].lasts), "{pair:?}");
            assert!(
                allowed.contains(&(pair[1].begins - pair[0].begins - pair[0].lasts)),
                "{pair:?}"
            );
        }
    }

    #[test]
    fn each_round_has_every_kind_and_begins_with_a_zone() {
        for seed in 0..20 {
            for round in faults(seed).chunks(FaultKind::ALL.len()) {
                let kinds: BTreeSet<_> = round.iter().map(|fault| fault.kind.name()).collect();
                assert_eq!(kinds.len(), FaultKind::ALL.len());
                assert!(round[0].kind.needs_zones());
            }
        }
    }

    #[test]
    fn only_the_chosen_kinds_occur() {
        let schedule = |kinds| Schedule::new(1, TOPOLOGY, kinds, SECOND);
        assert_eq!(schedule(&[]).next(), None);
        assert!(schedule(&[FaultKind::Pause]).take(5).all(|it| it.kind == FaultKind::Pause));
    }

    #[test]
    fn a_fault_hits_a_minority_or_a_whole_zone_and_the_leader_as_planned() {
        for planned in (0..20).flat_map(faults) {
            let Fault { kind, nodes, zone, .. } = planned.resolve(&TOPOLOGY, Some(3));
            if kind == FaultKind::KillAll {
                assert_eq!(nodes, [0, 1, 2, 3, 4]);
                continue;
            }
            assert!((1..=2).contains(&nodes.len()), "{planned:?}");
            assert_eq!(nodes.contains(&3), planned.hits_leader, "{planned:?}");
            assert!(zone.is_none_or(|zone| nodes == [&[0, 3][..], &[1, 4], &[2]][zone]));
        }
    }
}
