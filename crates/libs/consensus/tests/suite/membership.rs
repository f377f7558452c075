//! Property: the members of a group can change while it works, in both protocols. Any two quorums
//! that may decide intersect, whoever leads, and a removed store disturbs nobody.

use crate::common::Cluster;
use bytes::Bytes;
use std::time::Duration;
use synod_consensus::{
    Body, Change, ConsensusFault, EntryKind, LogIndex, Membership, Message, NotTaken, Origin,
    Protocol, QuorumSizes, Role, StoreId,
};

const BOTH: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

/// Stores 1 to `stores`, of which the first three found the group; store 1 leads.
fn led_by_one(protocol: Protocol, stores: u64, injected: Option<ConsensusFault>) -> Cluster {
    let initial_membership = Membership::of_voters((1..=3).map(StoreId));
    let mut cluster = Cluster::with(protocol, stores, initial_membership, injected, |_| {});
    cluster.elect(1, &[2, 3]);
    cluster.deliver(|_, _, _| true);
    cluster
}

fn change(cluster: &mut Cluster, store: u64, change: Change) -> Result<LogIndex, NotTaken> {
    let mut result = Ok(LogIndex::ZERO);
    cluster.act(store, |replica, now| {
        result = replica.propose_membership(now, Origin::default(), change);
    });
    result
}

fn takes(cluster: &mut Cluster, store: u64, wanted: Change) {
    change(cluster, store, wanted).expect("the leader takes the change");
}

fn voters(cluster: &Cluster, store: u64) -> Vec<u64> {
    cluster.replica(store).membership().voters.iter().map(|it| it.0).collect()
}

fn both_of(stores: &[u64]) -> impl Fn(u64, u64, &Message) -> bool + '_ {
    |from, to, _| stores.contains(&from) && stores.contains(&to)
}

/// Tries to make `store` leader, exchanging messages among `stores` only.
fn campaigns(cluster: &mut Cluster, store: u64, stores: &[u64]) -> bool {
    cluster.pool.clear();
    for _ in 0..200 {
        cluster.pass(Duration::from_millis(10), |from, to, message| {
            // Nobody else campaigns.
            let campaign = matches!(
                message.body,
                Body::Canvass { .. } | Body::Vote { .. } | Body::Prepare { .. }
            );
            both_of(stores)(from, to, message) && (!campaign || from == store)
        });
        if cluster.replica(store).soft_state().role == Role::Leader {
            return true;
        }
    }
    false
}

/// What two stores take for committed must agree as far as both know.
fn agree(cluster: &Cluster, one: u64, other: u64) -> bool {
    let (one, other) = (cluster.replica(one), cluster.replica(other));
    let upto = one.committed().min(other.committed());
    (1..=upto.0).all(|index| {
        let payload = |it: &synod_consensus::Entry| (it.kind, it.payload.clone());
        let index = LogIndex(index);
        one.entry(index).map(payload) == other.entry(index).map(payload)
    })
}

#[test]
fn a_voter_that_is_added_first_learns_and_then_counts() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 4, None);
        cluster.propose(1, "early");
        takes(&mut cluster, 1, Change::AddVoter(StoreId(4)));
        assert!(cluster.replica(1).membership().learners.contains(&StoreId(4)));
        assert_eq!(voters(&cluster, 1), [1, 2, 3], "it has nothing yet");
        cluster.pass(Duration::from_millis(500), |_, _, _| true);
        for store in 1..=4 {
            assert_eq!(voters(&cluster, store), [1, 2, 3, 4], "{protocol} {store}");
            assert!(!cluster.replica(store).membership().is_joint());
            assert!(cluster.replica(store).membership().promoting.is_empty());
        }
        assert_eq!(cluster.committed_payloads(4), ["early"]);
        // Three of four are a quorum, two are not.
        cluster.propose(1, "later");
        cluster.deliver(both_of(&[1, 2]));
        assert_eq!(cluster.committed_payloads(1), ["early"], "{protocol}");
        cluster.deliver(both_of(&[1, 4]));
        assert_eq!(cluster.committed_payloads(1), ["early", "later"], "{protocol}");
    }
}

#[test]
fn a_learner_receives_everything_and_counts_for_nothing() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 5, None);
        takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        takes(&mut cluster, 1, Change::AddLearner(StoreId(5)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        cluster.propose(1, "x");
        cluster.deliver(both_of(&[1, 4, 5]));
        assert_eq!(cluster.replica(4).last_index(), cluster.replica(1).last_index());
        assert_eq!(cluster.committed_payloads(1), Vec::<Bytes>::new(), "{protocol}");
        cluster.pass(Duration::from_secs(3), both_of(&[4, 5]));
        assert_eq!(cluster.replica(4).soft_state().role, Role::Follower, "it never campaigns");
    }
}

