//! The records of jobs in group 0. `docs/format/jobs.md` has their keys.
//!
//! # Invariants
//!
//! - Every change compares the revision of the record from which it was computed.
//! - A job's request is written with its record, and is deleted by the entry that ends the job.
//!   So the requests are the leader's list of work.

#[cfg(test)]
mod tests;

use std::future::{pending, ready};

use bytes::Bytes;
use prost::Message;
use synod_access::{Access, ClusterClock, Decision, Failure, FirstState, read_decide_commit};
use synod_auth::user_key;
use synod_catalog::PutIfUnchanged;
use synod_consensus::GroupId;
use synod_mvcc::{Command, Delete, KeyRange, KeyValue, Range, Reply};
use tonic::Status;

use super::record::{Event, Record, expired};
use super::submission::Submission;
use crate::limits::JOBS_MAX;
use crate::wire::Job;

const RECORDS: &str = "job/";
const REQUESTS: &str = "job-request/";

/// Group 0, as this node may use it. Cheap to clone.
#[derive(Clone)]
pub(super) struct Store {
    meta: Access,
}

impl Store {
    pub(super) fn new(access: &Access) -> Self {
        Self { meta: access.as_node().in_group(GroupId::META) }
    }

    /// Returns the id of the cluster.
    pub(super) fn cluster(&self) -> u64 {
        self.meta.identity().cluster_id
    }

    /// Returns a revision that later reads include.
    pub(super) fn revision(&self) -> u64 {
        self.meta.revision_changed().map_or(0, |revision| *revision.borrow())
    }

    /// Completes once group 0 has another [revision](Self::revision); never if the node has stopped.
    pub(super) async fn changed_since(&self, seen: u64) {
        let Ok(mut revision) = self.meta.revision_changed() else { return pending().await };
        if revision.wait_for(|revision| *revision != seen).await.is_err() {
            pending().await
        }
    }

    /// Waits until reads have every change that was acknowledged before this call.
    pub(super) async fn linearize(&self) -> Result<(), Status> {
        self.meta.linearize().await.map_err(unavailable)
    }

    pub(super) fn record(&self, id: &str) -> Result<Option<Record>, Status> {
        self.value(key(RECORDS, id))?.as_ref().map(decode).transpose()
    }

    /// Returns all records that can be read.
    pub(super) fn records(&self) -> Result<Vec<Record>, Status> {
        let found = self.read(&Range::of(KeyRange::prefix(RECORDS)))?;
        Ok(found.iter().filter_map(|found| decode(found).ok()).collect())
    }

    /// Returns whether a recorded job is older than the user who has its user's name now.
    pub(super) fn is_of_earlier_user(&self, job: &Job) -> Result<bool, Status> {
        let record = self.value(key(RECORDS, &job.id))?;
        let user = self.value(user_key(&job.user))?;
        Ok(record
            .zip(user)
            .is_some_and(|(record, user)| record.create_revision < user.create_revision))
    }

    pub(super) fn request(&self, id: &str) -> Result<Option<Submission>, Status> {
        self.value(key(REQUESTS, id))?.as_ref().map(decode).transpose()
    }

    /// Returns the ids of the jobs that have yet to end.
    pub(super) fn pending(&self) -> Result<Vec<String>, Status> {
        let found =
            self.read(&Range { keys_only: true, ..Range::of(KeyRange::prefix(REQUESTS)) })?;
        let id = |found: &KeyValue| String::from_utf8_lossy(&found.key[REQUESTS.len()..]).into();
        Ok(found.iter().map(id).collect())
    }

    /// Records a new job. Does nothing for a retry, and refuses another job with the same id.
    pub(super) async fn create(&self, new: &Record, request: &Submission) -> Result<(), Status> {
        let id = &new.job.id;
        self.update(|| {
            let seen = self.meta.revision().map_err(unavailable)?;
            if let Some(record) = self.record(id)? {
                if self.is_of_earlier_user(&record.job)? {
                    return Err(Status::already_exists(format!(
                        "the id {id} belongs to a job of a deleted user; choose another id"
                    )));
                }
                return record.check_retry(new).map(Decision::Done);
            }
            if self.pending()?.len() >= JOBS_MAX {
                return Err(Status::resource_exhausted(format!(
                    "{JOBS_MAX} jobs are running, which is the limit; try again when one of them \
                     has ended"
                )));
            }
            let change = PutIfUnchanged::default()
                .only_if_unchanged(KeyRange::single(key(RECORDS, id)), seen)
                .only_if_unchanged(KeyRange::prefix(REQUESTS), seen)
                .and_put(key(RECORDS, id), new.encode_to_vec().into())
                .and_put(key(REQUESTS, id), request.encode_to_vec().into());
            Ok(Decision::Propose(change, ()))
        })
        .await
    }

