//! The reference model's part of cross-group transactions: a map of intents, and every rule as it
//! is documented.

use crate::reference_model::ReferenceModel;
use crate::{
    Command, Event, Fate, IntentOwner, IntentWrite, KEY_BYTES_MAX, KeyRange, KeyValue, LeaseId,
    Prepare, Refusal, Reply, Revision, Timestamp, TransactionId, TransactionRecord,
    TransactionState,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_consensus::GroupId;

/// The reference model's state of cross-group transactions.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct TransactionModel {
    /// Intents and guards, by key.
    pub(crate) intents: BTreeMap<Bytes, (IntentOwner, IntentWrite)>,
    records: BTreeMap<TransactionId, TransactionRecord>,
}

impl ReferenceModel {
    /// The number of intents and guards.
    #[must_use]
    pub fn intents(&self) -> u64 {
        self.transactions.intents.len() as u64
    }

    /// The record of a transaction.
    #[must_use]
    pub fn transaction(&self, transaction: TransactionId) -> Option<TransactionRecord> {
        self.transactions.records.get(&transaction).cloned()
    }

    /// The records of all transactions, by id.
    #[must_use]
    pub fn transactions(&self) -> Vec<(TransactionId, TransactionRecord)> {
        self.transactions.records.iter().map(|(id, record)| (*id, record.clone())).collect()
    }

    /// Guards do not block reads, since a guarded key does not change.
    pub(crate) fn check_readable(&self, range: &KeyRange) -> Result<(), Refusal> {
        let mut within = self.transactions.intents.iter().filter(|(key, _)| range.contains(key));
        match within.find(|(_, (_, write))| *write != IntentWrite::Guard) {
            Some((_, (owner, _))) => Err(Refusal::BlockedByIntent(*owner)),
            None => Ok(()),
        }
    }

    pub(crate) fn check_writable(&self, range: &KeyRange) -> Result<(), Refusal> {
        match self.transactions.intents.iter().find(|(key, _)| range.contains(key)) {
            Some((_, (owner, _))) => Err(Refusal::BlockedByIntent(*owner)),
            None => Ok(()),
        }
    }

    /// The first intent that blocks the end of a lease: it is on one of the lease's keys, or will
    /// attach a key to the lease.
    pub(crate) fn blocking_intent(&self, lease: LeaseId) -> Option<IntentOwner> {
        for (key, (owner, write)) in &self.transactions.intents {
            if self.live.get(key).is_some_and(|kv| kv.lease == lease) {
                return Some(*owner);
            }
            if let IntentWrite::Put { lease: wanted, .. } = write
                && *wanted == lease
            {
                return Some(*owner);
            }
        }
        None
    }

    pub(crate) fn carry_out_transaction(&mut self, command: &Command) -> Result<Reply, Refusal> {
        match command {
            Command::Prepare(prepare) => self.prepare(prepare),
            Command::Decide { transaction, fate, primary, participants, expires } => {
                self.decide(*transaction, *fate, (*primary, participants, *expires))
            }
            Command::Resolve { transaction, fate } => Ok(self.resolve(*transaction, *fate)),
            Command::Forget { transaction } => self.forget(*transaction),
            _ => unreachable!("the caller passes only commands of cross-group transactions"),
        }
    }

    fn prepare(&mut self, prepare: &Prepare) -> Result<Reply, Refusal> {
        let id = prepare.transaction;
        self.check_unknown(id)?;
        let mut wanted: BTreeMap<Bytes, IntentWrite> = BTreeMap::new();
        for (key, write) in &prepare.writes {
            wanted.insert(key.clone(), write.clone());
        }
        let duplicate = wanted.len() != prepare.writes.len();
        for read in &prepare.reads {
            if !wanted.contains_key(&read.key) {
                wanted.insert(read.key.clone(), IntentWrite::Guard);
            }
        }
        if wanted.keys().any(|key| key.len() > KEY_BYTES_MAX) {
            return Err(Refusal::KeyTooLong);
        }
        if duplicate {
            return Err(Refusal::DuplicateKey);
        }
        for key in wanted.keys() {
            self.check_writable(&KeyRange::single(key.clone()))?;
        }
        for read in &prepare.reads {
            let found = self.live.get(&read.key).map(|kv| kv.mod_revision);
            if found.unwrap_or(Revision(0)) != read.mod_revision {
                return Err(Refusal::ReadChanged);
            }
        }
        for write in wanted.values() {
            if let IntentWrite::Put { lease, .. } = write
                && lease.0 != 0
                && !self.has_living_lease(*lease)
            {
                return Err(Refusal::LeaseNotFound);
            }
        }
        let record = TransactionRecord {
            state: TransactionState::Prepared,
            primary: prepare.primary,
            participants: prepare.participants.clone(),
            expires: prepare.expires,
            keys: wanted.keys().cloned().collect(),
        };
        let owner =
            IntentOwner { transaction: id, primary: prepare.primary, expires: prepare.expires };
        for (key, write) in wanted {
            self.transactions.intents.insert(key, (owner, write));
        }
        self.transactions.records.insert(id, record);
        Ok(Reply::Prepared)
    }

