//! Requests over real sockets: typed responses, several members, and retries.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use crate::common;
use crate::common::{Server, TestCluster, client, client_with, within_timeout};
use std::time::Duration;
use synod_access::{Failure, Refused, Unknown};
use synod_client::{
    Answer, Client, Compare, Delete, Error, EventType, Get, Keys, Options, Put, Txn, Watch,
};
use synod_test_node::TestNode;

#[tokio::test]
async fn keys_are_written_read_and_deleted() {
    let cluster = TestCluster::start().await;
    let client = &cluster.client;
    assert_eq!(client.put("a/1", "x").await.unwrap().revision, 2);
    client.put("a/2", "y").await.unwrap();
    let read = client.get("a/1").await.unwrap();
    assert_eq!((read.value().unwrap().as_ref(), read.revision), (&b"x"[..], 3));
    let both = client.get(Get::prefix("a/").limit(1)).await.unwrap();
    assert_eq!((both.kvs.len(), both.count), (1, 2));
    assert_eq!(client.get(Get::new("a/1").at(1)).await.unwrap().kvs, []);
    let put = client.put_with(Put::new("a/1", "z").previous()).await.unwrap();
    assert_eq!(put.previous.unwrap().value, "x");
    let gone = client.delete(Delete::new(Keys::prefix("a/")).previous()).await.unwrap();
    assert_eq!((gone.deleted, gone.previous.len()), (2, 2));
}

#[tokio::test]
async fn a_transaction_tells_which_way_it_went() {
    let cluster = TestCluster::start().await;
    let client = &cluster.client;
    let once = || {
        Txn::new().when(Compare::missing("k")).then(Put::new("k", "first")).otherwise(Get::new("k"))
    };
    assert!(client.txn(once()).await.unwrap().succeeded);
    let second = client.txn(once()).await.unwrap();
    assert!(!second.succeeded);
    let Answer::Get(get) = &second.answers[0] else { panic!("it was a get") };
    assert_eq!(get.value().unwrap(), "first");
}

#[tokio::test]
async fn a_refusal_is_told_as_one() {
    let cluster = TestCluster::start().await;
    let error = cluster.client.put("", "x").await.unwrap_err();
    let Error::Refused(refusal) = &error else { panic!("{error}") };
    assert_eq!(refusal.message, "etcdserver: key is not provided");
    assert!(error.is_certain());
    assert!(Client::connect(["ftp://x"], Options::default()).is_err());
    assert!(Client::connect(Vec::<String>::new(), Options::default()).is_err());
}

/// Nobody listens there; the write goes to the other one, and nobody is told anything.
#[tokio::test]
async fn who_cannot_be_reached_is_passed_over() {
    let backend = TestNode::start();
    let server = Server::start(&backend).await;
    let addresses = [common::nobody().to_string(), server.address.to_string()];
    let client = Client::connect(addresses, Options::default()).unwrap();
    for number in 0..4 {
        let put = client.put("k", number.to_string()).await.unwrap();
        assert_eq!(put.revision, number + 2, "each is written once");
    }
}

#[tokio::test]
async fn what_was_certainly_refused_for_now_is_sent_again_until_it_is_done() {
    let cluster = TestCluster::start().await;
    cluster.client.put("k", "before").await.unwrap();
    cluster.backend.fail_with(Some(Failure::Refused(Refused::LeaderChanged)));
    let (client, backend) = (cluster.client.clone(), cluster.backend.clone());
    let writing = tokio::spawn(async move { client.put("k", "x").await });
    tokio::task::yield_now().await;
    backend.fail_with(None);
    within_timeout("for the write", writing).await.unwrap().unwrap();
    assert_eq!(cluster.client.get("k").await.unwrap().kvs[0].version, 2);
}

#[tokio::test]
async fn a_write_of_which_nothing_is_known_is_not_sent_again_and_a_read_is() {
    let cluster = TestCluster::start().await;
    cluster.client.put("k", "before").await.unwrap();
    cluster.backend.fail_with(Some(Failure::Unknown(Unknown::Timeout)));
    let error = cluster.client.put("k", "x").await.unwrap_err();
    assert!(matches!(error, Error::Unknown(_)), "{error}");
    let (client, backend) = (cluster.client.clone(), cluster.backend.clone());
    let reading = tokio::spawn(async move { client.get("k").await });
    tokio::task::yield_now().await;
    backend.fail_with(None);
    let read = within_timeout("for the read", reading).await.unwrap().unwrap();
    assert_eq!(read.kvs[0].version, 1);
}