    pub(super) fn clock(&self) -> &ClusterClock {
        &self.meta.environment().clock
    }

    /// Applies an event to the newest record of a job, and returns the result.
    pub(super) async fn apply(&self, id: &str, event: &Event) -> Result<Record, Status> {
        self.update(|| {
            let found = self.value(key(RECORDS, id))?.ok_or_else(|| not_found(id))?;
            let record: Record = decode(&found)?;
            let next = record.after(event, self.clock().now_ms());
            if next == record {
                return Ok(Decision::Done(next));
            }
            let mut change = PutIfUnchanged::default()
                .only_if_unchanged(KeyRange::single(found.key.clone()), found.mod_revision)
                .and_put(found.key, next.encode_to_vec().into());
            if next.job.has_ended() {
                change = change.and_delete(key(REQUESTS, id));
            }
            Ok(Decision::Propose(change, next))
        })
        .await
    }

    /// Deletes expired records, and compacts the history of group 0, which would otherwise keep
    /// every request.
    pub(super) async fn sweep(&self) -> Result<(), Status> {
        let state = self.meta.state().map_err(unavailable)?;
        let records = self.records()?;
        let ended = records.iter().map(|it| &it.job).filter(|job| job.has_ended());
        let expired = expired(ended, self.clock().confirmed_ms().unwrap_or(0));
        if !expired.is_empty() {
            let delete = |change: PutIfUnchanged, id: &&str| {
                let record = KeyRange::single(key(RECORDS, id));
                change.only_if_unchanged(record, state.revision()).and_delete(key(RECORDS, id))
            };
            self.propose(expired.iter().fold(PutIfUnchanged::default(), delete)).await?;
        }
        // Without jobs, the history is too small to matter.
        if !records.is_empty() && state.revision() > state.compact_revision() {
            let compact = Command::Compact { revision: state.revision() };
            self.meta.propose(&compact).await.map_err(unavailable)?;
        }
        Ok(())
    }

    /// Has every member write an entry that changes nothing.
    pub(super) async fn propose_nothing(&self) -> Result<(), Failure> {
        // No job has an empty id.
        let delete = Delete { range: KeyRange::single(key(RECORDS, "")), want_previous: false };
        self.meta.propose(&Command::Delete(delete)).await.map(drop)
    }

    async fn update<T>(
        &self,
        decide: impl Fn() -> Result<Decision<PutIfUnchanged, T>, Status>,
    ) -> Result<T, Status> {
        let (decide, propose) = (|| ready(decide()), |change| self.propose(change));
        read_decide_commit(FirstState::Confirmed, self.linearize(), decide, propose).await
    }

    /// Returns whether the change took effect.
    async fn propose(&self, change: PutIfUnchanged) -> Result<bool, Status> {
        match self.meta.propose(&change.command()).await.map_err(unavailable)?.result {
            Ok(Reply::Txn(reply)) => Ok(reply.succeeded),
            Ok(_) => Err(Status::internal("the record of the job had an unexpected reply")),
            Err(refusal) => Err(Status::internal(format!("the job was not recorded: {refusal}"))),
        }
    }

    fn value(&self, key: Bytes) -> Result<Option<KeyValue>, Status> {
        Ok(self.read(&Range::of(KeyRange::single(key)))?.pop())
    }

    fn read(&self, range: &Range) -> Result<Vec<KeyValue>, Status> {
        let found = self.meta.state().map_err(unavailable)?.range(range);
        found
            .map(|found| found.keys)
            .map_err(|error| unavailable(Failure::Fatal(error.to_string())))
    }
}

pub(super) fn not_found(id: &str) -> Status {
    Status::not_found(format!("there is no job {id}; `synod job list` shows those that are kept"))
}

fn key(prefix: &str, id: &str) -> Bytes {
    format!("{prefix}{id}").into()
}

fn decode<T: Message + Default>(found: &KeyValue) -> Result<T, Status> {
    T::decode(found.value.clone()).map_err(|error| {
        Status::internal(format!("the record {} is damaged: {error}", found.key.escape_ascii()))
    })
}

fn unavailable(failure: Failure) -> Status {
    Status::unavailable(format!("the records of jobs are unavailable: {failure}"))
}
