//! Requests that are blocked by an intent of a cross-group transaction. They wait for the end of
//! the transaction, and are then done in order. Reads of the past do not wait.

use crate::common::clients::Clients;
use crate::common::server::Server;
use pb::compare;
use pb::request_op::Request;
use std::future::Future;
use std::time::Duration;
use synod_access::Backend;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_mvcc::{
    Attempt, Command, Fate, IntentWrite, LeaseId, Part, Refusal, Reply, TransactionCommand,
    TransactionId,
};
use synod_service::Limits;
use synod_service::errors::{OUTCOME_KEY, OUTCOME_REFUSED};
use synod_test_node::{HostFault, TestNode};
use tonic::{Code, Status};

const TRANSACTION: TransactionId = TransactionId([7; 16]);

async fn start() -> (Server, Clients) {
    let limits = Limits { intent_timeout: Duration::from_mins(1), ..Limits::default() };
    let server = Server::start_with(limits).await;
    let clients = Clients::connect(&server.endpoint).await;
    (server, clients)
}

async fn propose(backend: &TestNode, command: Command) -> Result<Reply, Refusal> {
    backend.propose(&TestNode::CONTEXT, &command).await.unwrap().result
}

/// Prepares writes of these keys, as a participant does.
async fn prepare(backend: &TestNode, keys: &[&'static str]) {
    backend.host().inject(Some(HostFault::KeepIntents));
    let writes = keys.iter().map(|key| ((*key).into(), IntentWrite::put("theirs"))).collect();
    let attempt = Attempt { transaction: TRANSACTION, ..Attempt::default() };
    let prepare = TransactionCommand::Prepare(attempt, Part { writes, ..Part::default() });
    propose(backend, prepare.into()).await.unwrap();
}

async fn resolve(backend: &TestNode, fate: Fate) {
    propose(backend, TransactionCommand::Resolve(TRANSACTION, fate).into()).await.unwrap();
}

fn put(key: &str, lease: i64) -> pb::PutRequest {
    let (key, value) = (key.to_owned().into(), "mine".into());
    pb::PutRequest { key, value, lease, ..Default::default() }
}

fn range(key: &str) -> pb::RangeRequest {
    pb::RangeRequest { key: key.to_owned().into(), ..Default::default() }
}

fn delete(key: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: key.to_owned().into(), ..Default::default() }
}

fn txn_of(operations: Vec<Request>, serializable: bool) -> pb::TxnRequest {
    let operation = |mut request: Request| {
        if let Request::RequestRange(range) = &mut request {
            range.serializable = serializable;
        }
        pb::RequestOp { request: Some(request) }
    };
    let success = operations.into_iter().map(operation).collect();
    pb::TxnRequest { success, ..Default::default() }
}

/// A call in a task of its own, which waits.
async fn waits<T: Send + 'static>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>> + Send + 'static,
) -> tokio::task::JoinHandle<Result<T, Status>> {
    let task = tokio::spawn(async move { call.await.map(tonic::Response::into_inner) });
    tokio::time::sleep(Duration::from_millis(50)).await;
    assert!(!task.is_finished(), "it should have met a lock");
    task
}

#[tokio::test]
async fn every_write_and_newest_read_waits_for_the_end_and_sees_it() {
    let (server, clients) = start().await;
    let backend = &server.backend;
    propose(
        backend,
        Command::LeaseGrant { lease: LeaseId(5), ttl_seconds: 1000, linger_seconds: 0 },
    )
    .await
    .unwrap();
    let mut kv = clients.kv.clone();
    kv.put(put("leased", 5)).await.unwrap();
    kv.put(put("gone", 0)).await.unwrap();
    prepare(backend, &["put", "read", "gone", "leased", "swapped", "looked at"]).await;
    let mut calls = std::iter::repeat_with(|| clients.kv.clone());
    let mut next = || calls.next().unwrap();
    let (mut a, mut b, mut c, mut d, mut e) = (next(), next(), next(), next(), next());
    let mut lease = clients.lease.clone();
    let put = waits(async move { a.put(put("put", 0)).await }).await;
    let read = waits(async move { b.range(range("read")).await }).await;
    let delete = waits(async move { c.delete_range(delete("gone")).await }).await;
    let swap = {
        let mut swap = txn_of(vec![Request::RequestPut(self::put("swapped", 0))], false);
        swap.compare = vec![pb::Compare {
            key: "swapped".into(),
            result: compare::CompareResult::Equal.into(),
            target: compare::CompareTarget::Value.into(),
            target_union: Some(compare::TargetUnion::Value("theirs".into())),
            ..Default::default()
        }];
        waits(async move { d.txn(swap).await }).await
    };
    let look = txn_of(vec![Request::RequestRange(range("looked at"))], false);
    let look = waits(async move { e.txn(look).await }).await;
    let revoke = pb::LeaseRevokeRequest { id: 5 };
    let revoke = waits(async move { lease.lease_revoke(revoke).await }).await;
    resolve(backend, Fate::Committed).await;
    let committed = read.await.unwrap().unwrap();
    assert_eq!(committed.kvs[0].value, "theirs");
    let revision = committed.kvs[0].mod_revision;
    assert!(put.await.unwrap().unwrap().header.unwrap().revision > revision, "it comes after");
    assert_eq!(delete.await.unwrap().unwrap().deleted, 1);
    assert!(swap.await.unwrap().unwrap().succeeded, "the compare saw the commit");
    assert!(look.await.unwrap().unwrap().succeeded);
    revoke.await.unwrap().unwrap();
    assert_eq!(kv.range(range("put")).await.unwrap().into_inner().kvs[0].value, "mine");
}

