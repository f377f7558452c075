//! Grants leases, with an id that the caller chose or a random one.

use crate::call::Call;
use crate::errors::{Error, failure, refusal};
use crate::limits::{LEASE_ID_DRAWS_MAX, LEASES_MAX};
use std::hash::{BuildHasher, RandomState};
use synod_frontend::grpc::status;
use synod_mvcc::{Command, LeaseId, Refusal, Reply, Revision};
use tonic::{Code, Status};

/// A lease that was granted.
pub struct Granted {
    /// Its id.
    pub lease: LeaseId,
    /// Its time to live, which may be longer than the one asked for.
    pub ttl_seconds: i64,
    /// The revision of the key space at the grant.
    pub revision: Revision,
}

/// Grants the lease `asked`, or one with a random id if that is [`LeaseId::NONE`]. A taken id is a
/// certain refusal, so another attempt repeats nothing.
pub async fn grant(
    base: &Call,
    asked: LeaseId,
    ttl_seconds: i64,
    linger_seconds: u32,
) -> Result<Granted, Status> {
    let ttl_seconds = ttl_seconds.max(base.limits().lease_ttl_seconds_min);
    check_lease_count(base)?;
    for _ in 0..LEASE_ID_DRAWS_MAX {
        let lease = if asked == LeaseId::NONE { draw_id() } else { asked };
        let command = Command::LeaseGrant { lease, ttl_seconds, linger_seconds };
        let applied = base.access.propose(&command).await.map_err(failure)?;
        match applied.result {
            Ok(Reply::LeaseGrant { lease, ttl_seconds, .. }) => {
                return Ok(Granted { lease, ttl_seconds, revision: applied.revision });
            }
            Err(Refusal::LeaseExists) if asked == LeaseId::NONE => {}
            Err(reason) => return Err(refusal(reason)),
            Ok(_) => unreachable!("a grant is answered as a grant"),
        }
    }
    Err(Error::LeaseExists.into())
}

/// Goes by the local state, so grants that are under way may exceed the limit.
fn check_lease_count(base: &Call) -> Result<(), Status> {
    let limit = base.access.environment().memory.limit_for_clients(LEASES_MAX);
    // The proposal reports why there is no state.
    let count = base.access.as_node().reader_now().map_or(0, |state| state.lease_count());
    if count < limit {
        return Ok(());
    }
    let text = format!(
        "synod: the key space has {count} leases, and this member's memory budget allows {limit}; revoke some, attach \
         several keys to one lease, or raise --memory-bytes"
    );
    Err(status(Code::ResourceExhausted, &text, true))
}

/// A random lease id: positive, never 0. The standard library seeds its hashers with 128 random
/// bits from the operating system.
fn draw_id() -> LeaseId {
    let random = RandomState::new().hash_one(std::thread::current().id());
    LeaseId(i64::try_from(random >> 1).expect("63 bits fit").max(1))
}