    /// Refuses a transaction that already has a record: with its decision, or with itself as the
    /// owner of intents.
    fn check_unknown(&self, id: TransactionId) -> Result<(), Refusal> {
        let Some(record) = self.transactions.records.get(&id) else { return Ok(()) };
        Err(match record.state {
            TransactionState::Committed(at) => Refusal::TransactionDecided(Fate::Committed(at)),
            TransactionState::Aborted => Refusal::TransactionDecided(Fate::Aborted),
            TransactionState::Prepared => Refusal::BlockedByIntent(IntentOwner {
                transaction: id,
                primary: record.primary,
                expires: record.expires,
            }),
        })
    }

    fn decide(
        &mut self,
        id: TransactionId,
        fate: Fate,
        (primary, participants, expires): (GroupId, &[GroupId], Timestamp),
    ) -> Result<Reply, Refusal> {
        let state = match fate {
            Fate::Committed(at) => TransactionState::Committed(at),
            Fate::Aborted => TransactionState::Aborted,
        };
        let Some(record) = self.transactions.records.get_mut(&id) else {
            if fate != Fate::Aborted {
                return Err(Refusal::NotPrepared);
            }
            let participants = participants.to_vec();
            let poison =
                TransactionRecord { state, primary, participants, expires, keys: Vec::new() };
            self.transactions.records.insert(id, poison);
            return Ok(Reply::Decided { fate });
        };
        match record.state {
            TransactionState::Committed(at) => {
                return Ok(Reply::Decided { fate: Fate::Committed(at) });
            }
            TransactionState::Aborted => return Ok(Reply::Decided { fate: Fate::Aborted }),
            TransactionState::Prepared => {}
        }
        record.state = state;
        record.keys.clear();
        self.end_intents(id, fate);
        Ok(Reply::Decided { fate })
    }

    fn resolve(&mut self, id: TransactionId, fate: Fate) -> Reply {
        let prepared = self
            .transactions
            .records
            .get(&id)
            .is_some_and(|record| record.state == TransactionState::Prepared);
        if prepared {
            self.transactions.records.remove(&id);
            self.end_intents(id, fate);
        }
        Reply::Resolved { changed: prepared }
    }

    fn forget(&mut self, id: TransactionId) -> Result<Reply, Refusal> {
        if let Some(record) = self.transactions.records.get(&id)
            && record.state == TransactionState::Prepared
        {
            self.check_unknown(id)?;
        }
        self.transactions.records.remove(&id);
        Ok(Reply::Forgotten)
    }

    fn end_intents(&mut self, id: TransactionId, fate: Fate) {
        let all = std::mem::take(&mut self.transactions.intents);
        let (own, others) = all.into_iter().partition(|(_, (owner, _))| owner.transaction == id);
        self.transactions.intents = others;
        let own: BTreeMap<Bytes, (IntentOwner, IntentWrite)> = own;
        if fate != Fate::Aborted {
            self.in_one_revision(|model| {
                own.into_iter().for_each(|(key, (_, write))| model.write_prepared(key, write));
            });
        }
    }

    fn write_prepared(&mut self, key: Bytes, write: IntentWrite) {
        match write {
            IntentWrite::Put { value, lease } => {
                let before = self.live.get(&key);
                let kv = KeyValue {
                    key,
                    value,
                    create_revision: before.map_or(self.revision, |kv| kv.create_revision),
                    mod_revision: self.revision,
                    version: before.map_or(1, |kv| kv.version + 1),
                    lease,
                };
                self.live.insert(kv.key.clone(), kv.clone());
                self.record_event(Event::Put(kv));
            }
            IntentWrite::Delete if self.live.contains_key(&key) => self.delete_key(&key),
            IntentWrite::Delete | IntentWrite::Guard => {}
        }
    }
}
