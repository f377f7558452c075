//! etcd's Election service (`v3electionpb`), stricter than in etcd: a candidate learns that it
//! leads only after another check.

use super::lock_service::PendingClaim;
use super::observe::observe;
use super::withdraw::{compare_generation, deletion};
use super::{LockPort, LockService};
use crate::convert::key_value;
use crate::limits::{LOCK_LEASE_SECONDS, OBSERVATIONS_WAITING_MAX};
use crate::proto::etcdserverpb::ResponseHeader;
use crate::proto::v3electionpb as pb;
use crate::validate;
use bytes::Bytes;
use synod_mvcc::{
    Command, KeyRange, LeaseId, LockName, Mode, Put, Reply, Revision, Txn, TxnOperation,
};
use synod_service::errors::{
    as_etcd_lock_error, campaign_lost, no_leader_elected, no_leader_key, not_leading,
};
use synod_service::header;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

/// The service.
pub(crate) struct Election(pub(crate) LockPort);

#[tonic::async_trait]
impl pb::election_server::Election for Election {
    async fn campaign(
        &self,
        request: Request<pb::CampaignRequest>,
    ) -> Result<Response<pb::CampaignResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        validate::size(&request, &locks.base.limits())?;
        run_campaign(&locks, request).await.map(Response::new).map_err(as_etcd_lock_error)
    }

    async fn proclaim(
        &self,
        request: Request<pb::ProclaimRequest>,
    ) -> Result<Response<pb::ProclaimResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        validate::size(&request, &locks.base.limits())?;
        let leader = request.leader.ok_or_else(no_leader_key)?;
        let written =
            write_value(&locks, leader, request.value).await.map_err(as_etcd_lock_error)?;
        let header = Some(header(&locks, written.ok_or_else(not_leading)?));
        Ok(Response::new(pb::ProclaimResponse { header }))
    }

    async fn leader(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<pb::LeaderResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        let oldest = locks.oldest(&LockName::new(&request.name)).await;
        let (leader, revision) = oldest.map_err(as_etcd_lock_error)?;
        let kv = Some(key_value(leader.ok_or_else(no_leader_elected)?));
        Ok(Response::new(pb::LeaderResponse { header: Some(header(&locks, revision)), kv }))
    }

    type ObserveStream = ReceiverStream<Result<pb::LeaderResponse, Status>>;

    async fn observe(
        &self,
        request: Request<pb::LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let (locks, request) = self.0.admit_stream(request).await?;
        let (sender, receiver) = mpsc::channel(OBSERVATIONS_WAITING_MAX);
        tokio::spawn(observe(locks, LockName::new(&request.name), sender));
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn resign(
        &self,
        request: Request<pb::ResignRequest>,
    ) -> Result<Response<pb::ResignResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        let leader = request.leader.ok_or_else(no_leader_key)?;
        let command = deletion(leader.key, Revision(leader.rev));
        let done = locks.base.propose(command).await.map_err(as_etcd_lock_error)?;
        Ok(Response::new(pb::ResignResponse { header: Some(header(&locks, done.1)) }))
    }
}

fn header(locks: &LockService, revision: Revision) -> ResponseHeader {
    header::at(&locks.base, revision)
}

/// Campaigns. The header is that of the claim, as in etcd.
async fn run_campaign(
    locks: &LockService,
    request: pb::CampaignRequest,
) -> Result<pb::CampaignResponse, Status> {
    let lock = LockName::new(&request.name);
    let lease = locks.session(request.lease, LOCK_LEASE_SECONDS).await?;
    let value = request.value.clone();
    let claimed = locks.claim(&lock, lease, Mode::Exclusive, value).await?;
    let leader = pb::LeaderKey {
        name: request.name,
        key: claimed.key.clone(),
        rev: claimed.generation.0,
        lease: lease.0,
    };
    let header = header(locks, claimed.revision);
    if has_other_value(&claimed, &request.value) {
        match write_value(locks, leader.clone(), request.value).await {
            Ok(Some(_)) => {}
            Ok(None) => return Err(campaign_lost()),
            Err(status) => return Err(withdraw_without_session(claimed, status).await),
        }
    }
    locks.wait_until_granted(claimed).await?.ok_or_else(campaign_lost)?;
    Ok(pb::CampaignResponse { header: Some(header), leader: Some(leader) })
}

/// Proclaims a value and returns the revision; `None` if the claim is gone.
async fn write_value(
    locks: &LockService,
    leader: pb::LeaderKey,
    value: Bytes,
) -> Result<Option<Revision>, Status> {
    let generation = Revision(leader.rev);
    let lease = LeaseId(leader.lease);
    let put = Put { key: leader.key.clone(), value, lease, ..Put::default() };
    let command = Command::Txn(Txn {
        compares: vec![compare_generation(KeyRange::single(leader.key), generation)],
        success: vec![TxnOperation::Put(put)],
        failure: Vec::new(),
    });
    let (reply, revision) = locks.base.propose(command).await?;
    Ok(matches!(reply, Reply::Txn(reply) if reply.succeeded).then_some(revision))
}

/// Handles a campaign that could not proclaim its value. If the claim has no session, which means
/// that another client wrote the key, it is withdrawn as in etcd, because nobody would resign it.
async fn withdraw_without_session(claimed: PendingClaim, status: Status) -> Status {
    if status.code() == Code::NotFound {
        claimed.withdraw().await;
    }
    status
}

/// Whether the claim that was found proclaims another value.
fn has_other_value(claimed: &PendingClaim, value: &Bytes) -> bool {
    claimed.found.as_ref().is_some_and(|found| found.value != value)
}
