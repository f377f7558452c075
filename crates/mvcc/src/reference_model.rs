//! The reference model of the key space: the same semantics with a map and a list, without
//! optimizations.
//!
//! Tests compare the [`crate::KeySpace`] with it, field by field; the simulator's linearizability
//! checker uses it as the sequential model. It shares only the types and the static rule on
//! duplicate keys with the key space, so that a mistake in one shows against the other.
//!
//! It keeps everything, and merely refuses what a compacted key space refuses. Its cost grows with
//! its history: it is not a store.

#[path = "leases/reference_model.rs"]
mod lease;
mod query;
mod transaction;
mod tree;
mod txn;

use crate::{
    Applied, Command, Delete, DeleteReply, Event, IntentOwner, IntentWrite, KEY_BYTES_MAX,
    KeyRange, KeyValue, LeaseEnd, LeaseId, LeaseInfo, Put, PutReply, Refusal, Reply, Revision,
    TransactionId, TransactionRecord,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use synod_consensus::Origin;

/// A sequential model of a key space. Equal models give equal answers to equal commands.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ReferenceModel {
    revision: Revision,
    compact_revision: Revision,
    live: BTreeMap<Bytes, KeyValue>,
    /// All events, in order.
    history: Vec<Event>,
    leases: BTreeMap<LeaseId, LeaseInfo>,
    grants: u64,
    lessor_epoch: u64,
    lessor_claimant: Origin,
    /// Intents and guards, by key.
    intents: BTreeMap<Bytes, (IntentOwner, IntentWrite)>,
    transactions: BTreeMap<TransactionId, TransactionRecord>,
    /// The last millisecond whose timestamps are reserved.
    reserved_ms: u64,
    /// The version of the rights that clients' commands must have been checked with.
    required_rights: u64,
    tree: tree::Tree,
    /// What happened to znodes, in order.
    tree_changes: Vec<(Revision, String, synod_tree::Happened)>,
    sessions: BTreeMap<LeaseId, tree::Session>,
}

impl Default for ReferenceModel {
    fn default() -> Self {
        Self::new()
    }
}

impl ReferenceModel {
    /// An empty key space.
    #[must_use]
    pub fn new() -> Self {
        Self {
            revision: Revision(1),
            compact_revision: Revision(-1),
            live: BTreeMap::new(),
            history: Vec::new(),
            leases: BTreeMap::new(),
            grants: 0,
            lessor_epoch: 0,
            lessor_claimant: Origin::default(),
            intents: BTreeMap::new(),
            transactions: BTreeMap::new(),
            reserved_ms: 0,
            required_rights: 0,
            tree: tree::Tree::new(),
            tree_changes: Vec::new(),
            sessions: BTreeMap::new(),
        }
    }

    /// The newest revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The revision of the last compaction; -1 before the first.
    #[must_use]
    pub fn compact_revision(&self) -> Revision {
        self.compact_revision
    }

    /// The lessor's epoch.
    #[must_use]
    pub fn lessor_epoch(&self) -> u64 {
        self.lessor_epoch
    }

    /// The owner of the lessor's epoch.
    #[must_use]
    pub fn lessor_claimant(&self) -> Origin {
        self.lessor_claimant
    }

    /// The version of the rights that clients' commands must have been checked with.
    #[must_use]
    pub fn required_rights(&self) -> u64 {
        self.required_rights
    }

    /// All leases, by id.
    #[must_use]
    pub fn leases(&self) -> Vec<LeaseInfo> {
        self.leases.values().copied().collect()
    }

    /// The keys attached to a lease, in order.
    #[must_use]
    pub fn lease_keys(&self, lease: LeaseId) -> Vec<Bytes> {
        let attached = self.live.values().filter(|kv| lease.0 != 0 && kv.lease == lease);
        attached.map(|kv| kv.key.clone()).collect()
    }

