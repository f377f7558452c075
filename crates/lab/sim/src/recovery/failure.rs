//! Failures of a group: its leader fails, or links are cut so that stores reach only some of the
//! others.
//!
//! The first three topologies are those of Ng, Haridi, Carbone: "Omni-Paxos: Breaking the Barriers
//! of Partial Connectivity" (EuroSys 2023), section 2.

use super::world::World;
use crate::network::StoreIndex;
use crate::random::Random;
use std::fmt;
use synod_consensus::Change;

/// A failure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Failure {
    /// The leader loses power for good.
    Crash,
    /// The leader is cut off from all other stores.
    CutOff,
    /// The leader's disk completes no sync any more. Everything else works.
    StalledDisk,
    /// The leader loses power while this many bytes of proposals are on their way to its followers.
    /// None of them is known to be committed.
    CrashBehindTail(u64),
    /// Links are cut for good.
    Links(Topology),
    /// No failure: an operator acts.
    Operation(Operation),
}

/// What an operator requests of the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Nothing, as a baseline.
    Nothing,
    /// To transfer leadership to another store.
    Transfer,
    /// To promote an up-to-date learner to a voter.
    Promote,
    /// To remove another voter.
    RemoveFollower,
    /// To remove the leader itself.
    RemoveLeader,
}

impl Operation {
    /// All operations.
    pub const ALL: [Self; 5] =
        [Self::Nothing, Self::Transfer, Self::Promote, Self::RemoveFollower, Self::RemoveLeader];

    fn inject(self, world: &mut World, roles: &Roles) {
        let (leader, hub) = (roles.leader(), world.id(roles.hub()));
        match self {
            Self::Nothing => {}
            Self::Transfer => world.transfer(leader, hub),
            Self::Promote => world.change(leader, Change::Promote(world.learner())),
            Self::RemoveFollower => world.change(leader, Change::Remove(hub)),
            Self::RemoveLeader => world.change(leader, Change::Remove(world.id(leader))),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nothing => "nothing",
            Self::Transfer => "hand over",
            Self::Promote => "make a learner a voter",
            Self::RemoveFollower => "remove a follower",
            Self::RemoveLeader => "remove the leader",
        })
    }
}

/// Which links are cut.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Topology {
    /// Every store but one, the hub, loses its links to all but the hub. The leader works, and
    /// still reaches the hub. Needs at least four stores.
    QuorumLoss,
    /// The leader has failed, and the others reach only the hub. The hub had lost its link to the
    /// leader some time before, so its log is the shortest.
    ConstrainedElection,
    /// The link between the leader and one other store is cut. Both still reach all others.
    Chained,
    /// The stores form a chain with the leader at its end. Each reaches only its neighbours.
    Row,
    /// The leader receives nothing; all others receive its messages.
    DeafLeader,
    /// Nobody receives the leader's messages; the leader receives those of all others.
    MuteLeader,
    /// One store no longer receives the leader's messages; the leader receives its messages.
    DeafFollower,
    /// The leader no longer receives one store's messages; that store receives the leader's.
    MuteFollower,
}

impl Topology {
    /// All topologies.
    pub const ALL: [Self; 8] = [
        Self::QuorumLoss,
        Self::ConstrainedElection,
        Self::Chained,
        Self::Row,
        Self::DeafLeader,
        Self::MuteLeader,
        Self::DeafFollower,
        Self::MuteFollower,
    ];

    /// Returns the minimum number of stores.
    #[must_use]
    pub fn stores_min(self) -> usize {
        if self == Self::QuorumLoss { 4 } else { 3 }
    }
}

impl fmt::Display for Topology {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::QuorumLoss => "quorum loss",
            Self::ConstrainedElection => "constrained election",
            Self::Chained => "chained",
            Self::Row => "row, leader at its end",
            Self::DeafLeader => "leader hears nobody",
            Self::MuteLeader => "nobody hears leader",
            Self::DeafFollower => "one store deaf to leader",
            Self::MuteFollower => "leader deaf to one store",
        })
    }
}

/// Payload of each proposal of a long tail, in bytes.
const TAIL_PAYLOAD_BYTES: u64 = 1_024;

/// The stores' roles in a failure: the leader, then the others in random order. The first of the
/// others is the hub, or the affected follower.
pub(super) struct Roles(pub(super) Vec<StoreIndex>);

impl Roles {
    fn leader(&self) -> StoreIndex {
        self.0[0]
    }

    fn hub(&self) -> StoreIndex {
        self.0[1]
    }

    /// Cuts every directed link that `wanted` selects.
    fn cut(&self, world: &mut World, wanted: impl Fn(StoreIndex, StoreIndex) -> bool) {
        for from in &self.0 {
            for to in self.0.iter().filter(|to| *to != from) {
                if wanted(*from, *to) {
                    world.links.cut(*from, *to);
                }
            }
        }
    }

    fn between(
        &self,
        (from, to): (StoreIndex, StoreIndex),
        one: StoreIndex,
        other: StoreIndex,
    ) -> bool {
        (from, to) == (one, other) || (from, to) == (other, one)
    }
}

impl Failure {
    /// Prepares the failure. Returns for how long this state lasts before the failure, in
    /// microseconds.
    pub(super) fn prepare(
        self,
        world: &mut World,
        roles: &Roles,
        timeout: u64,
        random: &mut Random,
    ) -> u64 {
        let (leader, hub) = (roles.leader(), roles.hub());
        match self {
            Self::CrashBehindTail(bytes) => {
                roles.cut(world, |_, to| to == leader);
                world.propose_tail(leader, bytes / TAIL_PAYLOAD_BYTES, TAIL_PAYLOAD_BYTES);
                // Shorter than the time after which the leader misses a quorum.
                random.between(timeout / 4, timeout * 9 / 10)
            }
            Self::Links(Topology::ConstrainedElection) => {
                roles.cut(world, |from, to| roles.between((from, to), leader, hub));
                random.between(timeout / 2, timeout * 3)
            }
            _ => 0,
        }
    }

    /// Causes the failure.
    pub(super) fn inject(self, world: &mut World, roles: &Roles) {
        let leader = roles.leader();
        match self {
            Self::Crash | Self::CrashBehindTail(_) => {
                world.crash(leader);
                world.links.mend();
            }
            Self::CutOff => roles.cut(world, |from, to| from == leader || to == leader),
            Self::StalledDisk => world.stall(leader),
            Self::Links(topology) => topology.inject(world, roles),
            Self::Operation(operation) => operation.inject(world, roles),
        }
    }
}

impl Topology {
    fn inject(self, world: &mut World, roles: &Roles) {
        let (leader, hub) = (roles.leader(), roles.hub());
        let at = |place: StoreIndex| roles.0.iter().position(|it| *it == place);
        roles.cut(world, |from, to| match self {
            Self::QuorumLoss => from != hub && to != hub,
            Self::ConstrainedElection => {
                from == leader || to == leader || (from != hub && to != hub)
            }
            Self::Chained => roles.between((from, to), leader, hub),
            Self::Row => at(from).zip(at(to)).is_some_and(|(one, other)| one.abs_diff(other) > 1),
            Self::DeafLeader => to == leader,
            Self::MuteLeader => from == leader,
            Self::DeafFollower => (from, to) == (leader, hub),
            Self::MuteFollower => (from, to) == (hub, leader),
        });
    }
}
