//! Operator requests: each has one outcome, a leadership transfer neither loses nor refuses a
//! client's proposal, and a recording of all of it replays exactly.

#[path = "operators/catch_up.rs"]
mod catch_up;
#[path = "operators/damage.rs"]
mod damage;
#[path = "operators/deferral.rs"]
mod deferral;

use bytes::Bytes;
use std::time::Duration;
use synod_consensus::{
    Ballot, Change, Config, EntryKind, GroupId, HardState, Instant, LeaseOptions, LogIndex,
    Membership, Protocol, QuorumSizes, Role, SnapshotMeta, StoreId,
};
use synod_group::recording::{InitialState, RecordedGroup, replay};
use synod_group::{
    ControlRefused, GroupConfig, GroupEffects, GroupMessage, Input, Outcome, Proposal,
    RefusedReason, RequestId, SnapshotEffect, UnknownReason,
};
use synod_storage::GroupLog;

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// Three members, of which each is found by its place; whatever is written is durable at once.
struct World {
    now: Instant,
    members: Vec<RecordedGroup>,
    pool: Vec<(usize, usize, GroupMessage)>,
    outcomes: Vec<(RequestId, Outcome)>,
    /// Requests answered by applying their entry.
    applied: Vec<RequestId>,
    committed: Vec<Vec<Bytes>>,
    /// The snapshot work that members have asked for.
    snapshots: Vec<(usize, SnapshotEffect)>,
}

impl World {
    fn new(protocol: Protocol, lease: Option<LeaseOptions>) -> Self {
        let membership = Membership::of_voters((1..=3).map(StoreId));
        let member = |store: u64| {
            let snapshot = SnapshotMeta {
                index: LogIndex::ZERO,
                ballot: Ballot::ZERO,
                membership: membership.clone(),
            };
            let (hard_state, entries) = (HardState::default(), Vec::new());
            let mut consensus = Config::local_network(StoreId(store), protocol, store);
            consensus.lease = lease;
            let config = GroupConfig {
                group: GroupId::DEFAULT,
                consensus,
                incarnation: 1,
                returns: 0,
                trailing_bytes: 0,
                injected_fault: None,
            };
            let log = GroupLog {
                hard_state,
                snapshot,
                generation: 0,
                entries,
                removed_before: LogIndex::ZERO,
            };
            let initial =
                InitialState { config, log, applied: LogIndex::ZERO, started: Instant(0) };
            RecordedGroup::begin(&initial, true)
        };
        let mut world = Self {
            now: Instant(0),
            members: (1..=3).map(member).collect(),
            pool: Vec::new(),
            outcomes: Vec::new(),
            applied: Vec::new(),
            committed: vec![Vec::new(); 3],
            snapshots: Vec::new(),
        };
        world.pass(Duration::from_secs(3), |_, _, _| true);
        world
    }

    fn handle(&mut self, place: usize, input: Input) {
        self.members[place].handle(self.now, input);
        self.settle(place);
    }

    fn settle(&mut self, place: usize) {
        loop {
            let mut effects = GroupEffects::default();
            self.members[place].take_effects(&mut effects);
            for entry in self.members[place].take_committed(usize::MAX) {
                self.applied.extend(entry.request);
                if entry.entry.kind == EntryKind::Command {
                    self.committed[place].push(entry.entry.payload.clone());
                }
                self.members[place].handle(self.now, Input::Applied(entry.entry.index));
            }
            if effects.is_empty() {
                return;
            }
            let mut sent = effects.messages;
            for write in effects.writes {
                self.members[place].handle(self.now, Input::Persisted(write.id));
                sent.extend(write.responses);
            }
            let to = |it: &synod_group::Outgoing| it.to.0 as usize - 1;
            self.pool.extend(sent.into_iter().map(|it| (place, to(&it), it.message)));
            self.outcomes.append(&mut effects.outcomes);
            self.snapshots.extend(effects.snapshots.into_iter().map(|effect| (place, effect)));
        }
    }

    fn deliver(&mut self, wanted: impl Fn(usize, usize, &GroupMessage) -> bool) {
        while let Some(at) = self.pool.iter().position(|(from, to, it)| wanted(*from, *to, it)) {
            let (from, to, message) = self.pool.remove(at);
            self.handle(to, Input::Receive { from: StoreId(from as u64 + 1), message });
        }
    }

    fn pass(&mut self, time: Duration, wanted: impl Fn(usize, usize, &GroupMessage) -> bool) {
        let end = self.now.after(time);
        while self.now < end {
            self.now = self.now.after(Duration::from_millis(10));
            (0..3).for_each(|place| self.handle(place, Input::Tick));
            self.deliver(&wanted);
        }
    }

