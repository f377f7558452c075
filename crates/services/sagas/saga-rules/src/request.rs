//! What the requests of clients and operators change. Each can be repeated after an unknown outcome.

use crate::{Definition, Invalid, Kind, Progress, Status, Step, StepProgress, Transaction};
use std::fmt;

/// A request about one transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Request {
    /// Begins a transaction that waits for its client's decision.
    Prepare(Definition),
    /// Begins a saga or a message, or decides that a prepared transaction is completed.
    Submit(Definition),
    /// Adds a step to a prepared transaction.
    Register(Kind, Step),
    /// Decides that a prepared transaction is undone, for this reason.
    Abort(Kind, String),
    /// Makes the calls that wait for their backoff due now.
    Retry,
    /// Undoes a transaction that has not been decided, for this reason.
    Undo(String),
    /// Ends a transaction without any further call, for this reason.
    Stop(String),
}

/// Why a request changes nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// The request is wrong.
    Invalid(Invalid),
    /// There is no such transaction.
    NotFound,
    /// The transaction has this status, for this reason, and the request comes too late.
    TooLate(Status, String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(invalid) => invalid.fmt(f),
            Self::NotFound => {
                f.write_str("there is no transaction with this gid; it may have expired")
            }
            Self::TooLate(status, reason) => {
                let state = match status {
                    Status::Prepared => "is prepared",
                    Status::Submitted => "has been submitted",
                    Status::Aborting => "is being undone",
                    Status::Succeed => "has succeeded",
                    Status::Failed => "has failed",
                };
                write!(
                    f,
                    "the transaction {state}{}{reason}",
                    if reason.is_empty() { "" } else { ": " }
                )
            }
        }
    }
}

impl std::error::Error for Refusal {}

impl From<Invalid> for Refusal {
    fn from(invalid: Invalid) -> Self {
        Self::Invalid(invalid)
    }
}

fn invalid<T>(text: impl Into<String>) -> Result<T, Refusal> {
    Err(Invalid(text.into()).into())
}

impl Request {
    /// Whether it begins a transaction if there is none.
    #[must_use]
    pub fn may_begin(&self) -> bool {
        match self {
            Self::Prepare(_) => true,
            Self::Submit(definition) => !definition.kind.registers_steps(),
            _ => false,
        }
    }

    /// The transaction after the request.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn decide(
        &self,
        current: Option<&Transaction>,
        now_ms: u64,
    ) -> Result<Transaction, Refusal> {
        let mut it = match (current, self) {
            (Some(current), _) => current.clone(),
            (None, Self::Prepare(new) | Self::Submit(new)) if self.may_begin() => begin(new)?,
            (None, _) => return Err(Refusal::NotFound),
        };
        let (kind, status) = (it.definition.kind, it.progress.status);
        self.check_against(&it.definition)?;
        match (self, status) {
            (Self::Prepare(_), Status::Prepared) => {}
            (Self::Submit(given), Status::Prepared) => {
                it.definition.options.update(&given.options);
                it.definition.check()?;
                it.submit(now_ms);
            }
            (Self::Submit(_), Status::Submitted | Status::Succeed) => {}
            (Self::Register(_, step), Status::Prepared) => register(&mut it, step)?,
            (Self::Abort(_, reason) | Self::Undo(reason), Status::Prepared) => {
                it.abort(reason, now_ms)
            }
            (Self::Undo(reason), Status::Submitted) if kind == Kind::Saga => {
                it.abort(reason, now_ms)
            }
            (Self::Abort(..), Status::Aborting | Status::Failed)
            | (Self::Undo(_), Status::Aborting) => {}
            (Self::Retry, _) if !status.is_finished() => retry(&mut it, now_ms),
            (Self::Stop(reason), _) if !status.is_finished() => {
                it.change_status(Status::Failed, reason, now_ms);
            }
            (Self::Stop(reason) | Self::Undo(reason), Status::Failed)
                if *reason == it.progress.reason => {}
            _ => return Err(Refusal::TooLate(status, it.progress.reason)),
        }
        it.settle(now_ms);
        Ok(it)
    }

    /// Refuses a request that is meant for another transaction with the same gid, or that its kind does not have.
    fn check_against(&self, stored: &Definition) -> Result<(), Refusal> {
        let (kind, steps) = match self {
            Self::Prepare(given) | Self::Submit(given) => (given.kind, given.steps.as_slice()),
            Self::Register(kind, _) | Self::Abort(kind, _) => (*kind, [].as_slice()),
            Self::Retry | Self::Undo(_) | Self::Stop(_) => return Ok(()),
        };
        match (self, kind) {
            (Self::Prepare(_), Kind::Saga) => invalid("a saga is not prepared: submit it"),
            (Self::Abort(..), Kind::Saga) => invalid(
                "a client cannot abort a saga: let a step refuse, or use `synod saga stop --undo`",
            ),
            (Self::Register(..), Kind::Saga | Kind::Message) => {
                invalid("only `tcc` and `xa` register branches: list the steps in `steps`")
            }
            _ if kind != stored.kind => invalid(format!(
                "this gid belongs to a transaction of the type `{}`: choose another gid",
                stored.kind.name()
            )),
            _ if !steps.is_empty() && steps != stored.steps => invalid(
                "this gid belongs to a transaction with other steps or payloads: choose another gid",
            ),
            _ => Ok(()),
        }
    }
}

fn begin(definition: &Definition) -> Result<Transaction, Invalid> {
    definition.check()?;
    let progress = Progress {
        status: Status::Prepared,
        changed_ms: definition.created_ms,
        reason: String::new(),
        query: None,
        steps: vec![StepProgress::default(); definition.steps.len()],
    };
    Ok(Transaction { definition: definition.clone(), progress })
}

fn register(transaction: &mut Transaction, step: &Step) -> Result<(), Refusal> {
    match transaction.definition.steps.iter().find(|known| known.id == step.id) {
        Some(known) if known == step => Ok(()),
        Some(_) => invalid(format!("branch {} is registered with other URLs or data", step.id)),
        None => {
            transaction.definition.steps.push(step.clone());
            transaction.progress.steps.push(StepProgress::default());
            Ok(transaction.definition.check()?)
        }
    }
}

fn retry(transaction: &mut Transaction, now_ms: u64) {
    let Progress { steps, query, .. } = &mut transaction.progress;
    for attempts in steps.iter_mut().map(|step| &mut step.attempts).chain([query]).flatten() {
        attempts.next_ms = attempts.next_ms.min(now_ms);
    }
}
