//! Carries out commits, and says what became of them.

use super::errors::{aborted, certain, denied, id_taken, of_file, unknown, without_space};
use super::plan::{Plan, id_of};
use super::{Client, Transactions};
use crate::files::errors::not_here;
use crate::limits::{FILE_DECISIONS_MAX, ITEM_DECISIONS_TIMEOUT};
use std::time::Instant;
use synod_access::Share;
use synod_api::synod::transactions::v1 as pb;
use synod_consensus::GroupId;
use synod_etcd_server::errors::failure;
use synod_etcd_server::extension::{grant, header};
use synod_mvcc::{Author, LeaseId, Part, Refusal, Revision};
use synod_transaction::{CommitId, Outcome, Reason, Rejection};
use tonic::{Code, Status};

impl Client {
    pub(super) async fn commit(
        &self,
        service: &Transactions,
        request: pb::CommitRequest,
    ) -> Result<pb::CommitResponse, Status> {
        let plan = Plan::of(&request, &self.call.limits)?;
        let outcome = match self.carry_out(&plan, service, &request).await {
            Ok(outcome) => outcome,
            // An earlier copy of the request may have committed, and may even be the reason.
            Err(refusal) => {
                self.earlier_outcome(plan.id.as_ref(), &refusal).await.ok_or(refusal)?
            }
        };
        let (revision, failed_condition, is_repeated) = match outcome {
            Outcome::Committed { revision, is_repeated } => (revision, None, is_repeated),
            Outcome::Failed { condition, is_repeated } => {
                (Revision(0), Some(condition), is_repeated)
            }
            Outcome::IdTaken => return Err(id_taken(&request.id)),
            Outcome::Aborted(..) | Outcome::Unknown => return Err(unknown(&request.id)),
        };
        if self.call.usage.is_recorded() && !is_repeated {
            self.record_conditions(&request, failed_condition);
        }
        Ok(pb::CommitResponse {
            header: Some(header::at(&self.call, revision)),
            committed: failed_condition.is_none(),
            failed_condition: failed_condition.unwrap_or(0),
            is_repeated,
        })
    }

    /// Reports the condition that has failed, or else all that held.
    fn record_conditions(&self, request: &pb::CommitRequest, failed: Option<u32>) {
        for (number, condition) in (1..).zip(&request.conditions) {
            if let Some(compare) = &condition.compare
                && failed.is_none_or(|failed| failed == number)
            {
                let usage = self.call.usage.in_key_space(&condition.key_space);
                usage.conditional_write(&compare.key, failed.is_none());
            }
        }
    }

