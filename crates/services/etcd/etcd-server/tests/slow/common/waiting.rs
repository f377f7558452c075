//! Starts calls that wait for locks, and waits until they do.

use super::clients::Clients;
use synod_etcd_server::proto::{etcdserverpb as pb, v3electionpb, v3lockpb};
use tokio::task::JoinHandle;
use tonic::{Response, Status};

pub async fn grant(clients: &Clients, id: i64) {
    let request = pb::LeaseGrantRequest { ttl: 600, id };
    clients.lease.clone().lease_grant(request).await.unwrap();
}

pub async fn revoke(clients: &Clients, id: i64) {
    clients.lease.clone().lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
}

/// A call of etcd's Lock, on a task of its own.
pub fn lock(
    clients: &Clients,
    name: &str,
    lease: i64,
) -> JoinHandle<Result<Response<v3lockpb::LockResponse>, Status>> {
    let mut client = clients.lock.clone();
    let name = name.to_owned().into();
    tokio::spawn(async move { client.lock(v3lockpb::LockRequest { name, lease }).await })
}

/// A campaign in the election `e`, on a task of its own.
pub fn campaign(
    clients: &Clients,
    lease: i64,
) -> JoinHandle<Result<Response<v3electionpb::CampaignResponse>, Status>> {
    let mut client = clients.election.clone();
    let (name, value) = ("e".into(), "x".into());
    let request = v3electionpb::CampaignRequest { name, lease, value };
    tokio::spawn(async move { client.campaign(request).await })
}

/// Deletes two claims as one revision: who is woken by the other's end has ended, too.
pub async fn delete_both(clients: &Clients, keys: [&str; 2]) {
    let delete = |key: &str| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: key.to_owned().into(),
            ..Default::default()
        })),
    };
    let success = keys.map(delete).into();
    clients.kv.clone().txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
}

/// How many keys are below a prefix.
pub async fn count_below(clients: &Clients, prefix: &str) -> i64 {
    let request = pb::RangeRequest {
        key: prefix.to_owned().into(),
        range_end: format!("{prefix}\u{7f}").into(),
        count_only: true,
        ..Default::default()
    };
    clients.kv.clone().range(request).await.unwrap().into_inner().count
}

/// Waits until so many are.
pub async fn until_count(clients: &Clients, prefix: &str, count: i64) {
    while count_below(clients, prefix).await != count {
        tokio::task::yield_now().await;
    }
}
