//! Commits or aborts one transaction.
//!
//! # Invariants
//! - A commit is proposed only after every participant has prepared, and only once for an attempt.
//! - While an attempt holds intents, it waits only for its own requests.

use crate::participants::{Prepared, prepare, resolve_in};
use crate::resolver::{end, settle, start};
use crate::task::{Io, Report, all, in_each};
use crate::voting::Voters;
use crate::{
    ATTEMPT_BACKOFF_MAX, ATTEMPT_BACKOFF_MIN, Config, Lost, Outcome, Reason, Spec, Task,
    TransactionFault,
};
use synod_consensus::{GroupId, Instant};
use synod_mvcc::{
    Attempt, Commit, CommitProtocol, Fate, Part, Refusal, Revision, RightsCheck, Settlement,
    TransactionCommand, UpdateRefusal,
};

/// Commits a transaction, or aborts it. `seed` must be random: the ids of the attempts are drawn from it. The task has its
/// outcome before the participants have resolved.
#[must_use]
pub fn commit(config: Config, seed: u64, now: Instant, spec: Spec) -> Task<Outcome> {
    Task::start(config, seed, now, move |io, report| async move {
        Coordinator { io, report, spec, began: now, start_min: 0 }.run().await
    })
}

struct Coordinator {
    io: Io,
    report: Report<Outcome>,
    spec: Spec,
    began: Instant,
    /// The lowest start that the groups accept, as far as they have said.
    start_min: u64,
}

/// The outcome of an attempt, or the groups because of which it was certainly aborted: at least one.
type Attempted = Result<Outcome, Vec<(GroupId, Reason)>>;

impl Coordinator {
    async fn run(mut self) -> Outcome {
        let give_up_at = self.began.after(self.io.config.retry_timeout);
        let mut attempts = 0;
        loop {
            attempts += 1;
            let failures = match self.attempt().await {
                Ok(Outcome::Unknown) => return self.look_up().await.unwrap_or(Outcome::Unknown),
                Ok(outcome) => return outcome,
                Err(failures) => failures,
            };
            let worst = failures.iter().min_by_key(|(group, reason)| self.rank(*group, *reason));
            let (group, reason) = *worst.expect("an attempt fails for a reason");
            if let Some(condition) = self.failed_condition(group, reason) {
                return self.fail(condition).await;
            }
            // An earlier copy of the request may be the reason, or may have committed all the same.
            if let Some(outcome) = self.look_up().await {
                return outcome;
            }
            let may_retry = attempts < self.io.config.attempts_max && self.io.now() < give_up_at;
            if !reason.is_transient() || !may_retry {
                return Outcome::Aborted(group, reason);
            }
            self.make_way(&failures, attempts).await;
        }
    }

    /// Lasting refusals come first, then conditions in the client's order, then what another attempt may overcome.
    fn rank(&self, group: GroupId, reason: Reason) -> (u8, u32, GroupId) {
        match self.failed_condition(group, reason) {
            Some(condition) => (1, condition, group),
            None => (if reason.is_transient() { 2 } else { 0 }, 0, group),
        }
    }

    /// The number of the condition that does not hold, if that is the reason. The bounds of an increment count as one.
    fn failed_condition(&self, group: GroupId, reason: Reason) -> Option<u32> {
        match reason {
            Reason::Refused(Refusal::ConditionFailed { at }) => {
                Some(self.condition_number(group, at))
            }
            Reason::Refused(Refusal::Update { at, reason: UpdateRefusal::OutOfBounds }) => {
                Some(self.spec.parts.get(&group)?.increment_number(at))
            }
            _ => None,
        }
    }

    /// 0 for the condition of the id.
    fn condition_number(&self, group: GroupId, at: usize) -> u32 {
        let checked = self.spec.parts.get(&group).filter(|it| at < it.part.conditions.len());
        checked.map_or(0, |checked| checked.condition_number(at))
    }

    async fn look_up(&self) -> Option<Outcome> {
        self.spec.id.as_ref()?.look_up(&self.io).await
    }

    /// Ends a commit whose condition does not hold.
    async fn fail(&self, condition: u32) -> Outcome {
        let is_hasty = self.io.has(TransactionFault::AbortUnsettledId) && condition > 0;
        match &self.spec.id {
            Some(id) if !is_hasty => {
                id.settle(&self.io, self.part_of(GroupId::DEFAULT).1, condition).await
            }
            _ => Outcome::Failed { condition, is_repeated: false },
        }
    }

    /// Waits for the transactions that were in the way, and for a random time.
    async fn make_way(&mut self, failures: &[(GroupId, Reason)], attempts: u32) {
        let mut resolvers = Vec::new();
        for (group, reason) in failures {
            match *reason {
                Reason::Refused(Refusal::BlockedByIntent(owner)) => {
                    resolvers.push(end(&self.io, *group, owner));
                }
                Reason::Refused(Refusal::Closed { start }) => {
                    self.start_min = self.start_min.max(start);
                }
                _ => {}
            }
        }
        all(resolvers).await;
        let next = self.io.backoff(attempts, ATTEMPT_BACKOFF_MIN, ATTEMPT_BACKOFF_MAX);
        self.io.sleep_until(next).await;
    }