    fn leader(&self) -> usize {
        let leads = |it: &RecordedGroup| it.group().status().soft_state.role == Role::Leader;
        let leaders: Vec<usize> = (0..3).filter(|place| leads(&self.members[*place])).collect();
        *leaders.last().expect("somebody leads")
    }

    fn soon(&self) -> Instant {
        self.now.after(Duration::from_secs(5))
    }

    fn propose(&mut self, place: usize, request: u64, payload: &'static str) {
        let payload = Bytes::from_static(payload.as_bytes());
        let proposal = Proposal::new(RequestId(request), payload, self.soon());
        self.handle(place, Input::Propose(vec![proposal]));
    }

    fn transfer(&mut self, place: usize, request: u64, to: usize) {
        let (request, to, deadline) = (RequestId(request), StoreId(to as u64 + 1), self.soon());
        self.handle(place, Input::Transfer { request, to, deadline });
    }

    fn change(&mut self, place: usize, request: u64, change: Change) {
        let (request, deadline) = (RequestId(request), self.soon());
        self.handle(place, Input::ChangeMembership { request, change, deadline });
    }

    fn outcome(&self, request: u64) -> Option<Outcome> {
        let mut found = self.outcomes.iter().filter(|(it, _)| *it == RequestId(request));
        let outcome = found.next().map(|(_, outcome)| *outcome);
        assert!(found.next().is_none(), "one outcome each");
        outcome
    }

    fn replays(mut self) {
        for member in &mut self.members {
            let recording = Bytes::from(member.end_recording());
            let replayed = replay(recording).expect("the recording replays");
            assert!(replayed.compared > 0 && replayed.cut_short.is_none());
        }
    }
}

fn is_campaign(message: &GroupMessage) -> bool {
    let campaign =
        |it: &synod_consensus::Message| matches!(it.body, synod_consensus::Body::Campaign { .. });
    matches!(message, GroupMessage::Consensus(it) if campaign(it))
}

#[test]
fn proposals_made_while_leadership_moves_are_done_once_by_the_next_leader() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let (target, third) = ((leader + 1) % 3, (leader + 2) % 3);
        world.transfer(leader, 1, target);
        world.propose(leader, 2, "at the leader");
        world.propose(third, 3, "forwarded");
        // The forwarded one reaches the leader while it hands over.
        world.deliver(|from, _, it| from == third && matches!(it, GroupMessage::Propose { .. }));
        world.pass(Duration::from_millis(400), |_, _, _| true);
        assert_eq!(world.outcome(1), Some(Outcome::Done), "{protocol}");
        assert_eq!(world.leader(), target, "{protocol}");
        assert_eq!((world.outcome(2), world.outcome(3)), (None, None), "{protocol}");
        let mut applied = world.applied.clone();
        applied.sort_unstable();
        assert_eq!(applied, [RequestId(2), RequestId(3)], "{protocol}");
        assert_eq!(world.committed[target].len(), 2, "{protocol}: each once");
        world.replays();
    }
}

#[test]
fn a_transfer_that_fails_is_unknown_and_what_waited_for_it_is_done() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let (target, third) = ((leader + 1) % 3, (leader + 2) % 3);
        world.transfer(leader, 1, target);
        world.propose(third, 2, "forwarded");
        world.pass(Duration::from_millis(800), |_, _, it| !is_campaign(it));
        // The target may yet be told.
        assert_eq!(world.outcome(1), Some(Outcome::Unknown(UnknownReason::TimedOut)), "{protocol}");
        assert_eq!(world.leader(), leader, "{protocol}");
        assert_eq!(world.applied, [RequestId(2)], "{protocol}");
        world.replays();
    }
}

#[test]
fn an_operator_is_told_why_nothing_was_done() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let other = (leader + 1) % 3;
        let store = |place: usize| StoreId(place as u64 + 1);
        world.transfer(other, 1, leader);
        world.change(other, 2, Change::Remove(store(leader)));
        world.transfer(leader, 3, 8);
        world.change(leader, 4, Change::Promote(StoreId(9)));
        let changed = Some(Outcome::Refused(RefusedReason::LeaderChanged));
        assert_eq!((world.outcome(1), world.outcome(2)), (changed, changed), "ask the leader");
        let not_voter = RefusedReason::Control(ControlRefused::NotVoter);
        assert_eq!(world.outcome(3), Some(Outcome::Refused(not_voter)));
        let Some(Outcome::Refused(RefusedReason::Control(ControlRefused::Invalid(_)))) =
            world.outcome(4)
        else {
            panic!("{:?}", world.outcome(4));
        };
        let (voter, learner) = (store(other), StoreId(9));
        let sizes = Some(QuorumSizes { elect: 3, commit: 1 });
        let every = [
            Change::AddLearner(learner),
            Change::AddVoter(learner),
            Change::Demote(voter),
            Change::Replace { voter, learner },
            Change::Quorums(sizes),
            Change::Quorums(None),
        ];
        for (request, change) in (10..).zip(every) {
            world.change(other, request, change);
            assert_eq!(world.outcome(request), changed, "{change:?}");
        }
        world.transfer(leader, 5, leader);
        assert_eq!(world.outcome(5), Some(Outcome::Done), "it leads already");
        world.replays();
    }
}

