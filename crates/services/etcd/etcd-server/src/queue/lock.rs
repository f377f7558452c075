//! etcd's Lock service (`v3lockpb`), stricter than in etcd: a grant is reported only after another
//! check, and a waiter learns at once that its session has ended.

use super::{LockPort, LockService};
use crate::limits::LOCK_LEASE_SECONDS;
use crate::proto::v3lockpb as pb;
use crate::validate;
use bytes::Bytes;
use synod_mvcc::{Command, Delete, KeyRange, LockName, Mode};
use synod_service::errors::{as_etcd_lock_error, lock_lost, refusal_of_empty_key};
use synod_service::header;
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Lock(pub(crate) LockPort);

#[tonic::async_trait]
impl pb::lock_server::Lock for Lock {
    async fn lock(
        &self,
        request: Request<pb::LockRequest>,
    ) -> Result<Response<pb::LockResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        validate::size(&request, &locks.base.limits())?;
        acquire(&locks, request).await.map(Response::new).map_err(as_etcd_lock_error)
    }

    async fn unlock(
        &self,
        request: Request<pb::UnlockRequest>,
    ) -> Result<Response<pb::UnlockResponse>, Status> {
        let (locks, request) = self.0.admit(request)?;
        if request.key.is_empty() {
            return Err(refusal_of_empty_key());
        }
        let range = KeyRange::single(request.key);
        let delete = Command::Delete(Delete { range, want_previous: false });
        let (_, revision) = locks.base.propose(delete).await.map_err(as_etcd_lock_error)?;
        let header = Some(header::at(&locks.base, revision));
        Ok(Response::new(pb::UnlockResponse { header }))
    }
}

async fn acquire(
    locks: &LockService,
    request: pb::LockRequest,
) -> Result<pb::LockResponse, Status> {
    let lock = LockName::new(&request.name);
    let lease = locks.session(request.lease, LOCK_LEASE_SECONDS).await?;
    let claimed = locks.claim(&lock, lease, Mode::Exclusive, Bytes::new()).await?;
    let key = claimed.key.clone();
    let grant = locks.wait_until_granted(claimed).await?.ok_or_else(lock_lost)?;
    let header = Some(header::at(&locks.base, grant.revision));
    Ok(pb::LockResponse { header, key })
}
