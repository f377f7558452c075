//! The reference model's leases: how they begin, linger, and end with their keys.

use crate::reference_model::ReferenceModel;
use crate::{
    Command, EXPIRE_KEYS_MAX, LEASE_LINGER_SECONDS_MAX, LEASE_TTL_SECONDS_MIN, LeaseEnd, LeaseId,
    LeaseInfo, Refusal, Reply,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::Origin;

/// The reference model's state of leases.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct LeaseModel {
    pub(crate) by_id: BTreeMap<LeaseId, LeaseInfo>,
    pub(crate) grants: u64,
    lessor_epoch: u64,
    lessor_claimant: Origin,
}

impl ReferenceModel {
    /// The lessor's epoch.
    #[must_use]
    pub fn lessor_epoch(&self) -> u64 {
        self.leases.lessor_epoch
    }

    /// The owner of the lessor's epoch.
    #[must_use]
    pub fn lessor_claimant(&self) -> Origin {
        self.leases.lessor_claimant
    }

    /// All leases, by id.
    #[must_use]
    pub fn leases(&self) -> Vec<LeaseInfo> {
        self.leases.by_id.values().copied().collect()
    }

    /// The keys attached to a lease, in order.
    #[must_use]
    pub fn lease_keys(&self, lease: LeaseId) -> Vec<Bytes> {
        let attached = self.live.values().filter(|kv| lease.0 != 0 && kv.lease == lease);
        attached.map(|kv| kv.key.clone()).collect()
    }

    pub(crate) fn carry_out_lease(&mut self, command: &Command) -> Result<Reply, Refusal> {
        match command {
            Command::LeaseGrant { lease, ttl_seconds, linger_seconds } => {
                self.grant(*lease, *ttl_seconds, *linger_seconds)
            }
            Command::LeaseRevoke { lease } => {
                if !self.leases.by_id.contains_key(lease) {
                    return Err(Refusal::LeaseNotFound);
                }
                if let Some(owner) = self.blocking_intent(*lease) {
                    return Err(Refusal::BlockedByIntent(owner));
                }
                self.end_lease(*lease);
                Ok(Reply::LeaseEnd(LeaseEnd { ended: vec![*lease], ..LeaseEnd::default() }))
            }
            Command::LeaseExpire { epoch, granted_through, leases, lingered } => {
                self.expire((*epoch, *granted_through), leases, lingered)
            }
            Command::LessorEpoch { claimant } => {
                self.leases.lessor_epoch += 1;
                self.leases.lessor_claimant = *claimant;
                Ok(Reply::LessorEpoch { epoch: self.leases.lessor_epoch })
            }
            _ => unreachable!("the caller passes only commands of leases"),
        }
    }

    pub(crate) fn grant(
        &mut self,
        lease: LeaseId,
        ttl_seconds: i64,
        linger_seconds: u32,
    ) -> Result<Reply, Refusal> {
        if linger_seconds > LEASE_LINGER_SECONDS_MAX {
            return Err(Refusal::LingerTooLong);
        }
        if self.leases.by_id.contains_key(&lease) {
            return Err(Refusal::LeaseExists);
        }
        self.leases.grants += 1;
        let ttl_seconds = ttl_seconds.max(LEASE_TTL_SECONDS_MIN);
        let grant = self.leases.grants;
        let info = LeaseInfo { lease, ttl_seconds, linger_seconds, grant, lingering: false };
        self.leases.by_id.insert(lease, info);
        Ok(Reply::LeaseGrant { lease, ttl_seconds, linger_seconds, grant })
    }

    pub(crate) fn has_living_lease(&self, lease: LeaseId) -> bool {
        self.leases.by_id.values().any(|info| info.lease == lease && !info.lingering)
    }

    fn expire(
        &mut self,
        (epoch, granted_through): (u64, u64),
        ran_out: &[LeaseId],
        lingered: &[LeaseId],
    ) -> Result<Reply, Refusal> {
        if epoch != self.leases.lessor_epoch {
            return Err(Refusal::StaleLessor);
        }
        let mut reply = LeaseEnd::default();
        let (before, events) = (self.leases.by_id.clone(), self.history.len());
        let named = ran_out.iter().map(|lease| (lease, false));
        for (lease, lingering) in named.chain(lingered.iter().map(|lease| (lease, true))) {
            // Judges by the lease as it was before the entry. An entry changes each lease at most
            // once.
            let Some(was) = before.get(lease) else { continue };
            let judged = was.grant <= granted_through && was.lingering == lingering;
            if !judged || self.leases.by_id.get(lease) != Some(was) {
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
        let info = self.leases.by_id.get_mut(&lease).expect("the caller has found the lease");
        if has_keys && info.linger_seconds > 0 && !info.lingering {
            info.lingering = true;
            reply.lingering.push(lease);
        } else {
            self.end_lease(lease);
            reply.ended.push(lease);
        }
    }

    fn end_lease(&mut self, lease: LeaseId) {
        let mut keys = self.lease_keys(lease);
        // The events of znodes come before those of other keys.
        keys.sort_by_key(|key| self.znode_path(key).is_none());
        self.in_one_revision(|model| {
            for key in &keys {
                model.forget_znode(key);
                model.delete_key(key);
            }
        });
        self.leases.by_id.remove(&lease);
        self.forget_session(lease);
    }
}