    fn part_of(&self, group: GroupId) -> (Part, RightsCheck) {
        let checked = self.spec.parts.get(&group);
        let part = checked.map(|it| it.part.clone()).unwrap_or_default();
        let check = checked.map_or(RightsCheck::BY_NODE, |it| it.check);
        match &self.spec.id {
            Some(id) if group == GroupId::DEFAULT => {
                let mut part = id.added_to(part);
                if self.io.has(TransactionFault::CommitIdTwice) {
                    part.conditions.pop();
                }
                (part, check)
            }
            _ if self.io.has(TransactionFault::PrepareWithoutRights) => {
                (part, RightsCheck::BY_NODE)
            }
            _ => (part, check),
        }
    }

    async fn attempt(&self) -> Attempted {
        let participants = self.spec.participants();
        if participants.is_empty() {
            let group = self.spec.parts.keys().next().copied().unwrap_or(GroupId::DEFAULT);
            return self.propose_commit(group, None).await;
        }
        let attempt = self.new_attempt(participants).await;
        let Prepared { touched, failures } =
            prepare(&self.io, &attempt, |group| self.part_of(group)).await;
        let is_hasty = self.io.has(TransactionFault::DecideBeforePrepared) && !touched.is_empty();
        let attempted = match attempt.protocol {
            _ if !failures.is_empty() && !is_hasty => Err(failures),
            CommitProtocol::TwoPhase => self.decide(&attempt).await,
            CommitProtocol::ThreePhase => return self.vote(&attempt).await,
        };
        let fate = match attempted {
            Ok(Outcome::Unknown) => return attempted,
            Ok(outcome) => {
                // The caller gets its answer now. The intents are resolved afterwards.
                self.report.get_or_init(|| outcome);
                Fate::Committed
            }
            Err(_) => Fate::Aborted,
        };
        resolve_in(&self.io, &touched, attempt.transaction, fate).await;
        attempted
    }

    async fn new_attempt(&self, participants: Vec<GroupId>) -> Attempt {
        let has_default = self.spec.parts.contains_key(&GroupId::DEFAULT);
        let protocol = if has_default { CommitProtocol::TwoPhase } else { self.spec.protocol };
        let start = match protocol {
            CommitProtocol::TwoPhase => start(&self.io).await,
            CommitProtocol::ThreePhase => {
                let passed = u64::try_from(self.io.now().since(self.began).as_millis());
                self.spec.author.time_ms.unsigned_abs().saturating_add(passed.unwrap_or(0))
            }
        };
        let (transaction, start) = (self.io.draw_id(), start.max(self.start_min));
        Attempt { transaction, protocol, start, participants }
    }

    /// Proposes the entry that commits: the only one, or the decision on an attempt.
    async fn propose_commit(&self, group: GroupId, attempt: Option<Attempt>) -> Attempted {
        let ((part, check), is_default) = (self.part_of(group), group == GroupId::DEFAULT);
        let author = is_default.then(|| self.spec.author.clone());
        let command = TransactionCommand::Commit(Commit { part, author, attempt });
        match self.io.propose(group, command.into(), check).await {
            Ok(applied) => match applied.result {
                Ok(_) => Ok(committed(if is_default { applied.revision } else { Revision(0) })),
                Err(refusal) => Err(vec![(group, Reason::Refused(refusal))]),
            },
            Err(Lost::Unknown) => Ok(Outcome::Unknown),
            Err(lost) => Err(vec![(group, lost.into())]),
        }
    }

    async fn decide(&self, attempt: &Attempt) -> Attempted {
        let outcome = self.propose_commit(GroupId::DEFAULT, Some(attempt.clone())).await?;
        if outcome != Outcome::Unknown {
            return Ok(outcome);
        }
        if self.io.has(TransactionFault::ResolveOnUnknown) {
            return Ok(committed(Revision(0)));
        }
        match self.io.retry(|| settle(&self.io, attempt)).await {
            Ok(Settlement::Committed(revision)) => Ok(committed(revision)),
            Ok(Settlement::Aborted) => Err(vec![(GroupId::DEFAULT, Reason::Unreachable)]),
            Ok(Settlement::Forgotten) | Err(_) => Ok(Outcome::Unknown),
        }
    }

    async fn vote(&self, attempt: &Attempt) -> Attempted {
        let Some(chosen) = Voters::of(&self.io, attempt).pre_commit().await else {
            return Ok(Outcome::Unknown);
        };
        let attempted = match chosen.fate {
            _ if !chosen.is_first => Ok(Outcome::Unknown),
            Fate::Committed => Ok(*self.report.get_or_init(|| committed(Revision(0)))),
            Fate::Aborted => Err(vec![(attempt.participants[0], Reason::Contended)]),
        };
        in_each(&attempt.participants, |group| chosen.apply(&self.io, attempt, group)).await;
        attempted
    }
}

fn committed(revision: Revision) -> Outcome {
    Outcome::Committed { revision, is_repeated: false }
}
