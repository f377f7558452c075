//! The reference model's share of transactions over several groups: maps of intents and records, and every rule as it
//! is documented.

use crate::reference_model::ReferenceModel;
use crate::znodes::path_of;
use crate::{
    Append, Attempt, Commit, CommitProtocol, Compare, Decision, DecisionRecord, Event, Fate,
    IntentWrite, KEY_BYTES_MAX, KeyRange, KeyValue, LeaseId, Ledger, PAUSES_MAX, Part,
    PartitionCommand, PreparedRecord, Refusal, Settlement, TransactionCommand, TransactionId,
    TransactionReply, VoteReply, VoteStep,
};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The reference model's state of transactions over several groups.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct TransactionModel {
    /// Intents and guards, by key.
    pub(crate) intents: BTreeMap<Bytes, (TransactionId, IntentWrite)>,
    prepared: BTreeMap<TransactionId, PreparedRecord>,
    decisions: BTreeMap<TransactionId, DecisionRecord>,
    /// Without the number of decisions.
    ledger: Ledger,
}

impl ReferenceModel {
    /// The number of intents and guards.
    #[must_use]
    pub fn intents(&self) -> u64 {
        self.transactions.intents.len() as u64
    }

    /// As [`crate::Reader::ledger`].
    #[must_use]
    pub fn ledger(&self) -> Ledger {
        let decisions = self.transactions.decisions.len() as u64;
        Ledger { decisions, ..self.transactions.ledger.clone() }
    }

    /// As [`crate::Reader::all_prepared`].
    #[must_use]
    pub fn all_prepared(&self) -> Vec<PreparedRecord> {
        self.transactions.prepared.values().cloned().collect()
    }

