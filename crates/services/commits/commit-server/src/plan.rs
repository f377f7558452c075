//! Checks the request for a commit, and splits it among the key spaces and the participants.

use crate::errors::{check_size, key_in, place, quoted, written_twice};
use crate::limits::{COMMIT_ID_BYTES_MAX, TRANSACTION_KEY_SPACES_MAX};
use crate::{ConditionNumbers, Participants, ServicePlan};
use bytes::Bytes;
use prost::Message;
use ring::digest::{Context, SHA256};
use std::collections::{BTreeMap, BTreeSet};
use synod_api::etcdserverpb::compare::{CompareResult, CompareTarget};
use synod_api::synod::transactions::v1 as pb;
use synod_api::synod::transactions::v1::operation::Kind;
use synod_mvcc::{
    Command, CommitProtocol, Increment, IntentWrite, KEY_BYTES_MAX, LEASE_TTL_SECONDS_MAX, Part,
    Txn, Update, znode_path,
};
use synod_service::Limits;
use synod_service::convert::compare;
use synod_service::errors::{invalid, not_here};
use synod_transaction::{CommitId, ID_PREFIX, IdPeriod};
use tonic::Status;

/// How many bytes of the request's SHA-256 its id records: enough that no two requests are taken for each other.
const HASH_BYTES: usize = 16;

/// In that hash, these bytes begin a condition on a key, and an operation. Participants begin their conditions with others.
const KEY_CONDITION_TAG: u8 = 1;
const OPERATION_TAG: u8 = 2;

/// How the value of an id begins that a client writes itself, so that the id outlives a conflict, and that should expire.
const RUN_RECORD: &str = "committed run-";

/// A valid commit.
#[derive(Default)]
pub(crate) struct Plan {
    /// By name. The default one has none, and has a plan if the commit has an id.
    pub(crate) key_spaces: BTreeMap<String, KeySpacePlan>,
    /// Those of the participants that the commit names.
    pub(crate) services: Vec<Box<dyn ServicePlan>>,
    pub(crate) protocol: CommitProtocol,
    pub(crate) id: Option<CommitId>,
}

/// What a commit does in one key space.
#[derive(Default)]
pub(crate) struct KeySpacePlan {
    pub(crate) part: Part,
    /// For each condition of the part, and then for each increment, its number in the request.
    pub(crate) condition_numbers: Vec<u32>,
}

impl KeySpacePlan {
    /// A client learns by these numbers which of its conditions has failed.
    fn assert_numbered(&self) {
        let writes = self.part.writes.iter().map(|(_, write)| write);
        let increments =
            writes.filter(|write| matches!(write, IntentWrite::Update(Update::Increment(_))));
        let numbered = self.part.conditions.len() + increments.count();
        assert_eq!(
            self.condition_numbers.len(),
            numbered,
            "each condition and increment has a number"
        );
        assert!(self.condition_numbers.is_sorted(), "the numbers follow the order of the request");
    }
}

impl Plan {
    pub(crate) fn of(
        request: &pb::CommitRequest,
        participants: &Participants,
    ) -> Result<Self, Status> {
        let services = participants.0.iter().map(|service| service.new_plan()).collect();
        let mut plan = Self { services, ..Self::default() };
        let mut hash = Context::new(&SHA256);
        let mut numbers = ConditionNumbers { last: 0 };
        for condition in &request.conditions {
            let meaning = plan.add_condition(numbers.take(), condition)?;
            hash.update(&meaning);
        }
        for operation in &request.operations {
            plan.add_operation(operation, &mut numbers)?;
            hash.update(&[OPERATION_TAG]);
            hash.update(&operation.encode_length_delimited_to_vec());
        }
        plan.key_spaces.values().for_each(KeySpacePlan::assert_numbered);
        plan.services.retain(|service| !service.is_empty());

        check_lifetime(request.id_lifetime_seconds)?;
        if !request.id.is_empty() || (request.id_lifetime_seconds != 0 && !plan.has_run_record()) {
            let hash = hash.finish();
            let digits = hex::encode(&hash.as_ref()[..HASH_BYTES]);
            plan.id = Some(id_of(&request.id, Some(digits))?);
            plan.key_space("");
        }
        plan.protocol = plan.protocol_of(request.protocol)?;
        if plan.key_spaces.is_empty() && plan.services.is_empty() {
            // It is an entry of the default key space all the same, so it needs a user there.
            plan.key_space("");
        }
        Ok(plan)
    }

