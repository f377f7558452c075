//! The services for locks and elections where they are stricter than in etcd, and the limits on
//! waiting calls.

use crate::common::clients::Clients;
use crate::common::server::Server;
use crate::common::waiting::{
    campaign, count_below, delete_both, grant, lock, revoke, until_count,
};
use synod_etcd_server::proto::etcdserverpb::PutRequest;
use synod_etcd_server::proto::v3lockpb;
use synod_service::Limits;
use tonic::{Code, Status};

async fn start() -> (Server, Clients) {
    let server = Server::start().await;
    let clients = Clients::connect(&server.endpoint).await;
    (server, clients)
}

fn said(status: &Status) -> (Code, &str) {
    (status.code(), status.message())
}

const EXPIRED: (Code, &str) = (Code::Unknown, "mutex: session is expired");

#[tokio::test]
async fn who_waits_hears_at_once_that_its_session_has_ended() {
    let (_server, clients) = start().await;
    grant(&clients, 1).await;
    grant(&clients, 2).await;
    lock(&clients, "a", 1).await.unwrap().unwrap();
    let waits = lock(&clients, "a", 2);
    until_count(&clients, "a/", 2).await;
    revoke(&clients, 2).await;
    assert_eq!(said(&waits.await.unwrap().unwrap_err()), EXPIRED);
    assert_eq!(count_below(&clients, "a/").await, 1, "the holder has not gone");
}

#[tokio::test]
async fn who_is_woken_without_its_claim_is_granted_nothing() {
    let (_server, clients) = start().await;
    grant(&clients, 1).await;
    grant(&clients, 2).await;
    lock(&clients, "a", 1).await.unwrap().unwrap();
    let waits = lock(&clients, "a", 2);
    until_count(&clients, "a/", 2).await;
    delete_both(&clients, ["a/1", "a/2"]).await;
    assert_eq!(said(&waits.await.unwrap().unwrap_err()), EXPIRED);
}

#[tokio::test]
async fn who_is_woken_without_its_claim_does_not_lead() {
    let (_server, clients) = start().await;
    grant(&clients, 1).await;
    grant(&clients, 2).await;
    campaign(&clients, 1).await.unwrap().unwrap();
    let waits = campaign(&clients, 2);
    until_count(&clients, "e/", 2).await;
    delete_both(&clients, ["e/1", "e/2"]).await;
    let expected = (Code::Unknown, "election: session is expired");
    assert_eq!(said(&waits.await.unwrap().unwrap_err()), expected);
}

/// Found by the differential test: etcd resigns for a caller who cannot proclaim.
#[tokio::test]
async fn a_claim_that_nobody_could_resign_goes_with_the_campaign_that_meets_it() {
    let (_server, clients) = start().await;
    let put = PutRequest { key: "e/2".into(), value: "another".into(), ..Default::default() };
    clients.kv.clone().put(put).await.unwrap();
    let expected = (Code::Unknown, "etcdserver: requested lease not found");
    assert_eq!(said(&campaign(&clients, 2).await.unwrap().unwrap_err()), expected);
    assert_eq!(count_below(&clients, "e/").await, 0);
}

#[tokio::test]
async fn a_server_that_stops_sends_those_away_who_wait_and_takes_their_claims_back() {
    let (server, clients) = start().await;
    grant(&clients, 1).await;
    grant(&clients, 2).await;
    lock(&clients, "a", 1).await.unwrap().unwrap();
    let waits = lock(&clients, "a", 2);
    until_count(&clients, "a/", 2).await;
    let backend = server.backend.clone();
    server.stop().await;
    let status = waits.await.unwrap().unwrap_err();
    assert_eq!(said(&status), (Code::Unavailable, "etcdserver: server stopped"));
    let queue = {
        use synod_access::Backend;
        use synod_test_node::TestNode;
        backend.reader(&TestNode::CONTEXT).unwrap().queue(&synod_mvcc::LockName::new(b"a")).unwrap()
    };
    let keys: Vec<_> = queue.claims.iter().map(|claim| claim.key.clone()).collect();
    assert_eq!(keys, ["a/1"], "who holds keeps its claim, who waited does not");
}

#[tokio::test]
async fn no_more_wait_than_may() {
    let server = Server::start_with(Limits { lock_waiters_max: 2, ..Limits::default() }).await;
    let clients = Clients::connect(&server.endpoint).await;
    for lease in 1..=4 {
        grant(&clients, lease).await;
    }
    lock(&clients, "a", 1).await.unwrap().unwrap();
    let (mut second, mut third, mut fourth) =
        (lock(&clients, "a", 2), lock(&clients, "a", 3), lock(&clients, "a", 4));
    // Whoever comes last is refused, and leaves no claim; the others wait.
    let (refused, others) = tokio::select! {
        refused = &mut second => (refused, [third, fourth]),
        refused = &mut third => (refused, [second, fourth]),
        refused = &mut fourth => (refused, [second, third]),
    };
    let expected = (Code::ResourceExhausted, "etcdserver: too many requests");
    assert_eq!(said(&refused.unwrap().unwrap_err()), expected);
    until_count(&clients, "a/", 3).await;
    grant(&clients, 5).await;
    lock(&clients, "b", 5).await.unwrap().unwrap();
    for lease in 1..=4 {
        revoke(&clients, lease).await;
    }
    for other in others {
        // It was granted for a moment, or its session had ended before; it does not wait any more.
        _ = other.await.unwrap();
    }
}

/// So many wait at once; more than a look may note, and than any batch.
const CROWD: i64 = 600;

#[tokio::test]
async fn a_crowd_is_granted_in_its_order_each_when_the_one_before_it_goes() {
    let (_server, clients) = start().await;
    let mut calls = Vec::new();
    for lease in 1..=CROWD {
        grant(&clients, lease).await;
        calls.push(lock(&clients, "a", lease));
        until_count(&clients, "a/", lease).await;
    }
    for (index, call) in calls.iter_mut().enumerate() {
        let granted = call.await.unwrap().unwrap().into_inner();
        let key = format!("a/{:x}", index + 1);
        assert_eq!(granted.key, key);
        let mut client = clients.lock.clone();
        client.unlock(v3lockpb::UnlockRequest { key: key.into() }).await.unwrap();
    }
    assert_eq!(count_below(&clients, "a/").await, 0);
}