#[test]
fn a_membership_change_is_done_when_it_is_decided_and_another_waits_for_it() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        let removed = StoreId(((leader + 1) % 3) as u64 + 1);
        world.change(leader, 1, Change::Remove(removed));
        world.change(leader, 2, Change::AddLearner(StoreId(9)));
        assert_eq!(world.outcome(1), None, "nobody has it yet");
        let pending = RefusedReason::Control(ControlRefused::ChangePending);
        assert_eq!(world.outcome(2), Some(Outcome::Refused(pending)), "{protocol}");
        world.pass(Duration::from_millis(300), |_, _, _| true);
        assert_eq!(world.outcome(1), Some(Outcome::Done), "{protocol}");
        let membership = world.members[leader].group().status().membership;
        assert_eq!(membership.voters.len(), 2);
        assert!(!membership.is_joint() && !membership.voters.contains(&removed));
        assert_eq!(world.applied, [], "there is nothing to apply");
        world.replays();
    }
}

#[test]
fn a_membership_change_that_another_leader_replaces_is_refused() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let leader = world.leader();
        world.change(leader, 1, Change::AddLearner(StoreId(9)));
        world.pool.clear();
        // The others go on without it, and it hears of them later.
        world.pass(Duration::from_secs(3), |from, to, _| from != leader && to != leader);
        world.pool.clear();
        world.pass(Duration::from_secs(1), |_, _, _| true);
        let superseded = Outcome::Refused(RefusedReason::Superseded);
        assert_eq!(world.outcome(1), Some(superseded), "{protocol}");
        assert!(world.members[leader].group().status().membership.learners.is_empty());
        world.replays();
    }
}

#[test]
fn a_read_by_lease_needs_no_message() {
    for protocol in BOTH {
        for lease in [Some(LeaseOptions { drift_ppm: 500 }), None] {
            let mut world = World::new(protocol, lease);
            let (leader, deadline) = (world.leader(), world.soon());
            world.pool.clear();
            world.handle(leader, Input::ReadByLease { request: RequestId(1), deadline });
            let at_once = world.outcome(1) == Some(Outcome::ReadReady);
            assert_eq!(at_once, lease.is_some(), "{protocol}");
            // A follower asks its leader, lease or not.
            let follower = (leader + 1) % 3;
            world.handle(follower, Input::ReadByLease { request: RequestId(2), deadline });
            assert_eq!(world.outcome(2), None);
            world.deliver(|_, _, _| true);
            assert_eq!(world.outcome(1), Some(Outcome::ReadReady), "{protocol}");
            assert_eq!(world.outcome(2), Some(Outcome::ReadReady), "{protocol}");
            world.replays();
        }
    }
}

#[test]
fn a_proposal_for_one_round_is_never_passed_to_the_next_leader() {
    for protocol in BOTH {
        let mut world = World::new(protocol, None);
        let old = world.leader();
        let round = world.members[old].group().status().soft_state.ballot.round;
        let propose = |world: &mut World, request, payload: &'static str| {
            let proposal = Proposal::new(RequestId(request), payload.into(), world.soon());
            let proposal = Proposal { only_in_round: Some(round), ..proposal };
            world.handle(old, Input::Propose(vec![proposal]));
        };
        propose(&mut world, 1, "in time");
        world.transfer(old, 2, (old + 1) % 3);
        propose(&mut world, 3, "during the transfer");
        world.pass(Duration::from_secs(1), |_, _, _| true);
        propose(&mut world, 4, "late");
        world.pass(Duration::from_secs(1), |_, _, _| true);

        let refused = Some(Outcome::Refused(RefusedReason::LeaderChanged));
        assert_eq!([world.outcome(3), world.outcome(4)], [refused, refused]);
        assert_eq!(world.committed[old], ["in time"]);
        world.replays();
    }
}

#[test]
fn a_proposal_is_not_passed_on_after_its_deadline() {
    let mut world = World::new(Protocol::Raft, None);
    let follower = (world.leader() + 1) % 3;
    let overdue = Proposal::new(RequestId(1), "overdue".into(), world.now);
    world.handle(follower, Input::Propose(vec![overdue]));
    world.pass(Duration::from_secs(1), |_, _, _| true);
    assert!(matches!(world.outcome(1), Some(Outcome::Refused(_))));
    assert!(world.committed[follower].is_empty());
}