    /// A hash of the whole state: equal for equal models, and almost never for different ones.
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        hasher.finish()
    }

    /// Applies a command that was checked with the rights of the required version.
    pub fn apply(&mut self, command: &Command) -> Applied {
        self.apply_checked(command, self.required_rights)
    }

    /// Applies a command that was checked with the rights of this version.
    pub fn apply_checked(&mut self, command: &Command, rights: u64) -> Applied {
        let before = self.clone();
        let required = self.required_rights;
        let result = match command.is_of_clients() && rights < required {
            true => Err(Refusal::OldRights { required }),
            false => self.carry_out(command),
        };
        if result.is_err() {
            *self = before;
        }
        Applied { revision: self.revision, result }
    }

    fn carry_out(&mut self, command: &Command) -> Result<Reply, Refusal> {
        self.check_outside_tree(command)?;
        match command {
            Command::Put(put) => {
                self.check_writable(&KeyRange::single(put.key.clone()))?;
                check_length(put)?;
                self.check_lease(put)?;
                self.check_kept(put)?;
                Ok(self.in_one_revision(|model| Reply::Put(model.put(put))))
            }
            Command::Delete(delete) => {
                self.check_writable(&delete.range)?;
                Ok(self.in_one_revision(|model| Reply::Delete(model.delete(delete))))
            }
            Command::Txn(txn) => {
                txn.check_duplicates()?;
                self.check_txn(txn)?;
                let before = self.clone();
                Ok(self.in_one_revision(|model| Reply::Txn(model.run(txn, &before))))
            }
            Command::Compact { revision } => self.compact(*revision),
            Command::LeaseGrant { lease, ttl_seconds, linger_seconds } => {
                self.grant(*lease, *ttl_seconds, *linger_seconds)
            }
            Command::LeaseRevoke { lease } => {
                if !self.leases.contains_key(lease) {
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
                self.lessor_epoch += 1;
                self.lessor_claimant = *claimant;
                Ok(Reply::LessorEpoch { epoch: self.lessor_epoch })
            }
            Command::Prepare(prepare) => self.prepare(prepare),
            Command::Decide { transaction, fate, primary, participants, expires } => {
                self.decide(*transaction, *fate, (*primary, participants, *expires))
            }
            Command::Resolve { transaction, fate } => Ok(self.resolve(*transaction, *fate)),
            Command::Forget { transaction } => self.forget(*transaction),
            Command::ReserveTimestamps { through_ms } => {
                let from_ms = self.reserved_ms;
                self.reserved_ms = from_ms.max(*through_ms);
                Ok(Reply::TimestampsReserved { from_ms, through_ms: self.reserved_ms })
            }
            Command::RequireRights { version } => {
                self.required_rights = self.required_rights.max(*version);
                Ok(Reply::RightsRequired { version: self.required_rights })
            }
            Command::FoundTree { time_ms } => self.found_tree(*time_ms),
            Command::AttachSessions(attaches) => Ok(self.attach_sessions(attaches)),
            Command::Tree(batch) => self.change_tree(batch),
            Command::ImportTree(imports) => Ok(self.import_tree(imports)),
            Command::SweepTree(found) => Ok(self.sweep_tree(found)),
        }
    }

    /// Runs `change` in the next revision, which counts only if there was an event.
    fn in_one_revision<T>(&mut self, change: impl FnOnce(&mut Self) -> T) -> T {
        let count = self.history.len();
        self.revision = Revision(self.revision.0 + 1);
        let result = change(self);
        if self.history.len() == count {
            self.revision = Revision(self.revision.0 - 1);
        }
        result
    }

    fn put(&mut self, put: &Put) -> PutReply {
        let previous = self.live.get(&put.key).cloned();
        let mut kv = KeyValue {
            key: put.key.clone(),
            value: put.value.clone(),
            create_revision: self.revision,
            mod_revision: self.revision,
            version: 1,
            lease: put.lease,
        };
        if let Some(previous) = &previous {
            kv.create_revision = previous.create_revision;
            kv.version = previous.version + 1;
            if put.keep_value {
                kv.value = previous.value.clone();
            }
            if put.keep_lease {
                kv.lease = previous.lease;
            }
        }
        self.live.insert(kv.key.clone(), kv.clone());
        self.record_event(Event::Put(kv));
        PutReply { previous: if put.want_previous { previous } else { None } }
    }

    fn delete(&mut self, delete: &Delete) -> DeleteReply {
        let gone = self.keys_within(&delete.range);
        for kv in &gone {
            self.delete_key(&kv.key);
        }
        let deleted = gone.len() as u64;
        DeleteReply { deleted, previous: if delete.want_previous { gone } else { Vec::new() } }
    }

    fn delete_key(&mut self, key: &Bytes) {
        self.live.remove(key);
        self.record_event(Event::Delete { key: key.clone(), revision: self.revision });
    }

    fn record_event(&mut self, event: Event) {
        let twice = self
            .history
            .iter()
            .rev()
            .take_while(|other| other.revision() == self.revision)
            .any(|other| other.key() == event.key());
        assert!(!twice, "a key has at most one event a revision");
        self.history.push(event);
    }

    fn keys_within(&self, range: &KeyRange) -> Vec<KeyValue> {
        self.live.values().filter(|kv| range.contains(&kv.key)).cloned().collect()
    }

    fn check_lease(&self, put: &Put) -> Result<(), Refusal> {
        if put.lease.0 != 0 && !self.has_living_lease(put.lease) {
            return Err(Refusal::LeaseNotFound);
        }
        Ok(())
    }

    fn check_kept(&self, put: &Put) -> Result<(), Refusal> {
        if (put.keep_value || put.keep_lease) && !self.live.contains_key(&put.key) {
            return Err(Refusal::KeyNotFound);
        }
        Ok(())
    }

    fn compact(&mut self, revision: Revision) -> Result<Reply, Refusal> {
        if revision <= self.compact_revision {
            return Err(Refusal::Compacted { at: self.compact_revision });
        }
        if revision > self.revision {
            return Err(Refusal::FutureRevision);
        }
        self.compact_revision = revision;
        Ok(Reply::Compact)
    }
}

fn check_length(put: &Put) -> Result<(), Refusal> {
    if put.key.len() > KEY_BYTES_MAX { Err(Refusal::KeyTooLong) } else { Ok(()) }
}