#[tokio::test]
async fn an_abort_leaves_nothing_to_those_who_waited() {
    let (server, clients) = start().await;
    prepare(&server.backend, &["a"]).await;
    let mut kv = clients.kv.clone();
    let read = waits(async move { kv.range(range("a")).await }).await;
    resolve(&server.backend, Fate::Aborted).await;
    assert_eq!(read.await.unwrap().unwrap().count, 0);
}

#[tokio::test]
async fn other_keys_and_the_past_do_not_wait() {
    let (server, clients) = start().await;
    let mut kv = clients.kv.clone();
    let old = kv.put(put("a", 0)).await.unwrap().into_inner().header.unwrap().revision;
    prepare(&server.backend, &["a"]).await;
    kv.put(put("b", 0)).await.unwrap();
    assert_eq!(kv.range(range("b")).await.unwrap().into_inner().count, 1);
    let serializable = pb::RangeRequest { serializable: true, ..range("a") };
    assert_eq!(kv.range(serializable).await.unwrap().into_inner().kvs[0].value, "mine");
    let historical = pb::RangeRequest { revision: old, ..range("a") };
    assert_eq!(kv.range(historical).await.unwrap().into_inner().kvs[0].value, "mine");
    let look = txn_of(vec![Request::RequestRange(range("a"))], true);
    assert!(kv.txn(look).await.unwrap().into_inner().succeeded);
}

/// The keys of a list in chunks.
async fn listed(mut clients: Clients, serializable: bool) -> usize {
    let request = pb::RangeRequest { range_end: "c".into(), serializable, ..range("a") };
    let mut stream = clients.kv.range_stream(request).await.unwrap().into_inner();
    let mut keys = 0;
    while let Some(chunk) = stream.message().await.unwrap() {
        keys += chunk.range_response.unwrap().kvs.len();
    }
    keys
}

#[tokio::test]
async fn a_list_in_chunks_waits_unless_it_is_serializable() {
    let (server, clients) = start().await;
    prepare(&server.backend, &["b"]).await;
    assert_eq!(listed(clients.clone(), true).await, 0);
    let call = async move { Ok(tonic::Response::new(listed(clients, false).await)) };
    let list = waits(call).await;
    resolve(&server.backend, Fate::Committed).await;
    assert_eq!(list.await.unwrap().unwrap(), 1);
}

/// A lock that never ends: the client is told, in time, that nothing was done.
#[tokio::test]
async fn waiting_has_an_end_and_the_refusal_is_certain() {
    let limits = Limits { intent_timeout: Duration::from_millis(200), ..Limits::default() };
    let server = Server::start_with(limits).await;
    let mut kv = Clients::connect(&server.endpoint).await.kv;
    prepare(&server.backend, &["a"]).await;
    let refused = [kv.put(put("a", 0)).await.unwrap_err(), kv.range(range("a")).await.unwrap_err()];
    for status in refused {
        assert_eq!(status.code(), Code::Unavailable);
        assert_eq!(status.message(), "etcdserver: request timed out");
        assert_eq!(status.metadata().get(OUTCOME_KEY).unwrap(), OUTCOME_REFUSED);
    }
    resolve(&server.backend, Fate::Aborted).await;
    assert_eq!(kv.range(range("a")).await.unwrap().into_inner().count, 0, "nothing was done");
}
