//! Sessions, locks, elections and barriers against one real node.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common;
use crate::common::{TestCluster, client, within_timeout};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use synod_access::{Failure, Refused};
use synod_client::{
    Check, Client, Compare, End, Error, Hold, Keys, Loss, Mode, Options, Put, Session,
    SessionOptions, State, Txn, Watch,
};

/// Waits until a lock has so many claims.
async fn until_claims(client: &Client, name: &str, count: i64) {
    let look = async {
        let mut watcher = client.watch(Watch::prefix(format!("{name}/")).from(1)).await.unwrap();
        while client.get(Keys::prefix(format!("{name}/"))).await.unwrap().count != count {
            watcher.next().await.unwrap();
        }
    };
    within_timeout("for the claims", look).await;
}

/// A session that is over soon when nobody answers.
async fn short_session(cluster: &TestCluster) -> Session {
    let grace = Duration::from_millis(200);
    let options = SessionOptions { ttl_seconds: 4, grace, ..SessionOptions::default() };
    cluster.client.session(options).await.unwrap()
}

#[tokio::test]
async fn a_lock_is_held_by_one_and_handed_over_in_order() {
    let cluster = TestCluster::start().await;
    let sessions = [cluster.session().await, cluster.session().await, cluster.session().await];
    let first = sessions[0].lock("jobs").acquire().await.unwrap();
    assert_eq!(first.state(), Hold::Held);
    let (order, mut told) = tokio::sync::mpsc::unbounded_channel();
    for (number, session) in sessions.iter().enumerate().skip(1) {
        let (lock, order) = (session.lock("jobs"), order.clone());
        tokio::spawn(async move { order.send((number, lock.acquire().await)) });
        until_claims(&cluster.client, "jobs", 1 + number as i64).await;
    }
    assert!(sessions[0].lock("jobs").shared().try_acquire().await.unwrap().is_none());
    let mut generation = first.sequencer().generation();
    first.release().await.unwrap();
    for expected in 1..3 {
        let (number, guard) = within_timeout("for the lock", told.recv()).await.unwrap();
        let guard = guard.unwrap();
        assert_eq!(number, expected);
        assert!(guard.sequencer().generation() > generation);
        generation = guard.sequencer().generation();
        assert_eq!(cluster.client.check(guard.sequencer()).await.unwrap(), Check::Valid);
        guard.release().await.unwrap();
    }
    assert!(told.try_recv().is_err());
}

#[tokio::test]
async fn shared_claims_hold_together_and_permits_up_to_their_number() {
    let cluster = TestCluster::start().await;
    let sessions = [cluster.session().await, cluster.session().await, cluster.session().await];
    let shared = |number: usize| sessions[number].lock("s").shared();
    let first = shared(0).try_acquire().await.unwrap().unwrap();
    let second = shared(1).try_acquire().await.unwrap().unwrap();
    assert!(sessions[2].lock("s").try_acquire().await.unwrap().is_none());
    drop((first, second));
    within_timeout("for both to go", sessions[2].lock("s").acquire()).await.unwrap();

    let two = Mode::permits(2).unwrap();
    let permit = |number: usize| sessions[number].lock("p").mode(two);
    let first = permit(0).try_acquire().await.unwrap().unwrap();
    let _second = permit(1).try_acquire().await.unwrap().unwrap();
    assert!(permit(2).try_acquire().await.unwrap().is_none());
    let waiting = tokio::spawn(permit(2).acquire());
    until_claims(&cluster.client, "p", 3).await;
    first.release().await.unwrap();
    within_timeout("for the permit", waiting).await.unwrap().unwrap();
}

#[tokio::test]
async fn one_session_does_not_hold_a_lock_twice() {
    let cluster = TestCluster::start().await;
    let session = cluster.session().await;
    let guard = session.lock("l").acquire().await.unwrap();
    let twice = session.lock("l").acquire().await.unwrap_err();
    assert!(matches!(twice, Error::Invalid(_)), "{twice}");
    guard.release().await.unwrap();
    session.lock("l").acquire().await.unwrap().release().await.unwrap();
}

#[tokio::test]
async fn who_gives_up_waiting_leaves_nothing_behind() {
    let cluster = TestCluster::start().await;
    let (holder, other) = (cluster.session().await, cluster.session().await);
    let guard = holder.lock("l").acquire().await.unwrap();
    let time_limit = Duration::from_millis(50);
    assert!(other.lock("l").acquire_within(time_limit).await.unwrap().is_none());
    until_claims(&cluster.client, "l", 1).await;
    assert_eq!(guard.state(), Hold::Held);
}