/// Whether store 1 commits with the learners 4 and 5 alone.
fn learners_decide(protocol: Protocol, injected: Option<ConsensusFault>) -> bool {
    let mut cluster = led_by_one(protocol, 5, injected);
    for learner in [4, 5] {
        takes(&mut cluster, 1, Change::AddLearner(StoreId(learner)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
    }
    cluster.propose(1, "x");
    cluster.deliver(both_of(&[1, 4, 5]));
    !cluster.committed_payloads(1).is_empty()
}

#[test]
fn counting_learners_commits_what_no_quorum_has() {
    for protocol in BOTH {
        assert!(!learners_decide(protocol, None), "{protocol}");
        assert!(learners_decide(protocol, Some(ConsensusFault::CountLearners)), "{protocol}");
    }
}

#[test]
fn a_learner_that_is_asked_votes() {
    // It was made a voter by a leader that it has not heard of since; without its vote nobody may
    // ever be elected.
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 4, None);
        takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        takes(&mut cluster, 1, Change::Promote(StoreId(4)));
        cluster.deliver(both_of(&[1, 2, 3]));
        assert_eq!(voters(&cluster, 4), [1, 2, 3]);
        assert!(campaigns(&mut cluster, 1, &[1, 2, 4]), "{protocol}");
        assert_eq!(voters(&cluster, 4), [1, 2, 3, 4], "{protocol}");
    }
}

#[test]
fn a_change_waits_for_the_leaders_own_first_entry_and_for_the_change_before_it() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 5, None);
        cluster.elect(2, &[1, 3]);
        cluster.pool.clear();
        let pending = Err(NotTaken::ChangePending);
        assert_eq!(change(&mut cluster, 2, Change::AddLearner(StoreId(4))), pending);
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        takes(&mut cluster, 2, Change::AddLearner(StoreId(4)));
        assert_eq!(change(&mut cluster, 2, Change::AddLearner(StoreId(5))), pending);
        let far = Err(NotTaken::NotCaughtUp);
        cluster.deliver(both_of(&[1, 2, 3]));
        assert_eq!(change(&mut cluster, 2, Change::Promote(StoreId(4))), far, "{protocol}");
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        takes(&mut cluster, 2, Change::Promote(StoreId(4)));
        assert!(cluster.replica(2).membership().is_joint());
        assert_eq!(change(&mut cluster, 2, Change::AddLearner(StoreId(5))), pending);
        let elsewhere = Err(NotTaken::NotLeader);
        assert_eq!(change(&mut cluster, 1, Change::AddLearner(StoreId(5))), elsewhere);
    }
}

/// Learner 4 is to replace store 3. Store 1 hears of nobody but store 4 from then on, and goes on
/// committing if it can; 2 and 3 elect store 2, which commits something else.
fn replace_while_cut_off(protocol: Protocol, injected: ConsensusFault, active: bool) -> bool {
    let injected = active.then_some(injected);
    let mut cluster = led_by_one(protocol, 4, injected);
    takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    takes(&mut cluster, 1, Change::Replace { voter: StoreId(3), learner: StoreId(4) });
    cluster.deliver(both_of(&[1, 4]));
    cluster.propose(1, "one");
    cluster.deliver(both_of(&[1, 4]));
    assert!(campaigns(&mut cluster, 2, &[2, 3]), "the old quorum knows of nothing else");
    cluster.propose(2, "two");
    cluster.pass(Duration::from_millis(300), both_of(&[2, 3]));
    agree(&cluster, 1, 2)
}

#[test]
fn a_joint_membership_decides_with_its_old_half_too() {
    for protocol in BOTH {
        let bug = ConsensusFault::IgnoreOutgoing;
        assert!(replace_while_cut_off(protocol, bug, false), "{protocol}");
        assert!(!replace_while_cut_off(protocol, bug, true), "{protocol}: the bug must show");
    }
}

#[test]
fn a_joint_membership_is_left_only_when_it_is_committed() {
    for protocol in BOTH {
        let bug = ConsensusFault::LeaveUncommittedJoint;
        assert!(replace_while_cut_off(protocol, bug, false), "{protocol}");
        assert!(!replace_while_cut_off(protocol, bug, true), "{protocol}: the bug must show");
    }
}

