//! Follows the consumer group through the reference log, and checks the log and the responses to consumers.

use super::CONSUMER_GROUP;
use super::commands::{faultless_replica, replay};
use crate::reference_log::ReferenceLog;
use std::collections::BTreeMap;
use synod_kafka_rules::groups::{self, Identity, Offset, Record, Response, State};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::KeySpace;

/// What is wrong, if anything is.
type Judged = Result<(), String>;

pub(crate) struct GroupLog {
    /// A replica without faults.
    keyspace: KeySpace,
    /// The group as of the last committed entry.
    pub record: Record,
    pub offsets: Vec<Offset>,
    /// The consumer that received each partition in each generation.
    owners: BTreeMap<(i32, u8), usize>,
}

impl Default for GroupLog {
    fn default() -> Self {
        let (record, offsets, owners) = Default::default();
        Self { keyspace: faultless_replica(), record, offsets, owners }
    }
}

impl GroupLog {
    /// Checks the entries that were committed since the last call.
    pub(crate) fn follow(&mut self, log: &ReferenceLog) -> Judged {
        for chosen in &log.chosen()[self.keyspace.applied().0 as usize..] {
            let before = self.keyspace.reader();
            replay(&mut self.keyspace, chosen)?;
            let state = self.keyspace.reader();
            if state.revision() == before.revision() {
                continue;
            }
            let record = groups::read(&state, CONSUMER_GROUP).map_err(|it| it.to_string())?;
            let offsets = groups::offsets(&state, CONSUMER_GROUP).map_err(|it| it.to_string())?;
            let record = record.unwrap_or_default();
            self.check_change(&record)?;
            let mut written = offsets.iter().filter(|it| !self.offsets.contains(it));
            written.try_for_each(|offset| self.check_commit(offset))?;
            (self.record, self.offsets) = (record, offsets);
        }
        Ok(())
    }

    /// A generation is decided once: within it, members only leave or restart, and the leader assigns once.
    fn check_change(&self, new: &Record) -> Judged {
        let old = &self.record;
        let rank = |record: &Record| match record.header.state {
            State::Empty | State::CompletingRebalance => (record.header.generation, 0),
            State::Stable => (record.header.generation, 1),
            State::PreparingRebalance => (record.header.generation, 2),
            State::Assigning | State::Reconciling => unreachable!("the group is a classic one"),
        };
        let continues = |member: &groups::Member| {
            old.members.iter().any(|it| {
                (it.id == member.id || (it.instance.is_some() && it.instance == member.instance))
                    && (it.assignment == member.assignment || rank(old).1 == 0)
            })
        };
        let is_new = new.header.generation > old.header.generation;
        if rank(new) >= rank(old) && (is_new || new.members.iter().all(continues)) {
            return Ok(());
        }
        Err(format!("the log has {new:?} after {old:?}"))
    }

    fn has(&self, member: &str, generation: i32) -> bool {
        self.record.header.generation == generation
            && self.record.members.iter().any(|it| it.id == member)
    }

    fn check_commit(&self, offset: &Offset) -> Judged {
        let (generation, member) = offset.committed.metadata.split_once(' ').unwrap_or_default();
        if self.has(member, generation.parse().unwrap_or(-1)) {
            return Ok(());
        }
        Err(format!("{offset:?} is committed from outside of {:?}", self.record))
    }

    /// Checks a response, as it leaves the coordinator, to a consumer that claims to be `from` in `generation`.
    pub(crate) fn check_response(
        &mut self,
        consumer: usize,
        (from, generation): &(Identity, i32),
        response: &Response,
    ) -> Judged {
        let is_right = match response {
            Response::Join(joined) => joined.generation_id <= self.record.header.generation,
            Response::Sync(synced) => synced.assignment.iter().all(|partition| {
                *self.owners.entry((*generation, *partition)).or_insert(consumer) == consumer
            }),
            Response::Code(
                ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
                | ErrorCode::FENCED_INSTANCE_ID,
            ) => !self.has(&from.member, *generation),
            Response::Code(_) | Response::Left(_) | Response::Permit(_) => true,
            Response::Heartbeat(_) | Response::Match(_) => false,
        };
        if is_right {
            return Ok(());
        }
        let record = &self.record;
        Err(format!(
            "{from:?} of generation {generation} receives {response:?}; the log has {record:?}"
        ))
    }
}
