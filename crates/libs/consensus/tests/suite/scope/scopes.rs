//! The scopes: where each one begins, and what may happen in it.

use super::engine::Engine;
use super::initial_state::InitialState;
use super::path;
use super::search::{Report, search};
use super::setup::{Budget, Clocks, Setup, UNLIMITED};
use synod_consensus::{Change, ConsensusFault, Membership, Protocol, StoreId};

/// Whether a search must come to its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Want {
    Everything,
    /// What is nearest.
    Some,
}

/// A scope before it is searched.
pub(crate) struct Scope {
    pub(crate) name: &'static str,
    pub(crate) setup: Setup,
    pub(crate) want: Want,
    /// Leads to the initial state.
    pub(crate) start: fn(InitialState) -> InitialState,
}

impl Scope {
    fn new(name: &'static str, protocol: Protocol, stores: usize, budget: Budget) -> Self {
        let setup = Setup { budget, ..Setup::new(protocol, stores) };
        Self { name, setup, want: Want::Some, start: |initial| initial }
    }

    fn from(mut self, start: fn(InitialState) -> InitialState) -> Self {
        self.start = start;
        self
    }

    /// A scope that is to be searched whole.
    fn whole(mut self) -> Self {
        self.want = Want::Everything;
        self
    }

    /// Searches from the initial state, up to `states_max` states.
    pub(crate) fn search(&self, states_max: usize) -> Report {
        let mut engine = Engine::new(self.setup.clone());
        let (mut world, told, broken) = (self.start)(InitialState::new(&mut engine)).finish();
        world.left = self.setup.budget;
        let mut report = match broken {
            Ok(()) => search(&mut engine, world, states_max),
            Err(why) => Report::of_initial_state(why),
        };
        report.told = told;
        report.script = path::script(self, &mut engine, world, &report);
        report
    }

    /// The scope's change as a script says it.
    pub(crate) fn change_words(&self) -> &'static str {
        match self.setup.changes.as_slice() {
            [Change::Remove(_)] => "remove 1",
            _ => "replace 3 4",
        }
    }

    /// The same scope with an injected fault.
    pub(crate) fn with_fault(mut self, bug: ConsensusFault) -> Self {
        self.setup.bug = Some(bug);
        self
    }
}

/// Store 1 leads, and everybody knows.
fn led_by_one(initial: InitialState) -> InitialState {
    let all: Vec<u64> = (1..=initial.engine.setup.stores as u64).collect();
    initial.timeout(1).among(&all)
}

const NOTHING: Budget = Budget {
    timeouts: 0,
    crashes: 0,
    proposals: 0,
    reads: 0,
    changes: 0,
    transfers: 0,
    heartbeats: 0,
    waits: 0,
};

/// Two elections of a group that starts, and a crash; one store's disk takes its time.
pub(crate) fn slow_disk(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, crashes: 1, ..NOTHING };
    let mut scope = Scope::new("one slow disk", protocol, 3, budget);
    scope.setup.slow = vec![2];
    scope
}

/// Two elections, a proposal, a crash.
pub(crate) fn elections(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 2, crashes: 1, proposals: 1, ..NOTHING };
    Scope::new("two elections, a proposal, a crash", protocol, 3, budget)
}

/// Two elections and a read.
pub(crate) fn reads(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, reads: 1, ..NOTHING };
    Scope::new("an election beside a leader, a read", protocol, 3, budget).from(led_by_one)
}

/// As [`reads`], beside a leader that committed something that nobody else knows to be.
pub(crate) fn untold_commit(protocol: Protocol) -> Scope {
    let mut scope = reads(protocol);
    scope.name = "an election after a commit that was not told, a read";
    scope.from(|initial| {
        let initial = led_by_one(initial).propose(1);
        initial.appends(1, 2).appends(2, 1).lose()
    })
}