    /// After an error, this request has certainly written nothing.
    async fn carry_out(
        &self,
        plan: &Plan,
        service: &Transactions,
        request: &pb::CommitRequest,
    ) -> Result<Outcome, Status> {
        let time_ms = self.call.access.environment().clock.now_ms().cast_signed();
        let author = Author { time_ms, identities: self.identities(&request.znode_digests)? };
        let mut shares = Vec::new();
        for (name, (part, numbers)) in &plan.parts {
            let share = Share::of(self.access(name, &request.credentials).await?);
            shares.push(Share { part: part.clone(), condition_numbers: numbers.clone(), ..share });
        }
        let id = match plan.id.clone() {
            Some(id) => Some(self.with_lifetime(id, request.id_lifetime_seconds).await?),
            None => None,
        };
        let (mut decisions, began) = (0, Instant::now());
        loop {
            shares.truncate(plan.parts.len());
            if !plan.files.is_empty() {
                let files = service.files.as_ref().ok_or_else(not_here)?;
                let share = files.share(&self.call.access, &plan.files).await;
                shares.push(share.map_err(|(at, error)| of_file(&plan.files[at], error))?);
            }
            let of_streams = shares.len();
            if plan.has_streams() {
                let streams = service.streams.as_ref().ok_or_else(not_here)?;
                shares.extend(self.stream_shares(streams, plan, decisions > 0).await?);
            }
            let of_items = shares.len();
            if !plan.items.is_empty() {
                shares.extend(self.item_shares(service, &plan.items).await?);
            }
            decisions += 1;
            let named = |group| named(plan, &shares, group);
            let commit = self.call.access.commit(&shares, plan.protocol, id.as_ref(), &author);
            let committed = match service.streams.as_ref().filter(|_| !plan.messages.is_empty()) {
                Some(streams) => streams.in_turn(&shares, commit).await,
                None => commit.await,
            };
            match committed {
                Ok(Outcome::Aborted(_, Reason::Refused(Refusal::PreconditionFailed)))
                    if decisions < FILE_DECISIONS_MAX => {}
                Ok(Outcome::Aborted(group, reason))
                    if shares[of_items..].iter().any(|it| it.access.group() == group) =>
                {
                    if reason != Reason::Refused(Refusal::PreconditionFailed)
                        || began.elapsed() > ITEM_DECISIONS_TIMEOUT
                    {
                        return Err(crate::tables::status_of(reason));
                    }
                }
                Ok(Outcome::Aborted(group, reason))
                    if shares[of_streams..].iter().any(|it| it.access.group() == group) =>
                {
                    return Err(super::streams::aborted(plan, reason));
                }
                Ok(Outcome::Aborted(group, Reason::Rejected(Rejection::DiskFull))) => {
                    let (name, _) = named(group);
                    return Err(without_space(name, &self.call.access.as_node().in_group(group)));
                }
                Ok(Outcome::Aborted(group, reason)) => {
                    let (name, share) = named(group);
                    let part = share.map(|share| share.part.clone()).unwrap_or_default();
                    return Err(aborted(name, &part, reason));
                }
                Ok(outcome) => return Ok(outcome),
                Err((group, failure)) => {
                    let (name, share) = named(group);
                    let id = id.as_ref().filter(|_| name == Some(""));
                    let uses = share.map(|it| {
                        (
                            &it.access,
                            id.map_or_else(|| it.part.clone(), |id| id.added_to(it.part.clone())),
                        )
                    });
                    return Err(denied(name, uses, failure));
                }
            }
        }
    }

    /// What the key of the id says, if it exists and the client may read it.
    async fn earlier_outcome(&self, id: Option<&CommitId>, refusal: &Status) -> Option<Outcome> {
        // The coordinator has looked, or the cluster does not answer.
        let id = id.filter(|_| refusal.code() != Code::Unavailable)?;
        let (access, keys) = (&self.call.access, vec![id.key.clone()]);
        let read = access.read_groups(&[(access.clone(), keys)]).await.ok()?.ok()?;
        read[&access.group()].keys[0].as_ref().map(|key| id.outcome(key))
    }

    async fn with_lifetime(&self, id: CommitId, seconds: i64) -> Result<CommitId, Status> {
        if seconds == 0 {
            return Ok(id);
        }
        // A lease that may have been granted is no write of the commit.
        let granted = grant(&self.call, LeaseId::NONE, seconds, 0).await.map_err(certain)?;
        Ok(CommitId { lease: granted.lease, ..id })
    }

    pub(super) async fn outcome(
        &self,
        request: pb::OutcomeRequest,
    ) -> Result<pb::OutcomeResponse, Status> {
        let id = id_of(&request.id, request.id_lifetime_seconds, None)?;
        let (access, id) =
            (&self.call.access, self.with_lifetime(id, request.id_lifetime_seconds).await?);
        let uses = || Some((access, id.added_to(Part::default())));
        let outcome =
            access.settle_id(&id).await.map_err(|failure| denied(Some(""), uses(), failure))?;
        let (revision, committed) = match outcome {
            Outcome::Committed { revision, .. } => (revision, true),
            Outcome::Failed { .. } => (access.revision().map_err(failure)?, false),
            Outcome::IdTaken => return Err(id_taken(&request.id)),
            Outcome::Aborted(_, reason) => return Err(aborted(Some(""), &Part::default(), reason)),
            Outcome::Unknown => return Err(unknown(&request.id)),
        };
        Ok(pb::OutcomeResponse { header: Some(header::at(&self.call, revision)), committed })
    }
}

/// The name of a group's key space, which services have not, and its share. The default key space decides even without one.
fn named<'a>(
    plan: &'a Plan,
    shares: &'a [Share],
    group: GroupId,
) -> (Option<&'a str>, Option<&'a Share>) {
    match shares.iter().position(|share| share.access.group() == group) {
        Some(at) => (plan.parts.keys().nth(at).map(String::as_str), Some(&shares[at])),
        None => (Some(""), None),
    }
}