#[tokio::test]
async fn without_anybody_a_write_is_certainly_not_done() {
    let cluster = TestCluster::start().await;
    let options = Options { timeout: Duration::from_millis(300), ..Options::default() };
    let client = client_with(&[&cluster.server], options);
    client.put("k", "x").await.unwrap();
    cluster.server.stop().await;
    for _ in 0..3 {
        let error = client.put("k", "y").await.unwrap_err();
        // The first may meet the connection as it ends.
        assert!(matches!(error, Error::Unavailable(_) | Error::Unknown(_)), "{error}");
    }
    let error = client.put("k", "y").await.unwrap_err();
    assert!(matches!(error, Error::Unavailable(_)), "{error}");
}

#[tokio::test]
async fn a_watch_goes_on_over_lost_members_and_tells_each_event_once() {
    let backend = TestNode::start();
    let mut servers = [Server::start(&backend).await, Server::start(&backend).await];
    let watching = client(&[&servers[0], &servers[1]]);
    let mut watcher = watching.watch(Watch::prefix("k/")).await.unwrap();
    let mut written = Vec::new();
    let mut told = Vec::new();
    for round in 0..6 {
        let crashed = round % 2;
        let other = client(&[&servers[1 - crashed]]);
        written.push(other.put(format!("k/{round}"), "before").await.unwrap().revision);
        let address = servers[crashed].address;
        let fresh = Server::start(&backend).await;
        std::mem::replace(&mut servers[crashed], fresh).crash().await;
        written.push(other.put(format!("k/{round}"), "while").await.unwrap().revision);
        // Back at its address, where the watcher looks for it.
        let back = Server::start_at(&backend, address).await;
        std::mem::replace(&mut servers[crashed], back).crash().await;
        let reading = async {
            while told.len() < written.len() {
                let changes = watcher.next().await.unwrap();
                told.extend(changes.events.iter().map(|event| {
                    assert_eq!(event.r#type(), EventType::Put);
                    event.kv.as_ref().unwrap().mod_revision
                }));
            }
        };
        within_timeout("for the events", reading).await;
    }
    assert_eq!(told, written);
}

#[tokio::test]
async fn a_watch_of_history_that_is_gone_says_so() {
    let cluster = TestCluster::start().await;
    for _ in 0..4 {
        cluster.client.put("k", "x").await.unwrap();
    }
    cluster.client.compact(4).await.unwrap();
    let mut gone = cluster.client.watch(Watch::new("k").from(2)).await.unwrap();
    let error = gone.next().await.unwrap_err();
    let Error::Refused(refusal) = &error else { panic!("{error}") };
    assert_eq!(refusal.compacted_at, Some(4));
    let mut watcher = cluster.client.watch(Watch::new("k").from(4)).await.unwrap();
    assert_eq!(watcher.next().await.unwrap().events.len(), 2);
    let again = cluster.client.compact(4).await.unwrap_err();
    assert!(matches!(again, Error::Refused(_)), "{again}");
}

#[tokio::test]
async fn leases_are_granted_renewed_and_revoked() {
    let cluster = TestCluster::start().await;
    let client = &cluster.client;
    let granted = client.lease_grant(100).await.unwrap();
    client.put_with(Put::new("k", "x").lease(granted.lease)).await.unwrap();
    assert_eq!(client.lease_keep_alive(granted.lease).await.unwrap(), Some(100));
    let left = client.lease_time_to_live(granted.lease).await.unwrap().unwrap();
    assert_eq!((left.granted_seconds, left.keys), (100, vec!["k".into()]));
    client.lease_revoke(granted.lease).await.unwrap();
    assert_eq!(client.lease_keep_alive(granted.lease).await.unwrap(), None);
    assert_eq!(client.lease_time_to_live(granted.lease).await.unwrap(), None);
    assert!(client.get("k").await.unwrap().kvs.is_empty());
}
