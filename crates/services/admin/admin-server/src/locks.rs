//! Synod's own Locks service (`synod.lock.v1`): sessions with a lock-delay, three modes,
//! sequencers. Its claims are keys as in etcd's recipe, so that locks of both kinds exclude each
//! other.

mod mode;

use crate::errors::{bad_lock_delay, bad_sequencer, claim_lost, no_lease};
use bytes::Bytes;
use pb::check_sequencer_response::Standing;
use synod_api::etcdserverpb::ResponseHeader;
use synod_api::synod::lock::v1 as pb;
use synod_etcd_server::{
    Grant, LockPort, LockService, Outcome, PendingClaim, check_size, deletion,
};
use synod_mvcc::{
    ClaimQueue, LEASE_TTL_SECONDS_MAX, LeaseId, LockName, Mode, Reply, Revision, Sequencer,
    SequencerStanding,
};
use synod_service::errors::Error;
use synod_service::{grant, header};
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Locks(pub(crate) LockPort);

#[tonic::async_trait]
impl pb::locks_server::Locks for Locks {
    async fn open_session(
        &self,
        request: Request<pb::OpenSessionRequest>,
    ) -> Result<Response<pb::OpenSessionResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        if request.ttl > LEASE_TTL_SECONDS_MAX {
            return Err(Error::LeaseTtlTooLarge.into());
        }
        let linger_seconds = u32::try_from(request.lock_delay).map_err(|_| bad_lock_delay())?;
        let granted = grant(&locks.base, LeaseId::NONE, request.ttl, linger_seconds).await?;
        Ok(Response::new(pb::OpenSessionResponse {
            header: Some(header(&locks, granted.revision)),
            lease: granted.lease.0,
            ttl: granted.ttl_seconds,
        }))
    }

    async fn acquire(
        &self,
        request: Request<pb::AcquireRequest>,
    ) -> Result<Response<pb::AcquireResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        check_size(&request, &locks.base.limits())?;
        if request.lease == LeaseId::NONE.0 {
            return Err(no_lease());
        }
        let lock = LockName::new(&request.name);
        let mode = mode::of_message(request.mode)?;
        let grant = match request.r#try {
            true => try_once(&locks, &lock, LeaseId(request.lease), mode).await?,
            false => wait(&locks, &lock, LeaseId(request.lease), mode).await?,
        };
        Ok(Response::new(answer(&locks, grant).await?))
    }

    async fn release(
        &self,
        request: Request<pb::ReleaseRequest>,
    ) -> Result<Response<pb::ReleaseResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        let sequencer = parse(&request.sequencer)?;
        let command = deletion(sequencer.claim().clone(), sequencer.generation());
        let (reply, revision) = locks.base.propose(command).await?;
        let released = matches!(reply, Reply::Txn(reply) if reply.succeeded);
        let header = Some(header(&locks, revision));
        Ok(Response::new(pb::ReleaseResponse { header, released }))
    }

    async fn check_sequencer(
        &self,
        request: Request<pb::CheckSequencerRequest>,
    ) -> Result<Response<pb::CheckSequencerResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        let sequencer = parse(&request.sequencer)?;
        let check = locks.base.read_newest(false, sequencer.clone(), |reader, sequencer| {
            reader.check_sequencer(sequencer)
        });
        let (standing, revision) = check.await?;
        Ok(Response::new(pb::CheckSequencerResponse {
            header: Some(header(&locks, revision)),
            standing: standing_of(standing).into(),
            name: Bytes::copy_from_slice(sequencer.lock().name()),
            mode: Some(mode::message(sequencer.mode())),
            generation: sequencer.generation().0,
        }))
    }

    async fn queue(
        &self,
        request: Request<pb::QueueRequest>,
    ) -> Result<Response<pb::QueueResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        let (queue, revision) = locks.queue(LockName::new(&request.name)).await?;
        let count = queue.claims.len() as u64;
        let claims = claims(&queue, request.limit);
        let header = Some(header(&locks, revision));
        Ok(Response::new(pb::QueueResponse { header, claims, count }))
    }
}

fn header(locks: &LockService, revision: Revision) -> ResponseHeader {
    header::at(&locks.base, revision)
}

async fn wait(
    locks: &LockService,
    lock: &LockName,
    lease: LeaseId,
    mode: Mode,
) -> Result<Option<Grant>, Status> {
    let claimed = locks.claim(lock, lease, mode, Bytes::new()).await?;
    locks.wait_until_granted(claimed).await?.ok_or_else(claim_lost).map(Some)
}

/// Acquires the lock at once or not at all. It reads the queue before it makes a claim: a claim
/// that is withdrawn at once would delay and wake those behind it for nothing.
async fn try_once(
    locks: &LockService,
    lock: &LockName,
    lease: LeaseId,
    mode: Mode,
) -> Result<Option<Grant>, Status> {
    let (queue, _) = locks.queue(lock.clone()).await?;
    if !queue.admits(&lock.claim_key(lease, mode), mode) {
        return Ok(None);
    }
    let claimed: PendingClaim = locks.claim(lock, lease, mode, Bytes::new()).await?;
    match locks.check_once(claimed).await? {
        Outcome::Granted(grant) => Ok(Some(grant)),
        Outcome::Lost => Err(claim_lost()),
        Outcome::Waits(claimed) => {
            claimed.withdraw_if_made().await;
            Ok(None)
        }
    }
}

async fn answer(locks: &LockService, grant: Option<Grant>) -> Result<pb::AcquireResponse, Status> {
    let Some(Grant { sequencer, revision }) = grant else {
        let header = Some(header::now(&locks.base)?);
        return Ok(pb::AcquireResponse { header, ..Default::default() });
    };
    Ok(pb::AcquireResponse {
        header: Some(header(locks, revision)),
        granted: true,
        sequencer: sequencer.to_string(),
        key: sequencer.claim().clone(),
        generation: sequencer.generation().0,
    })
}

fn parse(text: &str) -> Result<Sequencer, Status> {
    text.parse().map_err(|error| bad_sequencer(&error))
}

fn standing_of(standing: SequencerStanding) -> Standing {
    match standing {
        SequencerStanding::Valid => Standing::Valid,
        SequencerStanding::Waiting => Standing::Waiting,
        SequencerStanding::Lingering => Standing::Lingering,
        SequencerStanding::Superseded => Standing::Superseded,
        SequencerStanding::Ended => Standing::Ended,
    }
}

fn claims(queue: &ClaimQueue, limit: u32) -> Vec<pb::Claim> {
    let limit = if limit == 0 { usize::MAX } else { limit as usize };
    let holders = queue.holders().count();
    let claims = queue.claims.iter().enumerate().take(limit);
    claims
        .map(|(index, claim)| pb::Claim {
            key: claim.key.clone(),
            mode: Some(mode::message(claim.mode)),
            generation: claim.generation.0,
            lease: claim.lease.0,
            holds: index < holders,
        })
        .collect()
}