#[test]
fn a_membership_that_is_cut_or_overwritten_is_no_longer_in_force() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 4, None);
        takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
        assert!(cluster.replica(1).membership().learners.contains(&StoreId(4)));
        assert!(campaigns(&mut cluster, 2, &[2, 3]));
        cluster.propose(2, "instead");
        cluster.pass(Duration::from_millis(600), both_of(&[1, 2, 3]));
        assert_eq!(*cluster.replica(1).membership(), *cluster.replica(2).membership());
        assert!(cluster.replica(1).membership().learners.is_empty(), "{protocol}");
    }
}

#[test]
fn whoever_leads_leaves_a_joint_membership() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 4, None);
        takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        takes(&mut cluster, 1, Change::Promote(StoreId(4)));
        // The joint membership reaches everybody; the answers, and store 1, are lost.
        cluster.deliver(|from, _, _| from == 1);
        cluster.crash(1);
        assert!(cluster.replica(2).membership().is_joint());
        assert!(campaigns(&mut cluster, 2, &[2, 3, 4]), "{protocol}");
        cluster.pass(Duration::from_millis(300), both_of(&[2, 3, 4]));
        assert!(!cluster.replica(2).membership().is_joint(), "{protocol}");
        assert_eq!(voters(&cluster, 3), [1, 2, 3, 4], "{protocol}");
    }
}

#[test]
fn a_leader_that_is_removed_commits_that_without_itself_and_hands_over() {
    for protocol in BOTH {
        for demoted in [false, true] {
            let mut cluster = led_by_one(protocol, 3, None);
            let store = StoreId(1);
            let how = if demoted { Change::Demote(store) } else { Change::Remove(store) };
            takes(&mut cluster, 1, how);
            cluster.deliver(|_, _, _| true);
            let leader = cluster.leader().expect("somebody leads without any time passing");
            assert_ne!(leader, 1, "{protocol}");
            assert_eq!(voters(&cluster, leader), [2, 3]);
            // The next answer to a heartbeat of its tells it so.
            cluster.pass(Duration::from_millis(110), |_, _, _| true);
            assert_eq!(cluster.replica(1).soft_state().role, Role::Follower);
            // It knows, and is quiet.
            assert_eq!(voters(&cluster, 1), [2, 3], "{protocol}");
            cluster.pass(Duration::from_secs(5), |_, _, _| true);
            assert_eq!(cluster.replica(1).soft_state().role, Role::Follower);
            assert_eq!(cluster.leader(), Some(leader), "{protocol}");
        }
    }
}

#[test]
fn the_commit_that_removes_the_leader_does_not_count_it() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 3, None);
        takes(&mut cluster, 1, Change::Remove(StoreId(1)));
        // The joint membership is committed by 1 and 2, who are not a quorum of 2 and 3.
        cluster.deliver(both_of(&[1, 2]));
        assert!(cluster.replica(1).membership().is_joint(), "{protocol}");
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        assert!(!cluster.replica(2).membership().is_joint(), "{protocol}");
    }
}

#[test]
fn of_two_stores_the_leader_can_be_removed_and_the_other_goes_on_alone() {
    for protocol in BOTH {
        let initial_membership = Membership::of_voters([1, 2].map(StoreId));
        let mut cluster = Cluster::with(protocol, 2, initial_membership, None, |_| {});
        cluster.elect(1, &[2]);
        cluster.deliver(|_, _, _| true);
        takes(&mut cluster, 1, Change::Remove(StoreId(1)));
        // Whatever tells store 2 that it is chosen, or to campaign, is lost.
        cluster.deliver(|_, _, message| {
            !matches!(message.body, Body::Campaign { .. } | Body::Commit { .. })
        });
        cluster.crash(1);
        cluster.pass(Duration::from_secs(3), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(2), "{protocol}");
        cluster.propose(2, "alone");
        assert_eq!(cluster.committed_payloads(2), ["alone"], "{protocol}");
    }
}

#[test]
fn of_two_stores_the_one_that_leaves_leads_once_more_if_only_it_knows_that_it_left() {
    for protocol in BOTH {
        let initial_membership = Membership::of_voters([1, 2].map(StoreId));
        let mut cluster = Cluster::with(protocol, 2, initial_membership, None, |_| {});
        cluster.elect(1, &[2]);
        cluster.deliver(|_, _, _| true);
        let joint = change(&mut cluster, 1, Change::Remove(StoreId(1))).expect("it leads");
        cluster.deliver(|_, _, message| {
            // The entry that leaves the joint membership does not get to store 2.
            !matches!(&message.body, Body::Append { entries, .. }
                if entries.iter().any(|entry| entry.index > joint))
        });
        assert!(cluster.replica(2).membership().is_joint());
        assert_eq!(voters(&cluster, 1), [2]);
        assert!(!cluster.replica(1).membership().is_joint());
        cluster.crash(1);
        cluster.start(1);
        cluster.pass(Duration::from_secs(8), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(2), "{protocol}");
        assert!(!cluster.replica(2).membership().is_joint(), "{protocol}");
        cluster.propose(2, "alone");
        assert_eq!(cluster.committed_payloads(2), ["alone"], "{protocol}");
    }
}