    /// Refuses a commit that is too large for this member, or that writes something twice.
    pub(crate) fn check(&self, limits: &Limits) -> Result<(), Status> {
        self.check_sizes(limits)?;
        self.check_duplicates()?;
        self.services.iter().try_for_each(|service| service.check(limits))
    }

    /// Adds a key space to the commit, unless it has it.
    fn key_space(&mut self, name: &str) -> &mut KeySpacePlan {
        self.key_spaces.entry(name.to_owned()).or_default()
    }

    /// Returns the bytes that stand for the condition in the hash.
    fn add_condition(&mut self, number: u32, condition: &pb::Condition) -> Result<Vec<u8>, Status> {
        for service in &mut self.services {
            if let Some(meaning) = service.add_condition(number, condition)? {
                assert!(meaning.first() > Some(&OPERATION_TAG), "a service has a tag of its own");
                return Ok(meaning);
            }
        }
        if condition.item.is_some() {
            return Err(not_here());
        }
        let refused = |why| invalid(&format!("condition {number} {why}"));
        let given = condition.compare.clone().ok_or_else(|| refused("compares nothing"))?;
        if !given.range_end.is_empty() {
            return Err(refused("has a range: a commit compares single keys"));
        }
        if CompareResult::try_from(given.result).is_err()
            || CompareTarget::try_from(given.target).is_err()
        {
            return Err(refused("has an unknown operator or target"));
        }
        check_key(&condition.key_space, &given.key)?;
        let converted = compare(given);
        // Clients differ in whether they send a zero, so the hash is of what the condition means.
        let meaning =
            Command::Txn(Txn { compares: vec![converted.clone()], ..Txn::default() }).encode();
        let keys = self.key_space(&condition.key_space);
        keys.part.conditions.push(converted);
        keys.condition_numbers.push(number);
        let name = condition.key_space.encode_length_delimited_to_vec();
        Ok([&[KEY_CONDITION_TAG][..], &name, &meaning].concat())
    }

    fn add_operation(
        &mut self,
        operation: &pb::Operation,
        numbers: &mut ConditionNumbers,
    ) -> Result<(), Status> {
        let kind = operation.kind.as_ref().ok_or_else(|| invalid("an operation is empty"))?;
        for service in &mut self.services {
            if service.add_operation(kind, numbers)? {
                return Ok(());
            }
        }
        match kind {
            Kind::Put(put) => {
                self.write(&put.key_space, &put.key, IntentWrite::put(put.value.clone()))
            }
            Kind::Delete(delete) => self.write(&delete.key_space, &delete.key, IntentWrite::Delete),
            Kind::PutKeepingLease(put) => {
                self.update(&put.key_space, &put.key, Update::Value(put.value.clone()))
            }
            Kind::Increment(given) => {
                self.update(&given.key_space, &given.key, Update::Increment(increment(given)?))?;
                self.key_space(&given.key_space).condition_numbers.push(numbers.take());
                Ok(())
            }
            _ => Err(not_here()),
        }
    }

    fn update(&mut self, key_space: &str, key: &Bytes, update: Update) -> Result<(), Status> {
        if key_space.is_empty() && znode_path(key).is_some() {
            return Err(invalid(&format!(
                "{} is a znode, and only a key can be incremented or keep its lease: use a put",
                quoted(key)
            )));
        }
        self.write(key_space, key, IntentWrite::Update(update))
    }

    /// Whether the client writes an id itself.
    pub(crate) fn has_run_record(&self) -> bool {
        let mut writes = self.key_spaces.get("").into_iter().flat_map(|keys| &keys.part.writes);
        writes.any(|(key, write)| run_record(key, write).is_some())
    }

    /// Gives the ids that the client writes itself their period.
    pub(crate) fn limit_run_records(&mut self, period: IdPeriod) {
        let Some(keys) = self.key_spaces.get_mut("") else { return };
        for (key, write) in &mut keys.part.writes {
            if let Some(record) = run_record(key, write) {
                *write = IntentWrite::put(period.added_to(record));
            }
        }
    }

    fn write(&mut self, key_space: &str, key: &Bytes, write: IntentWrite) -> Result<(), Status> {
        check_key(key_space, key)?;
        self.key_space(key_space).part.writes.push((key.clone(), write));
        Ok(())
    }

    fn protocol_of(&self, protocol: i32) -> Result<CommitProtocol, Status> {
        let Ok(protocol) = pb::Protocol::try_from(protocol) else {
            return Err(invalid("the commit protocol is unknown: use two or three phases"));
        };
        if protocol == pb::Protocol::TwoPhase {
            return Ok(CommitProtocol::TwoPhase);
        }
        let unsupported = if self.id.is_some() {
            "an id"
        } else if let Some(service) = self.services.first() {
            service.content()
        } else if self.key_spaces.contains_key("") {
            "the default key space or znodes"
        } else {
            return Ok(CommitProtocol::ThreePhase);
        };
        Err(invalid(&format!("three-phase commit does not support {unsupported}: use two phases")))
    }