    /// As [`crate::Reader::all_decisions`].
    #[must_use]
    pub fn all_decisions(&self) -> Vec<DecisionRecord> {
        self.transactions.decisions.values().cloned().collect()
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
    pub(crate) fn blocking_intent(&self, lease: LeaseId) -> Option<TransactionId> {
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

    pub(crate) fn carry_out_transaction(
        &mut self,
        command: &TransactionCommand,
    ) -> Result<TransactionReply, Refusal> {
        let ledger = &mut self.transactions.ledger;
        match command {
            TransactionCommand::Prepare(attempt, part) => self.prepare(attempt, part)?,
            TransactionCommand::Commit(commit) => self.commit(commit)?,
            TransactionCommand::Resolve(id, fate) => self.resolve(*id, *fate),
            TransactionCommand::RaiseFloor(floor) => ledger.floor = ledger.floor.max(*floor),
            TransactionCommand::Forget(ids) => ids.iter().for_each(|id| self.forget(*id)),
            TransactionCommand::Pause(id) if ledger.pauses.contains(id) => {}
            TransactionCommand::Pause(_) if ledger.pauses.len() == PAUSES_MAX => {
                return Err(Refusal::Paused);
            }
            TransactionCommand::Pause(id) => ledger.pauses.push(*id),
            TransactionCommand::Resume(id) => {
                let has_lasted = ledger.pauses.contains(id);
                ledger.pauses.retain(|pause| pause != id);
                return Ok(TransactionReply::Resumed { has_lasted });
            }
            TransactionCommand::Settle { transaction, start } => {
                return Ok(TransactionReply::Settled(self.settle(*transaction, *start)));
            }
            TransactionCommand::Vote { attempt, ballot, step } => {
                return Ok(TransactionReply::Voted(self.vote(attempt, *ballot, *step)));
            }
        }
        Ok(TransactionReply::Done)
    }

    fn prepare(&mut self, attempt: &Attempt, part: &Part) -> Result<(), Refusal> {
        let (id, Ledger { pauses, floor, .. }) = (attempt.transaction, self.ledger());
        if self.transactions.prepared.contains_key(&id) {
            return Err(Refusal::BlockedByIntent(id));
        }
        if !pauses.is_empty() && !pauses.contains(&id) {
            return Err(Refusal::Paused);
        }
        if attempt.protocol == CommitProtocol::ThreePhase && attempt.start < floor {
            return Err(Refusal::Closed { start: floor });
        }
        for key in wanted_intents(part)?.keys() {
            self.check_writable(&KeyRange::single(key.clone()))?;
        }
        self.check_part(part)?;
        let wanted = wanted_intents(&self.evaluated(part)?)?;
        if !wanted.is_empty() {
            let keys = wanted.keys().cloned().collect();
            let record = PreparedRecord { attempt: attempt.clone(), keys };
            self.transactions.prepared.insert(id, record);
        }
        self.transactions.intents.extend(wanted.into_iter().map(|(key, write)| (key, (id, write))));
        Ok(())
    }

    fn check_part(&self, part: &Part) -> Result<(), Refusal> {
        let key_of = |compare: &Compare| KeyRange::single(compare.range.start.clone());
        let fails = |it: &Compare| !self.holds(&Compare { range: key_of(it), ..it.clone() });
        for compare in part.preconditions.iter().chain(&part.conditions) {
            self.check_readable(&key_of(compare))?;
        }
        let is_dropped = |(_, write): &(Bytes, IntentWrite)| matches!(write, IntentWrite::Append(it) if self.partitions.is_dropped(it.partition.topic));
        if part.preconditions.iter().any(fails) || part.writes.iter().any(is_dropped) {
            return Err(Refusal::PreconditionFailed);
        }
        if let Some(at) = part.conditions.iter().position(fails) {
            return Err(Refusal::ConditionFailed { at });
        }
        for (_, write) in &part.writes {
            if let IntentWrite::Put { lease, .. } = write
                && lease.0 != 0
                && !self.has_living_lease(*lease)
            {
                return Err(Refusal::LeaseNotFound);
            }
        }
        Ok(())
    }

    fn evaluated(&self, part: &Part) -> Result<Part, Refusal> {
        let mut part = part.clone();
        for (at, (key, write)) in part.writes.iter_mut().enumerate() {
            if let IntentWrite::Update(update) = write {
                let put = update.as_put(self.live.get(&*key));
                *write = put.map_err(|reason| Refusal::Update { at, reason })?;
            }
        }
        Ok(part)
    }

    fn commit(&mut self, Commit { part, author, attempt }: &Commit) -> Result<(), Refusal> {
        let TransactionModel { ledger, decisions, .. } = &self.transactions;
        if let Some(attempt) = attempt
            && (attempt.start < ledger.closed || decisions.contains_key(&attempt.transaction))
        {
            return Err(Refusal::Closed { start: ledger.sequence });
        }
        if part.appends() && !ledger.pauses.is_empty() {
            return Err(Refusal::Paused);
        }
        for (key, _) in wanted_intents(part)?.into_iter().filter(|(_, write)| !write.is_guard()) {
            self.check_writable(&KeyRange::single(key))?;
        }
        if let Some(author) = author {
            self.check_znodes_readable(author, part)?;
        }
        self.check_part(part)?;
        let part = &self.evaluated(part)?;
        if let Some(author) = author {
            self.found_tree_for(author, part)?;
        }
        self.in_one_revision(|model| {
            author.iter().try_for_each(|author| model.write_znodes(author, part))?;
            let keys = part.writes.iter().filter(|it| author.is_none() || path_of(&it.0).is_none());
            keys.cloned().for_each(|(key, write)| model.write_prepared(key, write));
            Ok(())
        })?;
        if let Some(attempt) = attempt.clone() {
            let sequence = self.transactions.ledger.sequence.saturating_add(1);
            self.transactions.ledger.sequence = sequence;
            self.record(attempt, Decision::Committed { sequence, revision: self.revision });
        }
        Ok(())
    }

    fn record(&mut self, attempt: Attempt, decision: Decision) {
        let id = attempt.transaction;
        self.transactions.decisions.insert(id, DecisionRecord { attempt, decision });
    }

    fn decision(&self, id: TransactionId) -> Option<Decision> {
        self.transactions.decisions.get(&id).map(|record| record.decision)
    }

    fn settle(&mut self, id: TransactionId, start: u64) -> Settlement {
        if let Some(Decision::Committed { revision, .. }) = self.decision(id) {
            return Settlement::Committed(revision);
        }
        let ledger = &mut self.transactions.ledger;
        if ledger.closed <= start {
            ledger.closed = start.saturating_add(1);
            ledger.sequence = ledger.sequence.max(ledger.closed);
        }
        if ledger.forgotten > start { Settlement::Forgotten } else { Settlement::Aborted }
    }

    fn vote(&mut self, attempt: &Attempt, ballot: u64, step: VoteStep) -> VoteReply {
        let id = attempt.transaction;
        let (mut promised, mut accepted) = match self.decision(id) {
            Some(Decision::Vote { promised, accepted }) => (promised, accepted),
            _ => (0, None),
        };
        let is_below_floor = attempt.start < self.transactions.ledger.floor;
        let is_void =
            matches!(step, VoteStep::Apply(_)) && !self.transactions.prepared.contains_key(&id);
        let is_granted = match step {
            VoteStep::Promise => ballot > promised,
            VoteStep::Accept(_) => ballot >= promised && (ballot > 0 || !is_below_floor),
            VoteStep::Apply(_) => ballot >= promised || is_void,
        };
        if is_granted && !is_void {
            promised = ballot;
            if let VoteStep::Accept(fate) | VoteStep::Apply(fate) = step {
                accepted = Some((ballot, fate));
            }
            if let VoteStep::Apply(fate) = step {
                self.resolve(id, fate);
            }
            self.record(attempt.clone(), Decision::Vote { promised, accepted });
        }
        VoteReply { is_granted, promised, accepted, is_below_floor }
    }

    fn forget(&mut self, id: TransactionId) {
        let TransactionModel { decisions, ledger, .. } = &mut self.transactions;
        match decisions.remove(&id) {
            Some(DecisionRecord { decision: Decision::Committed { sequence, .. }, .. }) => {
                ledger.forgotten = ledger.forgotten.max(sequence);
            }
            Some(vote) => ledger.floor = ledger.floor.max(vote.attempt.start.saturating_add(1)),
            None => {}
        }
    }

    fn resolve(&mut self, id: TransactionId, fate: Fate) {
        self.transactions.prepared.remove(&id);
        let own = self.transactions.intents.extract_if(.., |_, (owner, _)| *owner == id);
        let own: Vec<_> = own.collect();
        if fate == Fate::Committed {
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
            IntentWrite::Append(it) => {
                self.partitions.carry_out(&PartitionCommand::Append(Append::new(
                    it.time_ms,
                    vec![(it.partition, it.batch)],
                )));
            }
            IntentWrite::Delete if self.live.contains_key(&key) => self.delete_key(&key),
            IntentWrite::Delete | IntentWrite::Guard => {}
            IntentWrite::Update(_) => unreachable!("an update is evaluated before it is written"),
        }
    }
}

fn wanted_intents(part: &Part) -> Result<BTreeMap<Bytes, IntentWrite>, Refusal> {
    let mut wanted: BTreeMap<Bytes, IntentWrite> = part.writes.iter().cloned().collect();
    let has_duplicate = wanted.len() != part.writes.len();
    for compare in &part.conditions {
        wanted.entry(compare.range.start.clone()).or_insert(IntentWrite::Guard);
    }
    if wanted.keys().any(|key| key.len() > KEY_BYTES_MAX) {
        return Err(Refusal::KeyTooLong);
    }
    if has_duplicate { Err(Refusal::DuplicateKey) } else { Ok(wanted) }
}