#[test]
fn a_store_that_was_removed_and_does_not_know_disturbs_nobody() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 3, None);
        takes(&mut cluster, 1, Change::Remove(StoreId(3)));
        cluster.pass(Duration::from_millis(1000), both_of(&[1, 2]));
        assert_eq!(voters(&cluster, 2), [1, 2], "{protocol}");
        assert_eq!(voters(&cluster, 3), [1, 2, 3]);
        let ballot = cluster.replica(1).soft_state().ballot;
        cluster.pool.clear();
        cluster.pass(Duration::from_secs(5), |_, _, _| true);
        assert_eq!(cluster.leader(), Some(1), "{protocol}");
        assert_eq!(cluster.replica(1).soft_state().ballot, ballot, "{protocol}");
    }
}

#[test]
fn a_removed_store_is_told_while_it_answers() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 3, None);
        takes(&mut cluster, 1, Change::Remove(StoreId(3)));
        cluster.pass(Duration::from_millis(300), |_, _, _| true);
        assert_eq!(voters(&cluster, 3), [1, 2], "{protocol}");
        assert_eq!(cluster.replica(3).committed(), cluster.replica(1).committed(), "{protocol}");
    }
}

/// Store 3 was replaced by store 4 and does not know; store 2 knows of the joint membership only.
/// Stores 1 and 4 have chosen an entry behind it. Store 3 prepares with store 2.
fn prepared_by_a_store_that_was_replaced(injected: Option<ConsensusFault>) -> (Cluster, bool) {
    let mut cluster = led_by_one(Protocol::Paxos, 4, injected);
    takes(&mut cluster, 1, Change::AddLearner(StoreId(4)));
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    let joint = change(&mut cluster, 1, Change::Replace { voter: StoreId(3), learner: StoreId(4) });
    let joint = joint.expect("store 4 has caught up");
    while cluster.replica(2).last_index() < joint {
        assert!(cluster.deliver_one(|from, to, _| (from, to) == (1, 2)));
    }
    cluster.deliver(|from, to, _| (from, to) == (2, 1));
    cluster.deliver(both_of(&[1, 4]));
    cluster.propose(1, "chosen");
    cluster.deliver(both_of(&[1, 4]));
    assert_eq!(cluster.committed_payloads(1), ["chosen"]);
    assert_eq!(cluster.replica(2).last_index(), joint);
    assert_eq!(voters(&cluster, 3), [1, 2, 3]);
    let elected = campaigns(&mut cluster, 3, &[2, 3]);
    (cluster, elected)
}

#[test]
fn phase_one_goes_on_until_a_quorum_of_the_membership_that_came_to_light_has_answered() {
    let (mut cluster, elected) = prepared_by_a_store_that_was_replaced(None);
    assert!(!elected, "two of the old membership are not enough");
    assert!(campaigns(&mut cluster, 3, &[2, 3, 4]), "but two of each half are");
    cluster.pass(Duration::from_millis(500), both_of(&[2, 3, 4]));
    let leader = cluster.leader().expect("somebody leads");
    assert_eq!(cluster.committed_payloads(leader), ["chosen"]);
}

#[test]
fn ending_phase_one_with_the_old_membership_loses_a_chosen_entry() {
    let injected = Some(ConsensusFault::PrepareInOwnMembership);
    let (mut cluster, elected) = prepared_by_a_store_that_was_replaced(injected);
    assert!(elected, "the injected fault takes the old quorum's word");
    cluster.propose(3, "other");
    cluster.pass(Duration::from_millis(100), both_of(&[2, 3, 4]));
    assert!(!agree(&cluster, 1, 3), "another entry is chosen in its place");
}