#[tokio::test]
async fn a_guard_tells_that_somebody_deleted_its_claim() {
    let cluster = TestCluster::start().await;
    let session = cluster.session().await;
    let guard = session.lock("l").acquire().await.unwrap();
    cluster.client.delete(Keys::one(guard.sequencer().claim().clone())).await.unwrap();
    assert_eq!(within_timeout("for the loss", guard.lost()).await, Loss::ClaimDeleted);
    assert_eq!(guard.state(), Hold::Lost(Loss::ClaimDeleted));
    assert_eq!(guard.session().state(), State::Safe);
    assert_eq!(cluster.client.check(guard.sequencer()).await.unwrap(), Check::Ended);
}

#[tokio::test]
async fn a_guard_tells_that_the_cluster_ended_its_session() {
    let cluster = TestCluster::start().await;
    let session = short_session(&cluster).await;
    let guard = session.lock("l").acquire().await.unwrap();
    cluster.client.lease_revoke(session.lease()).await.unwrap();
    let loss = within_timeout("for the loss", guard.lost()).await;
    assert!(matches!(loss, Loss::ClaimDeleted | Loss::Session(End::Gone)), "{loss}");
    assert_eq!(within_timeout("for the end", session.expired()).await, End::Gone);
}

/// Without a leader nothing is renewed; the guard goes through jeopardy to loss, by its own clock.
#[tokio::test]
async fn a_guard_goes_through_jeopardy_to_loss_when_nobody_answers() {
    let cluster = TestCluster::start().await;
    let session = short_session(&cluster).await;
    let guard = session.lock("l").acquire().await.unwrap();
    cluster.backend.fail_with(Some(Failure::Refused(Refused::NoLeader)));
    assert_ne!(within_timeout("for a change", guard.changed(Hold::Held)).await, Hold::Held);
    let end = within_timeout("for the end", session.expired()).await;
    assert_eq!(end, End::GraceOver);
    assert_eq!(guard.state(), Hold::Lost(Loss::Session(End::GraceOver)));
}

/// The cluster goes on while the holder's renewals fail, and keeps its claim for the lock-delay.
#[tokio::test]
async fn a_lock_delay_keeps_a_lock_from_others_after_an_end_without_a_word() {
    let cluster = TestCluster::start().await;
    let grace = Duration::from_millis(200);
    let options = SessionOptions { ttl_seconds: 4, grace, lock_delay_seconds: 60 };
    let session = cluster.client.session(options).await.unwrap();
    let guard = session.lock("l").acquire().await.unwrap();
    cluster.backend.fail_with(Some(Failure::Refused(Refused::NoLeader)));
    within_timeout("for the end", session.expired()).await;
    cluster.backend.fail_with(None);
    let lingering = async {
        while cluster.client.check(guard.sequencer()).await.unwrap() != Check::Lingering {
            tokio::task::yield_now().await;
        }
    };
    within_timeout("for the lease to linger", lingering).await;
    let other = cluster.session().await;
    assert!(other.lock("l").try_acquire().await.unwrap().is_none());
}

/// Whoever paused past its lease is refused by what checks the sequencer, in each of the ways.
#[tokio::test]
async fn the_sequencer_of_a_lock_that_was_handed_over_guards_nothing_any_more() {
    let cluster = TestCluster::start().await;
    let (first, second) = (cluster.session().await, cluster.session().await);
    let late = first.lock("l").acquire().await.unwrap();
    let write = |guard: &synod_client::Guard, value: &'static str| {
        let guarded = Compare::sequencer(guard.sequencer());
        cluster.client.txn(Txn::new().when(guarded).then(Put::new("resource", value)))
    };
    assert!(write(&late, "in time").await.unwrap().succeeded);
    cluster.client.lease_revoke(first.lease()).await.unwrap();
    let now = second.lock("l").acquire().await.unwrap();
    assert!(write(&now, "new holder").await.unwrap().succeeded);
    assert!(!write(&late, "late").await.unwrap().succeeded);
    for (guard, check) in [(&late, Check::Superseded), (&now, Check::Valid)] {
        let sequencer = guard.sequencer();
        assert_eq!(cluster.client.check(sequencer).await.unwrap(), check);
        assert_eq!(cluster.client.check_by_reading(sequencer).await.unwrap(), check);
    }
    assert!(now.sequencer().generation() > late.sequencer().generation());
    let text = now.sequencer().to_string();
    assert_eq!(text.parse(), Ok(now.sequencer().clone()));
}

