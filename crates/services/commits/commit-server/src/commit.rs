//! Carries out commits, and says what became of them.

use crate::calls::Client;
use crate::errors::{aborted, certain, denied, id_taken, place, unknown, without_space};
use crate::limits::DECISIONS_MAX;
use crate::plan::{Plan, check_lifetime, id_of};
use crate::{Abort, Committing, Participants, ServicePlan};
use std::time::Duration;
use synod_access::{Failure, Feature, Share};
use synod_api::synod::transactions::v1 as pb;
use synod_consensus::GroupId;
use synod_mvcc::{Author, LeaseId, Part, Refusal, Revision};
use synod_service::errors::failure;
use synod_service::{grant, header};
use synod_transaction::{CommitId, IdPeriod, Outcome, Reason, Rejection};
use tokio::time::Instant;
use tonic::{Code, Status};

/// Whose data a share changes.
#[derive(Clone, Copy)]
enum Owner<'a> {
    /// The default one has no name.
    KeySpace(&'a str),
    Service(&'a dyn ServicePlan),
}

/// The shares of one decision, each in another group. Those of the key spaces come first.
#[derive(Default)]
struct Shares<'a> {
    all: Vec<Share>,
    owners: Vec<Owner<'a>>,
}

impl<'a> Shares<'a> {
    fn push(&mut self, owner: Owner<'a>, share: Share) {
        self.all.push(share);
        self.owners.push(owner);
    }

    fn truncate(&mut self, count: usize) {
        self.all.truncate(count);
        self.owners.truncate(count);
    }

    fn in_group(&self, group: GroupId) -> Option<(Owner<'a>, &Share)> {
        assert_eq!(self.all.len(), self.owners.len(), "each share has its owner");
        let position = self.all.iter().position(|share| share.access.group() == group)?;
        Some((self.owners[position], &self.all[position]))
    }
}