/// Store 1 fell with a change that only it has, behind entries that only it has. Meanwhile another
/// change was decided at the position of one of those: store 5 took store 2's place, and chose more
/// with store 3. Store 2 knows of the decided joint membership and no more. Store 1 comes back.
fn comes_back_with_a_change_of_its_own(injected: Option<ConsensusFault>) -> Cluster {
    let mut initial_membership = Membership::of_voters((1..=3).map(StoreId));
    initial_membership.learners.extend([4, 5].map(StoreId));
    let mut cluster = Cluster::with(Protocol::Paxos, 5, initial_membership, injected, |_| {});
    cluster.elect(1, &[2, 3]);
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    ["a", "b"].into_iter().for_each(|payload| cluster.propose(1, payload));
    takes(&mut cluster, 1, Change::Replace { voter: StoreId(3), learner: StoreId(4) });
    cluster.crash(1);
    cluster.elect(3, &[2]);
    cluster.pass(Duration::from_millis(300), both_of(&[2, 3, 5]));
    let replace = Change::Replace { voter: StoreId(2), learner: StoreId(5) };
    let joint = change(&mut cluster, 3, replace).expect("store 5 has caught up");
    while cluster.replica(2).last_index() < joint {
        assert!(cluster.deliver_one(|from, to, _| (from, to) == (3, 2)));
    }
    cluster.deliver(|from, to, _| (from, to) == (2, 3));
    cluster.deliver(both_of(&[3, 5]));
    cluster.propose(3, "chosen");
    cluster.deliver(both_of(&[3, 5]));
    assert_eq!(cluster.committed_payloads(3), ["chosen"]);
    assert!(cluster.replica(2).membership().is_joint());
    cluster.start(1);
    cluster
}

#[test]
fn a_change_that_was_overtaken_is_not_taken_up_again() {
    let mut cluster = comes_back_with_a_change_of_its_own(None);
    assert!(!campaigns(&mut cluster, 1, &[1, 2, 4]), "neither 3 nor 5 has answered");
    assert!(campaigns(&mut cluster, 1, &[1, 2, 5]));
    cluster.pass(Duration::from_millis(500), both_of(&[1, 2, 5]));
    assert!(agree(&cluster, 1, 3));
    assert_eq!(cluster.committed_payloads(1), ["chosen"]);
    assert_eq!(voters(&cluster, 1), [1, 3, 5]);
}

#[test]
fn keeping_what_follows_a_replaced_entry_takes_an_overtaken_change_up_again() {
    let mut cluster = comes_back_with_a_change_of_its_own(Some(ConsensusFault::KeepStrayTail));
    assert!(campaigns(&mut cluster, 1, &[1, 2, 4]), "by the membership that it brought along");
    cluster.pass(Duration::from_millis(500), both_of(&[1, 2, 4]));
    assert!(!agree(&cluster, 1, 3), "something else is chosen where the new membership stands");
}

#[test]
fn a_new_membership_survives_a_restart() {
    for protocol in BOTH {
        let mut cluster = led_by_one(protocol, 4, None);
        takes(&mut cluster, 1, Change::AddVoter(StoreId(4)));
        cluster.pass(Duration::from_millis(500), |_, _, _| true);
        for store in 1..=4 {
            cluster.crash(store);
            cluster.start(store);
            assert_eq!(voters(&cluster, store), [1, 2, 3, 4], "{protocol}");
        }
        assert!(!campaigns(&mut cluster, 2, &[2, 3]), "{protocol}: two of four");
        assert!(campaigns(&mut cluster, 2, &[2, 3, 4]), "{protocol}: three of four");
        assert!(
            cluster.committed(2).iter().filter(|it| it.kind == EntryKind::Membership).count() >= 3
        );
    }
}

#[test]
fn raft_refuses_sizes_of_quorums_and_says_why() {
    let mut cluster = led_by_one(Protocol::Raft, 3, None);
    let sizes = Change::Quorums(Some(QuorumSizes { elect: 3, commit: 1 }));
    let refused = change(&mut cluster, 1, sizes);
    let Err(NotTaken::Invalid(why)) = refused else { panic!("{refused:?}") };
    assert!(why.to_string().contains("Multi-Paxos"), "{why}");
}

#[test]
fn with_a_commit_quorum_of_one_only_all_three_elect_and_nothing_is_lost() {
    let mut cluster = led_by_one(Protocol::Paxos, 3, None);
    takes(&mut cluster, 1, Change::Quorums(Some(QuorumSizes { elect: 3, commit: 1 })));
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    assert!(!cluster.replica(1).membership().is_joint());
    cluster.propose(1, "by one");
    assert_eq!(cluster.committed_payloads(1), ["by one"], "its own disk is a quorum");
    cluster.crash(1);
    assert!(!campaigns(&mut cluster, 2, &[2, 3]), "two may lack what one has committed");
    cluster.start(1);
    assert!(campaigns(&mut cluster, 2, &[1, 2, 3]));
    cluster.pass(Duration::from_millis(300), |_, _, _| true);
    assert_eq!(cluster.committed_payloads(2), ["by one"]);
}