/// A slow disk, two elections, a crash.
pub(crate) fn slow_disk_and_elections(protocol: Protocol) -> Scope {
    let mut scope = slow_disk(protocol);
    scope.name = "one slow disk, two elections, a crash";
    scope.setup.budget.timeouts = 2;
    scope
}

/// The paper's figure 8 with three stores, just before its moment (c): stores 1 and 3 each led once
/// and have an entry of their own at the same place; store 1 leads again.
pub(crate) fn figure_eight(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 2, ..NOTHING };
    Scope::new("figure 8 from (b) on", protocol, 3, budget).from(two_entries_of_their_own)
}

fn two_entries_of_their_own(initial: InitialState) -> InitialState {
    let initial = led_by_one(initial).propose(1).lose();
    let initial = initial.timeout(3).deliver_election(&[2, 3]).lose().crash(1).crash(3);
    // Each hears of the last round first.
    let initial = initial.timeout(1).deliver_election(&[1, 2]).lose();
    let initial = initial.timeout(1).deliver_election(&[1, 2]).lose();
    initial.timeout(3).deliver_election(&[2, 3]).lose()
}

/// A learner that never counts: of three stores two vote.
pub(crate) fn learner(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, proposals: 1, ..NOTHING };
    let mut scope = Scope::new("two voters and a learner", protocol, 3, budget);
    scope.setup.initial_membership = Membership::of_voters([1, 2].map(StoreId));
    scope.setup.initial_membership.learners.insert(StoreId(3));
    scope
}

/// Store 4 takes the place of store 3 while somebody else may be elected.
pub(crate) fn replacement(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, changes: 1, ..NOTHING };
    let mut scope = Scope::new("one store replaces another", protocol, 4, budget);
    scope.setup.initial_membership = Membership::of_voters([1, 2, 3].map(StoreId));
    scope.setup.initial_membership.learners.insert(StoreId(4));
    scope.setup.changes = vec![Change::Replace { voter: StoreId(3), learner: StoreId(4) }];
    scope.setup.impatient = vec![2, 3];
    scope.from(led_by_one)
}

/// The leader leaves while somebody else may be elected.
pub(crate) fn removal(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, changes: 1, ..NOTHING };
    let mut scope = Scope::new("the leader leaves", protocol, 3, budget);
    scope.setup.changes = vec![Change::Remove(StoreId(1))];
    scope.from(led_by_one)
}

/// Two of three stores hold entries that the third lacks, and nobody knows of a commit.
pub(crate) fn recovery(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 2, proposals: 1, ..NOTHING };
    Scope::new("recovery of two entries", protocol, 3, budget).from(two_entries_on_two)
}

fn two_entries_on_two(initial: InitialState) -> InitialState {
    let initial = led_by_one(initial).propose(1).among(&[1, 2]).propose(1).propose(1);
    initial.lose().crash(1)
}

/// Leadership moves by order, and a proposal.
pub(crate) fn transfer(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, proposals: 1, transfers: 1, ..NOTHING };
    let mut scope = Scope::new("a transfer", protocol, 3, budget);
    scope.setup.targets = vec![2];
    scope.from(led_by_one)
}

/// Multi-Paxos: all three elect, any one commits.
pub(crate) fn sized_quorums(protocol: Protocol) -> Scope {
    assert_eq!(protocol, Protocol::Paxos, "Raft knows majorities alone");
    let budget = Budget { timeouts: 2, proposals: 1, ..NOTHING };
    let mut scope = Scope::new("quorums of three and one", protocol, 3, budget);
    scope.setup = scope.setup.with_quorums(3, 1);
    scope
}

/// A read by lease, while time passes for all alike and another store may be elected.
pub(crate) fn lease(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, reads: 1, heartbeats: 2, waits: 1, ..NOTHING };
    let mut scope = Scope::new("a read by lease", protocol, 3, budget);
    scope.setup.clocks = Clocks::Common;
    scope.setup.lease = true;
    scope.setup.impatient = vec![3];
    scope.from(led_by_one)
}

