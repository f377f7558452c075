//! The reference model's leases: how they begin, linger, and end with their keys.

use super::ReferenceModel;
use crate::{
    EXPIRE_KEYS_MAX, LEASE_LINGER_SECONDS_MAX, LEASE_TTL_SECONDS_MIN, LeaseEnd, LeaseId, LeaseInfo,
    Refusal, Reply,
};

impl ReferenceModel {
    pub(super) fn grant(
        &mut self,
        lease: LeaseId,
        ttl_seconds: i64,
        linger_seconds: u32,
    ) -> Result<Reply, Refusal> {
        if linger_seconds > LEASE_LINGER_SECONDS_MAX {
            return Err(Refusal::LingerTooLong);
        }
        if self.leases.contains_key(&lease) {
            return Err(Refusal::LeaseExists);
        }
        self.grants += 1;
        let ttl_seconds = ttl_seconds.max(LEASE_TTL_SECONDS_MIN);
        let grant = self.grants;
        let info = LeaseInfo { lease, ttl_seconds, linger_seconds, grant, lingering: false };
        self.leases.insert(lease, info);
        Ok(Reply::LeaseGrant { lease, ttl_seconds, linger_seconds, grant })
    }

    pub(super) fn has_living_lease(&self, lease: LeaseId) -> bool {
        self.leases.values().any(|info| info.lease == lease && !info.lingering)
    }

    pub(super) fn expire(
        &mut self,
        (epoch, granted_through): (u64, u64),
        ran_out: &[LeaseId],
        lingered: &[LeaseId],
    ) -> Result<Reply, Refusal> {
        if epoch != self.lessor_epoch {
            return Err(Refusal::StaleLessor);
        }
        let mut reply = LeaseEnd::default();
        let (before, events) = (self.leases.clone(), self.history.len());
        let named = ran_out.iter().map(|lease| (lease, false));
        for (lease, lingering) in named.chain(lingered.iter().map(|lease| (lease, true))) {
            // Judges by the lease as it was before the entry. An entry changes each lease at most
            // once.
            let Some(was) = before.get(lease) else { continue };
            let judged = was.grant <= granted_through && was.lingering == lingering;
            if !judged || self.leases.get(lease) != Some(was) {
                continue;
            }
            if self.history.len() - events >= EXPIRE_KEYS_MAX {
                reply.postponed = true;
                break;
            }
            match self.blocking_intent(*lease) {
                None => self.expire_one(*lease, &mut reply),
                Some(owner) if !reply.blocked.contains(&owner) => reply.blocked.push(owner),
                Some(_) => {}
            }
        }
        Ok(Reply::LeaseEnd(reply))
    }

    fn expire_one(&mut self, lease: LeaseId, reply: &mut LeaseEnd) {
        let has_keys = !self.lease_keys(lease).is_empty();
        let info = self.leases.get_mut(&lease).expect("the caller has found the lease");
        if has_keys && info.linger_seconds > 0 && !info.lingering {
            info.lingering = true;
            reply.lingering.push(lease);
        } else {
            self.end_lease(lease);
            reply.ended.push(lease);
        }
    }

    pub(super) fn end_lease(&mut self, lease: LeaseId) {
        let keys = self.lease_keys(lease);
        self.in_one_revision(|model| {
            for key in &keys {
                model.forget_znode(key);
                model.delete_key(key);
            }
        });
        self.leases.remove(&lease);
        self.sessions.remove(&lease);
    }
}