    fn check_sizes(&self, limits: &Limits) -> Result<(), Status> {
        check_key_spaces(self.key_spaces.len())?;
        for (name, KeySpacePlan { part, .. }) in &self.key_spaces {
            let place = place(name);
            check_size(&place, part.conditions.len(), "conditions", limits.txn_operations_max)?;
            check_size(&place, part.writes.len(), "operations", limits.txn_operations_max)?;
            check_size(&place, bytes_of(part), "bytes", limits.request_bytes_max)?;
        }
        Ok(())
    }

    fn check_duplicates(&self) -> Result<(), Status> {
        for (name, KeySpacePlan { part, .. }) in &self.key_spaces {
            let id = self.id.as_ref().filter(|_| name.is_empty());
            let mut written: BTreeSet<&Bytes> = id.map(|id| &id.key).into_iter().collect();
            if let Some((key, _)) = part.writes.iter().find(|(key, _)| !written.insert(key)) {
                return Err(written_twice(&key_in(name, key)));
            }
        }
        Ok(())
    }
}

/// The value, if a write to the default key space is a [`RUN_RECORD`].
fn run_record<'a>(key: &[u8], write: &'a IntentWrite) -> Option<&'a str> {
    let IntentWrite::Put { value, .. } = write else { return None };
    if !key.starts_with(ID_PREFIX.as_bytes()) {
        return None;
    }
    str::from_utf8(value).ok().filter(|value| value.starts_with(RUN_RECORD))
}

fn increment(given: &pb::Increment) -> Result<Increment, Status> {
    let min = given.min.unwrap_or(i64::MIN);
    let max = given.max.unwrap_or(i64::MAX);
    if min > max {
        let key = key_in(&given.key_space, &given.key);
        return Err(invalid(&format!(
            "the increment of {key} can never succeed: its minimum {min} is above its maximum {max}"
        )));
    }
    Ok(Increment { by: given.by, min, max })
}

/// The bytes of the keys and values of a part.
fn bytes_of(part: &Part) -> usize {
    let compared = part.conditions.iter().map(|it| match &it.target {
        synod_mvcc::CompareTarget::Value(value) => it.range.start.len() + value.len(),
        _ => it.range.start.len(),
    });
    let written = part.writes.iter().map(|(key, write)| match write {
        IntentWrite::Put { value, .. } | IntentWrite::Update(Update::Value(value)) => {
            key.len() + value.len()
        }
        IntentWrite::Delete
        | IntentWrite::Guard
        | IntentWrite::Append(_)
        | IntentWrite::Update(Update::Increment(_)) => key.len(),
    });
    compared.chain(written).sum()
}

pub(crate) fn check_key(key_space: &str, key: &Bytes) -> Result<(), Status> {
    if (1..=KEY_BYTES_MAX).contains(&key.len()) {
        return Ok(());
    }
    let (place, bytes) = (place(key_space), key.len());
    Err(invalid(&format!("a key in {place} has {bytes} bytes: a key has 1 to {KEY_BYTES_MAX}")))
}

pub(crate) fn check_key_spaces(count: usize) -> Result<(), Status> {
    if count <= TRANSACTION_KEY_SPACES_MAX {
        return Ok(());
    }
    Err(invalid(&format!(
        "the request names {count} key spaces, and the limit is {TRANSACTION_KEY_SPACES_MAX}"
    )))
}

/// Checks an id. `request` is the hash of its commit.
pub(crate) fn id_of(id: &str, request: Option<String>) -> Result<CommitId, Status> {
    if !(1..=COMMIT_ID_BYTES_MAX).contains(&id.len()) || id.contains(char::is_control) {
        return Err(invalid(&format!(
            "an id has 1 to {COMMIT_ID_BYTES_MAX} bytes, and no control characters"
        )));
    }
    Ok(CommitId::new(id, request))
}

pub(crate) fn check_lifetime(seconds: i64) -> Result<(), Status> {
    if (0..=LEASE_TTL_SECONDS_MAX).contains(&seconds) {
        return Ok(());
    }
    Err(invalid(&format!(
        "the lifetime of an id is 1 to {LEASE_TTL_SECONDS_MAX} seconds, or 0 for the cluster's default"
    )))
}