/// A read by lease beside a transfer.
pub(crate) fn lease_and_transfer(protocol: Protocol) -> Scope {
    let mut scope = lease(protocol);
    scope.name = "a read by lease, and a transfer";
    scope.setup.budget.transfers = 1;
    scope.setup.targets = vec![3];
    scope
}

/// A read by lease beside a crash.
pub(crate) fn lease_and_crash(protocol: Protocol) -> Scope {
    let mut scope = lease(protocol);
    scope.name = "a read by lease, and a crash";
    scope.setup.budget.crashes = 1;
    scope
}

/// Two elections of a group that starts, and nothing else.
pub(crate) fn two_elections(protocol: Protocol) -> Scope {
    Scope::new("two elections", protocol, 3, Budget { timeouts: 2, ..NOTHING })
}

/// Two elections and a crash.
pub(crate) fn two_elections_and_a_crash(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 2, crashes: 1, ..NOTHING };
    Scope::new("two elections, a crash", protocol, 3, budget)
}

/// An election, and heartbeats as often as one likes.
pub(crate) fn heartbeats(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, heartbeats: UNLIMITED, ..NOTHING };
    Scope::new("an election, heartbeats without end", protocol, 3, budget)
}

/// A leader, an election beside it, a proposal, one heartbeat.
pub(crate) fn heartbeat_and_proposal(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 1, proposals: 1, heartbeats: 1, ..NOTHING };
    let scope = Scope::new("an election beside a leader, a heartbeat", protocol, 3, budget);
    scope.from(led_by_one)
}

/// Two stores: whatever happens needs both.
pub(crate) fn two_stores(protocol: Protocol) -> Scope {
    let budget = Budget { timeouts: 2, proposals: 1, crashes: 1, ..NOTHING };
    Scope::new("two stores: two elections, a proposal, a crash", protocol, 2, budget)
}

/// Every scope of a protocol that is small enough to be searched whenever tests run.
pub(crate) fn all(protocol: Protocol) -> Vec<Scope> {
    let mut all = vec![
        slow_disk(protocol).whole(),
        two_elections(protocol).whole(),
        reads(protocol).whole(),
        untold_commit(protocol).whole(),
        learner(protocol).whole(),
        removal(protocol).whole(),
        heartbeats(protocol).whole(),
        two_stores(protocol),
        two_elections_and_a_crash(protocol).whole(),
        figure_eight(protocol),
        heartbeat_and_proposal(protocol),
        replacement(protocol),
        recovery(protocol),
        transfer(protocol),
        lease(protocol),
        lease_and_transfer(protocol),
        lease_and_crash(protocol),
        slow_disk_and_elections(protocol),
        elections(protocol),
    ];
    if protocol == Protocol::Paxos {
        all.push(sized_quorums(protocol));
    }
    all
}

/// Scopes for hours: the same with more of everything.
pub(crate) fn large(protocol: Protocol) -> Vec<Scope> {
    let of = |name, budget| Scope::new(name, protocol, 3, budget);
    let mut all = vec![
        elections(protocol),
        replacement(protocol),
        of("three elections", Budget { timeouts: 3, ..NOTHING }),
        of("two elections, two proposals", Budget { timeouts: 2, proposals: 2, ..NOTHING }),
        recovery(protocol),
        lease_and_transfer(protocol),
        lease_and_crash(protocol),
        of("three elections, a crash", Budget { timeouts: 3, crashes: 1, ..NOTHING }),
        heartbeat_and_proposal(protocol),
    ];
    let mut slow =
        of("slow disks: an election, a crash", Budget { timeouts: 1, crashes: 1, ..NOTHING });
    slow.setup.slow = vec![1, 2, 3];
    all.push(slow);
    if protocol == Protocol::Paxos {
        all.push(sized_quorums(protocol));
    }
    all
}
