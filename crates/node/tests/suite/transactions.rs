//! Transactions over two groups of real nodes, with threads, sockets and disks.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::abandoned::{DiesBefore, abandon};
use crate::common::transactions::*;
use crate::common::{GROUP, until_done, with_timeout};
use bytes::Bytes;
use std::time::{Duration, Instant};
use synod_backend::{Backend, Context};
use synod_consensus::Protocol;
use synod_mvcc::{
    Command, KeyRange, LeaseId, Put, Range, ReadCheck, WatchLimits, WatchMessage, WatchPoll,
    WatchRequest, WatchStream,
};
use synod_node::limits::TRANSACTION_LEASE;
use synod_transaction::{Outcome, Reason};

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_over_two_groups_is_seen_in_both_from_every_node() {
    for protocol in PROTOCOLS {
        let (_env, nodes) = start(protocol).await;
        for (name, node) in &nodes {
            let through = format!("through {name}");
            let outcome =
                with_timeout(node.handle().transactions().commit(writes(&[name], &through)))
                    .await
                    .unwrap();
            let Outcome::Committed { timestamp: Some(_), revision } = outcome else {
                panic!("{outcome:?}")
            };
            for reader in nodes.values() {
                let handle = reader.handle();
                for group in BOTH {
                    assert_eq!(value(&handle, group, name).await, Some(through.clone()));
                }
                let found = read(&handle, GROUP, name).await.unwrap();
                assert_eq!(found.mod_revision, revision, "the decision's entry wrote it");
            }
        }
        until_nothing_is_left(&nodes).await;
        stop(nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_drawn_one_after_another_anywhere_ascend() {
    let (_env, nodes) = start(Protocol::Raft).await;
    let mut last = None;
    for _ in 0..50 {
        for node in nodes.values() {
            let handle = node.handle();
            let drawn = until_done(|| handle.transactions().draw_timestamp()).await;
            assert!(last < Some(drawn), "{drawn} is not above {last:?}");
            last = Some(drawn);
        }
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_is_aborted_when_what_it_read_has_changed() {
    let (_env, nodes) = start(Protocol::Raft).await;
    let handle = nodes["b"].handle();
    put(&handle, SECOND, "key", "old").await;
    let seen = read(&handle, SECOND, "key").await.unwrap().mod_revision;
    put(&nodes["c"].handle(), SECOND, "key", "new").await;
    let mut spec = writes(&["key"], "mine");
    let check = ReadCheck { key: Bytes::from_static(b"key"), mod_revision: seen };
    spec.parts.get_mut(&SECOND).unwrap().reads = vec![check];
    let outcome = with_timeout(handle.transactions().commit(spec)).await.unwrap();
    let expected = Outcome::Aborted(Reason::ReadChanged { group: SECOND });
    assert_eq!(outcome, expected);
    assert_eq!(value(&handle, SECOND, "key").await.as_deref(), Some("new"));
    assert_eq!(value(&handle, GROUP, "key").await, None);
    stop(nodes).await;
}

/// The coordinator dies with everything prepared: nobody knows, and nobody may end it before its
/// time. Everything that waits for its keys goes on right after.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_coordinators_locks_stand_for_its_lease_and_no_longer() {
    for protocol in PROTOCOLS {
        let (_env, nodes) = start(protocol).await;
        let begun = Instant::now();
        let coordinator = nodes["a"].handle();
        abandon(&coordinator, writes(&["1", "2"], "lost"), DiesBefore::Decide).await;
        let waiting: Vec<_> = [("b", GROUP, "1"), ("c", SECOND, "1"), ("a", GROUP, "2")]
            .map(|(name, group, key)| {
                let handle = nodes[name].handle();
                tokio::spawn(async move {
                    let met = put(&handle, group, key, "mine").await;
                    (met, begun.elapsed())
                })
            })
            .into();
        for task in waiting {
            let (met, waited) = with_timeout(task).await.unwrap();
            println!("{protocol}: a put met the lock {met} times and waited {waited:?}");
            assert!(met > 0, "the key was locked");
            assert!(waited >= TRANSACTION_LEASE - Duration::from_millis(50), "{waited:?}");
            assert!(waited < TRANSACTION_LEASE + SLACK, "{waited:?}");
        }
        let handle = nodes["b"].handle();
        assert_eq!(value(&handle, SECOND, "2").await, None, "it was aborted");
        until_nothing_is_left(&nodes).await;
        stop(nodes).await;
    }
}

/// The coordinator dies after the decision: whoever meets a lock finishes its work at once.
#[tokio::test(flavor = "multi_thread")]
async fn a_decided_transaction_is_finished_by_whoever_meets_it() {
    for protocol in PROTOCOLS {
        let (_env, nodes) = start(protocol).await;
        let spec = writes(&["1", "2"], "kept");
        abandon(&nodes["a"].handle(), spec, DiesBefore::Resolve).await;
        let begun = Instant::now();
        for node in nodes.values() {
            let handle = node.handle();
            for (group, key) in BOTH.into_iter().flat_map(|group| [(group, "1"), (group, "2")]) {
                assert_eq!(value(&handle, group, key).await.as_deref(), Some("kept"));
            }
        }
        assert!(begun.elapsed() < TRANSACTION_LEASE, "nobody waited for its time");
        until_nothing_is_left(&nodes).await;
        stop(nodes).await;
    }
}

/// A node dies with its coordinator's work half done, and with whatever it leads.
#[tokio::test(flavor = "multi_thread")]
async fn a_killed_nodes_transactions_are_ended_by_the_others() {
    let steps = [DiesBefore::Decide, DiesBefore::Resolve];
    for (protocol, dies_before) in PROTOCOLS.into_iter().flat_map(|it| steps.map(|step| (it, step)))
    {
        let (env, mut nodes) = start(protocol).await;
        let coordinator = nodes["a"].handle();
        abandon(&coordinator, writes(&["key"], "theirs"), dies_before).await;
        let begun = Instant::now();
        nodes.remove("a").unwrap().stop().await;
        let expected = (dies_before == DiesBefore::Resolve).then(|| "theirs".to_owned());
        for group in BOTH {
            let handle = nodes["b"].handle();
            assert_eq!(value(&handle, group, "key").await, expected, "{protocol} {dies_before:?}");
            put(&nodes["c"].handle(), group, "key", "mine").await;
        }
        println!("{protocol}, killed before {dies_before:?}: went on after {:?}", begun.elapsed());
        // It comes back, with whatever its disk says of the transaction.
        nodes.insert("a".to_owned(), env.start("a").await.unwrap());
        until_hosted(&nodes["a"], SECOND).await;
        for group in BOTH {
            assert_eq!(value(&nodes["a"].handle(), group, "key").await.as_deref(), Some("mine"));
        }
        until_nothing_is_left(&nodes).await;
        stop(nodes).await;
    }
}

/// Locks are on the disk: all nodes at once restart, and a prepared transaction still locks.
#[tokio::test(flavor = "multi_thread")]
async fn locks_outlive_a_restart_of_every_node() {
    let (env, nodes) = start(Protocol::Raft).await;
    let coordinator = nodes["a"].handle();
    abandon(&coordinator, writes(&["key"], "lost"), DiesBefore::Decide).await;
    stop(nodes).await;
    let nodes = env.start_all(|_| {}).await;
    until_hosted(&nodes["b"], SECOND).await;
    let handle = nodes["b"].handle();
    for group in BOTH {
        assert!(
            handle.reader(&Context::new(group)).unwrap().intents() > 0 || {
                until_done(|| handle.linearize(&Context::new(group))).await;
                handle.reader(&Context::new(group)).unwrap().intents() > 0
            }
        );
        put(&handle, group, "key", "mine").await;
        assert_eq!(value(&handle, group, "key").await.as_deref(), Some("mine"));
    }
    until_nothing_is_left(&nodes).await;
    stop(nodes).await;
}

/// Nobody asks for the key: the lessor alone meets the intent, and its node resolves it.
#[tokio::test(flavor = "multi_thread")]
async fn a_lease_ends_although_a_dead_transaction_holds_its_key() {
    let (_env, nodes) = start(Protocol::Raft).await;
    let (handle, lease) = (nodes["a"].handle(), LeaseId(7));
    let grant = Command::LeaseGrant { lease, ttl_seconds: 2, linger_seconds: 0 };
    until_done(|| handle.propose(&Context::new(GROUP), &grant)).await.result.unwrap();
    let attach = Put { key: Bytes::from_static(b"key"), lease, ..Put::default() };
    let attach = Command::Put(attach);
    until_done(|| handle.propose(&Context::new(GROUP), &attach)).await.result.unwrap();
    abandon(&handle, writes(&["key"], "lost"), DiesBefore::Decide).await;
    let mut changed = handle.revision_changed(&Context::new(GROUP)).unwrap();
    let range = Range::of(KeyRange::single(Bytes::from_static(b"key")));
    with_timeout(async {
        while handle.reader(&Context::new(GROUP)).unwrap().range_stale(&range).unwrap().count > 0 {
            changed.changed().await.unwrap();
        }
    })
    .await;
    assert!(handle.reader(&Context::new(GROUP)).unwrap().leases().unwrap().is_empty());
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_one_batch_of_events_to_a_watch() {
    let (_env, nodes) = start(Protocol::Raft).await;
    let handle = nodes["c"].handle();
    let mut changed = handle.revision_changed(&Context::new(GROUP)).unwrap();
    let mut stream = WatchStream::new(WatchLimits::default());
    stream
        .create(WatchRequest::new(KeyRange::all()), &handle.reader(&Context::new(GROUP)).unwrap());
    let spec = writes(&["k1", "k2", "k3"], "together");
    let outcome = with_timeout(nodes["a"].handle().transactions().commit(spec)).await.unwrap();
    let Outcome::Committed { revision, .. } = outcome else { panic!("{outcome:?}") };
    let events = with_timeout(async {
        loop {
            match stream.poll(&handle.reader(&Context::new(GROUP)).unwrap()).unwrap() {
                WatchPoll::Message(WatchMessage::Events { events, .. }) => return events,
                WatchPoll::Message(_) | WatchPoll::Busy => {}
                WatchPoll::Idle => changed.changed().await.unwrap(),
            }
        }
    })
    .await;
    assert_eq!(events.len(), 3, "all of the commit, at once");
    assert!(events.iter().all(|event| event.0.revision() == revision));
    stop(nodes).await;
}