#[tokio::test]
async fn many_contenders_count_without_losing_any() {
    let cluster = Arc::new(TestCluster::start().await);
    let inside = Arc::new(AtomicUsize::new(0));
    let mut workers = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let (cluster, inside) = (cluster.clone(), inside.clone());
        workers.spawn(async move {
            let session =
                client(&[&cluster.server]).session(SessionOptions::default()).await.unwrap();
            for _ in 0..4 {
                let guard = session.lock("l").acquire().await.unwrap();
                assert_eq!(inside.fetch_add(1, Ordering::SeqCst), 0, "it is alone");
                let read = cluster.client.get("n").await.unwrap();
                let count = read.value().map_or(0, |value| value.len());
                cluster.client.put("n", vec![b'x'; count + 1]).await.unwrap();
                inside.fetch_sub(1, Ordering::SeqCst);
                guard.release().await.unwrap();
            }
        });
    }
    within_timeout("for all", workers.join_all()).await;
    assert_eq!(cluster.client.get("n").await.unwrap().value().unwrap().len(), 64);
}

#[tokio::test]
async fn an_election_has_one_leader_and_tells_who_follows() {
    let cluster = TestCluster::start().await;
    let (a, b) = (cluster.session().await, cluster.session().await);
    let mut observer = cluster.client.observe("e");
    assert_eq!(cluster.client.leader("e").await.unwrap(), None);
    let first = a.election("e").campaign("a").await.unwrap();
    assert_eq!(within_timeout("for a", observer.next()).await.unwrap().value, "a");
    let campaign = b.election("e");
    let waiting = tokio::spawn(async move { campaign.campaign("b").await });
    until_claims(&cluster.client, "e", 2).await;
    first.proclaim("a again").await.unwrap();
    assert_eq!(within_timeout("for a", observer.next()).await.unwrap().value, "a again");
    first.resign().await.unwrap();
    let second = within_timeout("for b to lead", waiting).await.unwrap().unwrap();
    assert_eq!(within_timeout("for b", observer.next()).await.unwrap().value, "b");
    assert_eq!(cluster.client.leader("e").await.unwrap().unwrap().value, "b");
    second.resign().await.unwrap();
    let third = a.election("e").campaign("c").await.unwrap();
    assert_eq!(within_timeout("for c", observer.next()).await.unwrap().value, "c");
    cluster.client.delete(Keys::one(third.sequencer().claim().clone())).await.unwrap();
    let late = third.proclaim("c again").await.unwrap_err();
    assert_eq!(late, Error::Lost(Loss::ClaimDeleted));
}

#[tokio::test]
async fn a_session_that_nobody_holds_any_more_ends_its_lease() {
    let cluster = TestCluster::start().await;
    let session = cluster.session().await;
    let lease = session.lease();
    let guard = session.lock("l").acquire().await.unwrap();
    drop(session);
    assert_eq!(guard.state(), Hold::Held, "a guard keeps it");
    drop(guard);
    let gone = async {
        while cluster.client.lease_time_to_live(lease).await.unwrap().is_some() {
            tokio::task::yield_now().await;
        }
    };
    within_timeout("for the lease to go", gone).await;
    let closed = cluster.session().await;
    closed.close().await.unwrap();
    assert_eq!(closed.state(), State::Expired(End::Closed));
    assert!(closed.lock("l").acquire().await.is_err());
}

#[tokio::test]
async fn barriers_let_go_together() {
    let cluster = TestCluster::start().await;
    let barrier = cluster.client.barrier("b");
    barrier.hold().await.unwrap();
    let waiting = barrier.clone();
    let waiting = tokio::spawn(async move { waiting.wait().await });
    tokio::task::yield_now().await;
    assert!(!waiting.is_finished());
    barrier.release().await.unwrap();
    within_timeout("for the barrier", waiting).await.unwrap().unwrap();

    let inside = Arc::new(AtomicUsize::new(0));
    let mut parties = tokio::task::JoinSet::new();
    for _ in 0..3 {
        let (session, inside) = (cluster.session().await, inside.clone());
        parties.spawn(async move {
            let barrier = session.double_barrier("d", 3);
            for round in 1..=2 {
                inside.fetch_add(1, Ordering::SeqCst);
                barrier.enter().await.unwrap();
                assert!(inside.load(Ordering::SeqCst) >= 3 * round);
                barrier.leave().await.unwrap();
            }
        });
    }
    within_timeout("for all three", parties.join_all()).await;
}

#[tokio::test]
async fn a_session_that_cannot_be_opened_says_why() {
    let options = Options { timeout: Duration::from_millis(100), ..Options::default() };
    let client = Client::connect([common::nobody().to_string()], options).unwrap();
    let error = client.session(SessionOptions::default()).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error}");
}
