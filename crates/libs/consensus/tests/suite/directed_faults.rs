//! Property: tests notice injected faults that random runs find too rarely, and the rules that they
//! break are kept otherwise. Finally: a phase 1 that takes long comes to its end.

use crate::common::Cluster;
use std::cell::Cell;
use std::time::Duration;
use synod_consensus::{
    Ballot, Body, Change, Config, ConsensusFault, Effects, Entry, EntryKind, HardState, Instant,
    LeaseOptions, LogIndex, Membership, NotTaken, Origin, Protocol, Replica, Restored, Role,
    SnapshotMeta, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

fn three() -> Membership {
    Membership::of_voters((1..=3).map(StoreId))
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Whether a leader has a lease 400 ms after it was last heard, where clocks may be wrong by a fifth:
/// then only a third of a second of the bound may be used.
fn has_lease_late(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let drifting = |it: &mut Config| it.lease = Some(LeaseOptions { drift_ppm: 200_000 });
    let mut cluster = Cluster::with(protocol, 3, three(), injected, drifting);
    cluster.elect(1, &[2, 3]);
    cluster.pass(millis(300), |_, _, _| true);
    assert!(cluster.replica(1).has_lease(cluster.now()), "{protocol}");
    cluster.pass(millis(400), |_, _, _| false);
    cluster.replica(1).has_lease(cluster.now())
}

#[test]
fn a_lease_ends_earlier_by_what_clocks_may_be_wrong() {
    for protocol in BOTH {
        assert!(!has_lease_late(protocol, None), "{protocol}");
        assert!(has_lease_late(protocol, Some(ConsensusFault::LeaseWithoutDrift)), "{protocol}");
    }
}

/// Whether a leader takes a change before its own first entry is committed.
fn changes_early(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut cluster = Cluster::with(protocol, 4, three(), injected, |_| {});
    cluster.elect(1, &[2, 3]);
    let mut taken = Err(NotTaken::NotLeader);
    cluster.act(1, |replica, now| {
        let change = Change::AddLearner(StoreId(4));
        taken = replica.propose_membership(now, Origin::default(), change);
    });
    taken != Err(NotTaken::ChangePending)
}

#[test]
fn no_change_begins_before_the_leaders_own_first_entry_is_committed() {
    for protocol in BOTH {
        assert!(!changes_early(protocol, None), "{protocol}");
        let injected = Some(ConsensusFault::ChangeBeforeOwnEntry);
        assert!(changes_early(protocol, injected), "{protocol}");
    }
}

/// Store 1 with five entries of a first leader's that nobody else may have.
fn with_five_entries(protocol: Protocol, planted_bug: Option<ConsensusFault>) -> Replica {
    let ballot = Ballot::new(1, StoreId(1));
    let entry = |index| Entry {
        index: LogIndex(index),
        ballot,
        origin: Origin { store: StoreId(1), incarnation: 1, sequence: index },
        kind: EntryKind::Command,
        payload: bytes::Bytes::new(),
    };
    let (index, none) = (LogIndex::ZERO, Ballot::ZERO);
    let restored = Restored {
        hard_state: HardState { promised: ballot, committed: LogIndex::ZERO },
        snapshot: SnapshotMeta { index, ballot: none, membership: three() },
        entries: (1..=5).map(entry).collect(),
        applied: LogIndex::ZERO,
    };
    let config = Config { planted_bug, ..Config::local_network(StoreId(1), protocol, 7) };
    Replica::new(config, restored, Instant(0))
}

/// A state up to position 2, as a second leader had it.
fn other_state() -> SnapshotMeta {
    let ballot = Ballot::new(2, StoreId(2));
    SnapshotMeta { index: LogIndex(2), ballot, membership: three() }
}

#[test]
fn a_raft_log_that_conflicts_with_a_snapshot_goes_as_a_whole() {
    let last = |injected| {
        let mut replica = with_five_entries(Protocol::Raft, injected);
        assert!(replica.install_snapshot(Instant(1), other_state()));
        replica.last_index()
    };
    assert_eq!(last(None), LogIndex(2));
    assert_eq!(last(Some(ConsensusFault::KeepConflictingLog)), LogIndex(5));
}

#[test]
fn what_an_acceptor_has_accepted_behind_a_snapshot_stays_by_the_same_write() {
    // The entries of the write that installs, and the end of the log.
    let installed = |injected| {
        let mut replica = with_five_entries(Protocol::Paxos, injected);
        assert!(replica.install_snapshot(Instant(1), other_state()));
        let mut effects = Effects::default();
        replica.take_effects(&mut effects);
        let write = effects.writes.iter().find(|it| it.install.is_some()).expect("it installs");
        (write.entries.len(), replica.last_index())
    };
    assert_eq!(installed(None), (3, LogIndex(5)));
    let forgotten = installed(Some(ConsensusFault::ForgetAcceptedBehindSnapshot));
    assert_eq!(forgotten, (0, LogIndex(2)));
    assert_eq!(installed(Some(ConsensusFault::InstallInTwoWrites)), (0, LogIndex(5)));
}

/// Whether a leader commits by an answer to its first leadership.
fn counts_other_ballots(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut cluster = Cluster::new(protocol, 3, injected);
    cluster.elect(1, &[2, 3]);
    cluster.deliver(|_, _, _| true);
    cluster.propose(1, "x");
    cluster.deliver(|from, to, _| (from, to) == (1, 2));
    let first = cluster.replica(1).soft_state().ballot;
    cluster.elect(1, &[3]);
    // The answer to the first leadership's append comes now, and is all that comes.
    let matched = cluster.replica(1).last_index();
    let late = synod_consensus::Message { ballot: first, body: Body::Appended { matched } };
    let before = cluster.replica(1).committed();
    cluster.act(1, |replica, now| replica.step(now, StoreId(2), late));
    cluster.replica(1).committed() > before
}

#[test]
fn an_answer_to_an_earlier_leadership_counts_for_nothing() {
    for protocol in BOTH {
        assert!(!counts_other_ballots(protocol, None), "{protocol}");
        let injected = Some(ConsensusFault::CountOtherBallots);
        assert!(counts_other_ballots(protocol, injected), "{protocol}");
    }
}

#[test]
fn a_campaign_ends_when_a_snapshot_replaces_the_log_that_it_began_with() {
    let goes_on = |injected| {
        let mut replica = with_five_entries(Protocol::Paxos, injected);
        let now = Instant(0).after(Duration::from_secs(2));
        replica.tick(now);
        let body = Body::CanvassReply { granted: true };
        let ballot = Ballot::new(2, StoreId(1));
        replica.step(now, StoreId(2), synod_consensus::Message { ballot, body });
        assert_eq!(replica.soft_state().role, Role::Candidate);
        assert!(replica.install_snapshot(now, other_state()));
        replica.take_effects(&mut Effects::default());
        replica.soft_state().role == Role::Candidate
    };
    assert!(!goes_on(None));
    assert!(goes_on(Some(ConsensusFault::CampaignThroughInstall)));
}

/// Whether a store asks others to support it before its own support is on its disk.
fn asks_early(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut replica = with_five_entries(protocol, injected);
    let now = Instant(0).after(Duration::from_secs(2));
    replica.tick(now);
    let ballot = Ballot::new(2, StoreId(1));
    let body = Body::CanvassReply { granted: true };
    replica.step(now, StoreId(2), synod_consensus::Message { ballot, body });
    let mut effects = Effects::default();
    replica.take_effects(&mut effects);
    let asks = |it: &Body| matches!(it, Body::Vote { .. } | Body::Prepare { .. });
    effects.messages.iter().any(|it| asks(&it.message.body))
}

#[test]
fn nobody_is_asked_for_support_before_the_own_is_durable() {
    for protocol in BOTH {
        assert!(!asks_early(protocol, None), "{protocol}");
        assert!(asks_early(protocol, Some(ConsensusFault::CampaignBeforeSync)), "{protocol}");
    }
}

/// Eighty entries that a candidate must learn from one store, one a message, and a message takes
/// twenty milliseconds: three election timeouts at the least. The random runs found that neither a
/// candidate nor those that had told all they had waited for so long.
#[test]
fn a_phase_one_that_takes_longer_than_an_election_timeout_comes_to_its_end() {
    let mut cluster = Cluster::new(Protocol::Paxos, 5, None);
    cluster.elect(1, &[2, 3]);
    (0..80).for_each(|_| cluster.propose(1, "x"));
    cluster.deliver(|from, to, _| [1, 2].contains(&from) && [1, 2].contains(&to));
    assert_eq!(cluster.replica(2).last_index(), LogIndex(81));
    // Without these two, nobody is elected but with the support of the store that has all of it.
    [1, 5].into_iter().for_each(|store| cluster.crash(store));
    let chunks = Cell::new(0_u32);
    for tenth in 0..2_000 {
        chunks.set(chunks.get().min(1) + tenth % 2);
        cluster.pass(millis(10), |_, to, message| {
            let is_chunk =
                matches!(&message.body, Body::Promise { accepted, .. } if !accepted.is_empty());
            // The store that has all of it leads only if nobody else comes to an end.
            let campaigns = to != 2 && matches!(message.body, Body::CanvassReply { .. });
            let passes = !is_chunk || chunks.get() > 0;
            if is_chunk && passes {
                chunks.set(chunks.get() - 1);
            }
            passes && (campaigns || !matches!(message.body, Body::CanvassReply { .. }))
        });
        if cluster.leader().is_some_and(|leader| leader != 2) {
            return;
        }
    }
    panic!("nobody leads after twenty seconds");
}
