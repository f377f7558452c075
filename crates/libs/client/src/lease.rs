//! Leases without automatic renewal. [`crate::Session`] keeps a lease alive.

use crate::{Call, Client, Error, Kind, SessionOptions};
use bytes::Bytes;
use std::future::Future;
use synod_api::etcdserverpb as pb;
use synod_api::synod::lock::v1::OpenSessionRequest;
use synod_api::synod::lock::v1::locks_client::LocksClient;
use tonic::{Response, Status};

/// A new lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Granted {
    /// The id of the lease.
    pub lease: i64,
    /// The time to live without a renewal, in seconds. May be longer than requested.
    pub ttl_seconds: i64,
}

/// The remaining lifetime of a lease.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Remaining {
    /// The remaining time to live, in whole seconds.
    pub ttl_seconds: i64,
    /// The time to live that each renewal grants, in seconds.
    pub granted_seconds: i64,
    /// The keys attached to the lease.
    pub keys: Vec<Bytes>,
}

impl Client {
    /// Creates a lease. If the outcome is unknown, a lease that was created expires by itself.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the lease may have been created.
    pub async fn lease_grant(&self, ttl_seconds: i64) -> Result<Granted, Error> {
        let request = pb::LeaseGrantRequest { ttl: ttl_seconds, id: 0 };
        let call = |call: Call| {
            let request = call.request(request);
            async move { call.lease().lease_grant(request).await }
        };
        let answer = self.call(Kind::Once, call).await?;
        Ok(Granted { lease: answer.id, ttl_seconds: answer.ttl })
    }

    /// Revokes a lease and deletes its keys.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the lease may have been revoked.
    pub async fn lease_revoke(&self, lease: i64) -> Result<(), Error> {
        self.lease_revoke_as(Kind::Once, lease).await
    }

    pub(crate) async fn lease_revoke_as(&self, kind: Kind, lease: i64) -> Result<(), Error> {
        let request = pb::LeaseRevokeRequest { id: lease };
        let call = |call: Call| {
            let request = call.request(request);
            async move { call.lease().lease_revoke(request).await }
        };
        self.call(kind, call).await.map(|_| ())
    }

    /// Renews a lease. Returns its time to live in seconds, or `None` if the lease does not exist.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn lease_keep_alive(&self, lease: i64) -> Result<Option<i64>, Error> {
        let answer = self.call(Kind::Read, |call| renew(call, lease)).await?;
        Ok(Some(answer.ttl).filter(|ttl| *ttl > 0))
    }

    /// Returns the remaining lifetime of a lease, or `None` if the lease does not exist.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn lease_time_to_live(&self, lease: i64) -> Result<Option<Remaining>, Error> {
        let request = pb::LeaseTimeToLiveRequest { id: lease, keys: true };
        let call = |call: Call| {
            let request = call.request(request);
            async move { call.lease().lease_time_to_live(request).await }
        };
        let answer = self.call(Kind::Read, call).await?;
        Ok((answer.ttl >= 0).then_some(Remaining {
            ttl_seconds: answer.ttl,
            granted_seconds: answer.granted_ttl,
            keys: answer.keys,
        }))
    }
}

/// Renews once, on a stream of its own, so that each renewal can go to any member.
pub(crate) fn renew(
    call: Call,
    lease: i64,
) -> impl Future<Output = Result<Response<pb::LeaseKeepAliveResponse>, Status>> {
    let requests = tokio_stream::iter([pb::LeaseKeepAliveRequest { id: lease }]);
    let request = call.request(requests);
    async move {
        let mut answers = call.lease().lease_keep_alive(request).await?.into_inner();
        let answer = answers.message().await?;
        let ended = || Status::unavailable("the member ended the renewals");
        answer.map(Response::new).ok_or_else(ended)
    }
}

/// Tries once to create the lease of a session. Only Synod supports a lock-delay.
pub(crate) async fn open(call: Call, options: SessionOptions) -> Result<Response<Granted>, Status> {
    let (ttl, lock_delay) = (options.ttl_seconds, i64::from(options.lock_delay_seconds));
    let granted = if lock_delay == 0 {
        let request = call.request(pb::LeaseGrantRequest { ttl, id: 0 });
        let answer = call.lease().lease_grant(request).await?.into_inner();
        Granted { lease: answer.id, ttl_seconds: answer.ttl }
    } else {
        let request = call.request(OpenSessionRequest { ttl, lock_delay });
        let answer = LocksClient::new(call.channel()).open_session(request).await?.into_inner();
        Granted { lease: answer.lease, ttl_seconds: answer.ttl }
    };
    Ok(Response::new(granted))
}
