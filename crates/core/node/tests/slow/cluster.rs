//! Clusters of whole nodes: writes through one are read through another, across restarts and with
//! both protocols.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common;
use crate::common::{GROUP, TestEnv, get, get_stale, put, until_done, with_timeout};
use bytes::Bytes;
use synod_access::{Backend, Context, Failure};
use synod_consensus::{GroupId, Protocol, StoreId};
use synod_mvcc::{Command, LeaseId, Put};
use synod_node::StopReason;

const PROTOCOLS: [Protocol; 2] = [Protocol::Raft, Protocol::Paxos];

#[tokio::test(flavor = "multi_thread")]
async fn one_node_alone_serves_and_keeps_what_it_acknowledged() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["only"], protocol);
        let node = env.start("only").await.unwrap();
        put(&node, "key", "value").await;
        assert_eq!(get(&node, "key").await.as_deref(), Some("value"));
        let cluster = node.handle().cluster();
        node.stop().await;
        let node = env.start("only").await.unwrap();
        assert_eq!(get(&node, "key").await.as_deref(), Some("value"));
        assert_eq!(node.handle().cluster(), cluster, "a cluster is bootstrapped once");
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_one_node_acknowledged_is_read_through_every_other() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let nodes = env.start_all(|_| {}).await;
        for (name, node) in &nodes {
            put(node, name, &format!("through {name}")).await;
            for reader in nodes.values() {
                let expected = format!("through {name}");
                assert_eq!(get(reader, name).await, Some(expected), "{protocol}");
            }
        }
        let clusters: Vec<_> = nodes.values().map(|node| node.handle().cluster()).collect();
        assert!(clusters.iter().all(|cluster| *cluster == clusters[0]));
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_goes_where_it_is_sent_and_only_from_who_has_it() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let nodes = env.start_all(|_| {}).await;
        put(&nodes["a"], "key", "before").await;
        for to in nodes.values() {
            let to = to.handle();
            // Whoever leads now; another may come to lead for reasons of its own.
            with_timeout(async {
                loop {
                    let leader = to.leadership(&Context::new(GROUP)).leader.map(StoreId);
                    if leader == Some(to.store()) {
                        break;
                    }
                    let leads = |node: &&synod_node::Node| Some(node.handle().store()) == leader;
                    if let Some(from) = nodes.values().find(leads) {
                        let _again = from.handle().host().transfer(GROUP, to.store()).await;
                    }
                    tokio::task::yield_now().await;
                }
            })
            .await;
            put(&nodes["a"], "key", "after").await;
            let nobody = StoreId(u64::MAX);
            let refused = to.host().transfer(GROUP, nobody).await.unwrap_err();
            assert!(matches!(refused, Failure::Refused(_)), "{refused}");
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_serves_and_the_third_catches_up() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let mut nodes = env.start_all(|_| {}).await;
        put(&nodes["a"], "first", "1").await;
        for name in ["a", "b", "c"] {
            nodes.remove(name).unwrap().stop().await;
            let other = nodes.values().next().unwrap();
            put(other, name, "while one was away").await;
            let node = env.start(name).await.unwrap();
            assert_eq!(get(&node, name).await.as_deref(), Some("while one was away"));
            assert_eq!(get(&node, "first").await.as_deref(), Some("1"));
            nodes.insert(name.to_owned(), node);
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_nodes_at_once_restart_with_everything() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let nodes = env.start_all(|_| {}).await;
        for number in 0..50 {
            put(&nodes["b"], &format!("key-{number}"), "kept").await;
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
        let nodes = env.start_all(|_| {}).await;
        for number in 0..50 {
            assert_eq!(get(&nodes["c"], &format!("key-{number}")).await.as_deref(), Some("kept"));
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_missed_what_left_memory_gets_it_from_disk() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let forgetful = |config: &mut synod_node::NodeConfig| config.log_memory_bytes = 0;
        let mut nodes = env.start_all(forgetful).await;
        nodes.remove("c").unwrap().stop().await;
        for number in 0..50 {
            put(&nodes["a"], &format!("key-{number}"), "while one was away").await;
        }
        let back = env.start("c").await.unwrap();
        for number in 0..50 {
            let value = get(&back, &format!("key-{number}")).await;
            assert_eq!(value.as_deref(), Some("while one was away"));
        }
        back.stop().await;
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_missed_what_the_log_forgot_gets_a_snapshot() {
    for protocol in PROTOCOLS {
        let env = TestEnv::new(&["a", "b", "c"], protocol);
        let forgetful = |config: &mut synod_node::NodeConfig| {
            config.trailing_bytes = 4096;
            config.segment_bytes = 64 << 10;
            config.flush_interval = std::time::Duration::from_millis(1);
        };
        let mut nodes = env.start_all(forgetful).await;
        put(&nodes["c"], "before", "1").await;
        nodes.remove("c").unwrap().stop().await;
        let value = "x".repeat(4096);
        for number in 0..200 {
            put(&nodes["a"], &format!("key-{number}"), &value).await;
        }
        // The others forget once their engines are flushed, which their flush threads do.
        let forgotten = || {
            let first = |name: &str| nodes[name].handle().host().log_start(GROUP);
            first("a").0 > 100 && first("b").0 > 100
        };
        with_timeout(async {
            while !forgotten() {
                put(&nodes["a"], "more", &value).await;
            }
        })
        .await;
        let mut config = env.config("c");
        forgetful(&mut config);
        let c = env.start_with(config.clone()).await.unwrap();
        assert_eq!(get(&c, "key-199").await, Some(value.clone()));
        assert_eq!(get(&c, "before").await.as_deref(), Some("1"));
        put(&c, "after", "2").await;
        c.stop().await;
        let c = env.start_with(config).await.unwrap();
        assert_eq!(get_stale(&c, "key-100"), Some(value), "the new generation survives a restart");
        assert_eq!(get(&c, "after").await.as_deref(), Some("2"));
        c.stop().await;
        for node in nodes.into_values() {
            node.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_renewed_through_any_node_and_its_keys_go_with_it() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    let lease = LeaseId(77);
    let grant = Command::LeaseGrant { lease, ttl_seconds: 2, linger_seconds: 0 };
    let handle = nodes["a"].handle();
    until_done(|| handle.propose(&Context::new(GROUP), &grant)).await;
    let key = Bytes::from_static(b"leased");
    let attach = Command::Put(Put { key, lease, ..Put::default() });
    let attached = until_done(|| handle.propose(&Context::new(GROUP), &attach)).await;
    for node in nodes.values() {
        let handle = node.handle();
        let time =
            until_done(|| handle.renew(&Context::new(GROUP), lease)).await.expect("it is alive");
        assert_eq!(time.granted_seconds, 2);
        assert_eq!(until_done(|| handle.renew(&Context::new(GROUP), LeaseId(1))).await, None);
    }
    // Nobody renews it any more: the lessor ends it, and every node sees its key go.
    let mut changed = nodes["b"].handle().revision_changed(&Context::new(GROUP)).unwrap();
    with_timeout(async {
        let handle = nodes["b"].handle();
        let lags = || handle.reader(&Context::new(GROUP)).unwrap().revision() < attached.revision;
        while lags() || get_stale(&nodes["b"], "leased").is_some() {
            changed.changed().await.unwrap();
        }
    })
    .await;
    let handle = nodes["c"].handle();
    assert_eq!(until_done(|| handle.time_to_live(&Context::new(GROUP), lease)).await, None);
    for node in nodes.into_values() {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_learns_every_nodes_addresses() {
    let env = TestEnv::new(&["a", "b", "c"], Protocol::Raft);
    let nodes = env.start_all(|_| {}).await;
    for node in nodes.values() {
        let handle = node.handle();
        let mut changed = handle.revision_changed(&Context::new(GroupId::META)).unwrap();
        with_timeout(async {
            while handle
                .members(&Context::new(GroupId::META))
                .iter()
                .any(|member| member.client_urls.is_empty())
            {
                changed.changed().await.unwrap();
            }
        })
        .await;
        let members = handle.members(&Context::new(GroupId::META));
        let names: Vec<_> = members.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["a", "b", "c"]);
        assert_eq!(members[1].client_urls, ["http://client-of-b:1"]);
    }
    for node in nodes.into_values() {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_node_refuses_reads_and_never_claims_a_write() {
    let env = TestEnv::new(&["only"], Protocol::Raft);
    let node = env.start("only").await.unwrap();
    put(&node, "key", "value").await;
    let handle = node.handle();
    node.stop().await;
    assert_eq!(handle.stop_reason(), Some(StopReason::Requested));
    assert!(handle.linearize(&Context::new(GROUP)).await.is_err());
    assert!(
        handle.propose(&Context::new(GROUP), &common::put_command("key", "other")).await.is_err()
    );
}

/// Property: what a real node recorded replays bit for bit, in a process that has neither its disk
/// nor its clock.
#[tokio::test(flavor = "multi_thread")]
async fn recordings_of_real_nodes_replay_exactly() {
    for protocol in [Protocol::Raft, Protocol::Paxos] {
        let env = TestEnv::new(&["n1", "n2", "n3"], protocol);
        let journal = env.directory.path().join("journal");
        let nodes = env.start_all(|config| config.journal = Some(journal.join(&config.name))).await;
        for number in 0..50 {
            let key = Bytes::from(format!("key{number}"));
            let put = Put { key, value: Bytes::from_static(b"value"), ..Put::default() };
            let handle = nodes.values().nth(number % 3).unwrap().handle();
            with_timeout(handle.propose(&Context::new(GROUP), &Command::Put(put))).await.unwrap();
        }
        for node in nodes.into_values() {
            node.stop().await;
        }
        for name in ["n1", "n2", "n3"] {
            let recording = std::fs::read(journal.join(name).join("group-1-1.journal")).unwrap();
            let replayed = synod_group::recording::replay(recording.into()).unwrap();
            assert!(replayed.group.status().committed.0 >= 50, "{name} of {protocol}");
        }
    }
}
