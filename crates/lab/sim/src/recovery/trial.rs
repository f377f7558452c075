//! A single run: a working group, a failure, and how long clients waited.

use super::environment::Environment;
use super::failure::{Failure, Operation, Roles};
use super::world::World;
use crate::random::Random;
use std::time::Duration;
use synod_consensus::{
    Config, ConsensusFault, LogIndex, Membership, Protocol, QuorumSizes, StoreId,
};

/// Number of election timeouts without service after which a group counts as stalled for good.
pub const ELECTION_TIMEOUTS_MAX: u64 = 100;
/// Number of election timeouts for which a topology is observed, even if the group serves again.
/// Two stores that depose each other in turns do so within that time.
const WATCHED_ELECTION_TIMEOUTS: u64 = 20;
/// Time between two proposals meanwhile, in microseconds: short next to a pause, and long enough to
/// keep runs short.
const WATCHED_INTERVAL: u64 = 20_000;
/// Number of election timeouts for which an operation is observed. It ends within a few round
/// trips, or is abandoned after one election timeout.
const OPERATED_ELECTION_TIMEOUTS: u64 = 3;
/// Time between two proposals meanwhile, in microseconds: less, because the pauses are short.
const OPERATED_INTERVAL: u64 = 1_000;
/// Minimum number of election timeouts for which a group has had its leader before the failure.
const WORKING_ELECTION_TIMEOUTS_MIN: u64 = 2;

/// The parameters that determine a run.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    /// Seed of all random choices.
    pub seed: u64,
    /// The protocol.
    pub protocol: Protocol,
    /// Number of stores, all of them voters.
    pub stores: usize,
    /// Quorum sizes, if not majorities.
    pub quorums: Option<QuorumSizes>,
    /// The failure.
    pub failure: Failure,
    /// A fault that disables a rule, to show what the rule is for.
    pub injected_fault: Option<ConsensusFault>,
}

/// How long clients waited, in microseconds. Longer waits than [`ELECTION_TIMEOUTS_MAX`] are cut
/// off there.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outage {
    /// From the failure to the first response to a proposal that was made since: it is committed,
    /// and durable at the leader that received it, so that the leader could apply it.
    pub answered: u64,
    /// The longest time without such a response. For topologies and operations, within the observed
    /// time.
    pub longest: u64,
    /// The longest time in which no proposal that was made since the failure was known to be
    /// committed.
    pub longest_uncommitted: u64,
    /// Number of times that a store became leader since the failure.
    pub elections: u64,
    /// Whether the group never served again.
    pub stalled: bool,
}

impl Trial {
    /// Creates a trial with majority quorums and without injected faults.
    #[must_use]
    pub fn new(protocol: Protocol, stores: usize, failure: Failure, seed: u64) -> Self {
        Self { seed, protocol, stores, quorums: None, failure, injected_fault: None }
    }

    /// Returns the base election timeout of every run: that of a node.
    #[must_use]
    pub fn election_timeout() -> Duration {
        Config::local_network(StoreId(1), Protocol::Raft, 0).election_timeout
    }

    fn membership(&self) -> Membership {
        let stores = self.stores as u64;
        let learns = self.failure == Failure::Operation(Operation::Promote);
        let learners = learns.then_some(StoreId(stores + 1)).into_iter().collect();
        let voters = Membership::of_voters((1..=stores).map(StoreId));
        Membership { quorums: self.quorums, learners, ..voters }
    }

    /// Runs the trial.
    ///
    /// # Panics
    /// If no leader is elected before the failure.
    #[must_use]
    pub fn run(&self) -> Outage {
        let mut random = Random::new(self.seed).split("recovery");
        let mut environment = Environment::draw(&mut random.split("surroundings"));
        match self.failure {
            Failure::Links(_) => environment.interval = WATCHED_INTERVAL,
            Failure::Operation(_) => environment.interval = OPERATED_INTERVAL,
            _ => {}
        }
        let events = random.split("events");
        let mut world = World::new(&self.membership(), environment, events, |store, seed| {
            let planted_bug = self.injected_fault;
            Config { planted_bug, ..Config::local_network(store, self.protocol, seed) }
        });
        let roles = elect_leader(&mut world, &mut random);
        let timeout = Self::election_timeout_micros();
        let before = self.failure.prepare(&mut world, &roles, timeout, &mut random);
        run_for(&mut world, before);
        world.start_recording();
        self.failure.inject(&mut world, &roles);
        self.watch(&mut world)
    }

    fn election_timeout_micros() -> u64 {
        u64::try_from(Self::election_timeout().as_micros()).expect("it is half a second")
    }

    fn watch(&self, world: &mut World) -> Outage {
        let (since, timeout) = (world.now, Self::election_timeout_micros());
        let answered = |world: &World| world.client.answered.first_at.is_some();
        match self.failure {
            Failure::Links(_) => run_for(world, WATCHED_ELECTION_TIMEOUTS * timeout),
            Failure::Operation(_) => run_for(world, OPERATED_ELECTION_TIMEOUTS * timeout),
            _ => {}
        }
        world.run_until(since + ELECTION_TIMEOUTS_MAX * timeout, answered);
        let (client, now) = (&world.client, world.now);
        Outage {
            answered: client.answered.first_at.unwrap_or(now) - since,
            longest: client.answered.longest_at(since, now),
            longest_uncommitted: client.committed.longest_at(since, now),
            elections: client.elections,
            stalled: client.answered.first_at.is_none(),
        }
    }
}

fn run_for(world: &mut World, micros: u64) {
    let end = world.now + micros;
    world.run_until(end, |_| false);
}

/// Lets a group elect a leader and work for a while, up to a moment that is independent of its
/// timers. Returns the stores' roles.
fn elect_leader(world: &mut World, random: &mut Random) -> Roles {
    let timeout = Trial::election_timeout_micros();
    let end = world.now + ELECTION_TIMEOUTS_MAX * timeout;
    while world.now < end {
        let works = |world: &World| {
            let leader = world.leader();
            leader.is_some_and(|leader| world.replica(leader).committed() > LogIndex::ZERO)
        };
        world.run_until(end, works);
        run_for(world, WORKING_ELECTION_TIMEOUTS_MIN * timeout + random.below(timeout));
        if let Some(leader) = world.leader() {
            return Roles(shuffled(leader, world.stores(), random));
        }
    }
    panic!("no leader was elected");
}

/// Returns the leader, then the others in random order.
fn shuffled(leader: usize, stores: usize, random: &mut Random) -> Vec<usize> {
    let mut others: Vec<usize> = (0..stores).filter(|place| *place != leader).collect();
    let mut places = vec![leader];
    while !others.is_empty() {
        let at = random.below(others.len() as u64);
        places.push(others.swap_remove(usize::try_from(at).expect("an index fits")));
    }
    places
}