impl Client {
    pub(crate) async fn commit(
        &self,
        participants: &Participants,
        request: pb::CommitRequest,
    ) -> Result<pb::CommitResponse, Status> {
        let mut plan = Plan::of(&request, participants)?;
        if plan.has_run_record()
            && let Some(period) = self.period(request.id_lifetime_seconds).await
        {
            plan.limit_run_records(period);
        }
        let outcome = match self.carry_out(&plan, &request).await {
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
    async fn carry_out(&self, plan: &Plan, request: &pb::CommitRequest) -> Result<Outcome, Status> {
        plan.check(&self.call.limits())?;
        let time_ms = self.call.access.environment().clock.now_ms().cast_signed();
        let author = Author { time_ms, identities: self.identities(&request.znode_digests)? };
        let mut shares = Shares::default();
        for (name, keys) in &plan.key_spaces {
            let access = self.access(name, &request.credentials).await?;
            let condition_numbers = keys.condition_numbers.clone();
            let share = Share { part: keys.part.clone(), condition_numbers, ..Share::of(access) };
            shares.push(Owner::KeySpace(name), share);
        }
        let id = match plan.id.clone() {
            Some(id) => Some(self.with_lifetime(id, request.id_lifetime_seconds).await?),
            None => None,
        };

        let began = Instant::now();
        let mut decisions = 0;
        loop {
            shares.truncate(plan.key_spaces.len());
            for service in &plan.services {
                for share in service.shares(&self.call, decisions > 0).await? {
                    shares.push(Owner::Service(&**service), share);
                }
            }
            decisions += 1;

            let mut committing: Committing<'_> =
                Box::pin(self.call.access.commit(&shares.all, plan.protocol, id.as_ref(), &author));
            for service in &plan.services {
                committing = service.in_turn(&shares.all, committing);
            }
            match committing.await {
                // Another client has changed what a service has read.
                Ok(Outcome::Aborted(_, Reason::Refused(Refusal::PreconditionFailed)))
                    if decisions < DECISIONS_MAX => {}
                Ok(Outcome::Aborted(group, reason)) => {
                    self.after_abort(&shares, group, reason, began.elapsed())?
                }
                Ok(outcome) => return Ok(outcome),
                Err((group, failed)) => return Err(not_begun(&shares, group, id.as_ref(), failed)),
            }
        }
    }

    /// Returns the client's error, or `Ok` to decide again.
    fn after_abort(
        &self,
        shares: &Shares<'_>,
        group: GroupId,
        reason: Reason,
        elapsed: Duration,
    ) -> Result<(), Status> {
        let (name, part) = match shares.in_group(group) {
            Some((Owner::Service(service), share)) => {
                return service.after_abort(Abort { share, reason, elapsed });
            }
            Some((Owner::KeySpace(name), share)) => (name, share.part.clone()),
            // The default key space decides even without a share.
            None => ("", Part::default()),
        };
        if reason == Reason::Rejected(Rejection::DiskFull) {
            let why = "a member's disk is nearly full: delete data, or add space. `synod cluster health` names the member";
            return Err(without_space(&place(name), &self.call.access.in_group(group), why));
        }
        Err(aborted(&place(name), &part, reason))
    }

    /// What the key of the id says, if it exists and the client may read it.
    async fn earlier_outcome(&self, id: Option<&CommitId>, refusal: &Status) -> Option<Outcome> {
        // The coordinator has looked, or the cluster does not answer.
        let id = id.filter(|_| refusal.code() != Code::Unavailable)?;
        let access = &self.call.access;
        let keys = vec![id.key.clone()];
        let read = access.read_groups(&[(access.clone(), keys)]).await.ok()?.ok()?;
        read[&access.group()].keys[0].as_ref().map(|key| id.outcome(key))
    }

    async fn with_lifetime(&self, id: CommitId, seconds: i64) -> Result<CommitId, Status> {
        if self.has_periods() || seconds == 0 {
            return Ok(CommitId { period: self.period(seconds).await, ..id });
        }
        // A lease that may have been granted is no write of the commit.
        let granted = grant(&self.call, LeaseId::NONE, seconds, 0).await.map_err(certain)?;
        Ok(CommitId { lease: granted.lease, ..id })
    }

    /// Release 0.5 takes an id with a period for that of another commit.
    fn has_periods(&self) -> bool {
        self.call.access.as_node().status().supports(Feature::CommitIdExpiry)
    }

    /// How long an id is kept whose request asks for so many seconds; `None` if no period ends it.
    fn lifetime(&self, seconds: i64) -> Option<Duration> {
        let lifetime = match seconds {
            0 => self.id_lifetime.0?,
            _ => Duration::from_secs(seconds.unsigned_abs()),
        };
        self.has_periods().then_some(lifetime)
    }

    async fn period(&self, seconds: i64) -> Option<IdPeriod> {
        let lifetime_ms = u64::try_from(self.lifetime(seconds)?.as_millis()).unwrap_or(u64::MAX);
        let since_ms = self.call.access.environment().clock.stamp_ms().await;
        Some(IdPeriod { since_ms, until_ms: since_ms.saturating_add(lifetime_ms) })
    }

    pub(crate) async fn outcome(
        &self,
        request: pb::OutcomeRequest,
    ) -> Result<pb::OutcomeResponse, Status> {
        let id = id_of(&request.id, None)?;
        check_lifetime(request.id_lifetime_seconds)?;
        let id = self.with_lifetime(id, request.id_lifetime_seconds).await?;
        let access = &self.call.access;
        let uses = || Some((access, id.added_to(Part::default())));
        let outcome = access.settle_id(&id).await.map_err(|failure| denied("", uses(), failure))?;
        // No commit has decided this id, or its key has expired.
        let is_unknown = matches!(outcome, Outcome::Failed { condition: 0, .. });
        let ids_kept = self.lifetime(0).filter(|_| is_unknown).unwrap_or_default();
        let (revision, committed) = match outcome {
            Outcome::Committed { revision, .. } => (revision, true),
            Outcome::Failed { .. } => (access.revision().map_err(failure)?, false),
            Outcome::IdTaken => return Err(id_taken(&request.id)),
            Outcome::Aborted(_, reason) => {
                return Err(aborted(&place(""), &Part::default(), reason));
            }
            Outcome::Unknown => return Err(unknown(&request.id)),
        };
        Ok(pb::OutcomeResponse {
            header: Some(header::at(&self.call, revision)),
            committed,
            ids_kept_seconds: ids_kept.as_secs(),
        })
    }
}

/// The error of a commit that has not begun in `group`, mostly for lack of a right.
fn not_begun(
    shares: &Shares<'_>,
    group: GroupId,
    id: Option<&CommitId>,
    failed: Failure,
) -> Status {
    match shares.in_group(group) {
        Some((Owner::Service(_), _)) => certain(failure(failed)),
        Some((Owner::KeySpace(name), share)) => {
            let mut part = share.part.clone();
            if let Some(id) = id.filter(|_| name.is_empty()) {
                part = id.added_to(part);
            }
            denied(name, Some((&share.access, part)), failed)
        }
        None => denied("", None, failed),
    }
}
