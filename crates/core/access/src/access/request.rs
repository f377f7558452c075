//! What an [`Access`] remembers of the request that it serves: for the audit log, and to end the request when a
//! right that it depends on is withdrawn.
//!
//! # Invariants
//! - A request has at most one refusal in the audit log, however many checks it fails.
//! - An access without a request logs nothing. A protocol that checks several requests as one names each when it
//!   knows which was refused.

use super::{Access, denied};
use crate::{AuditEvent, AuditResult, Audited, AuditedRequest, Failure, Refused};
use parking_lot::{Mutex, MutexGuard};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use synod_auth::{Denied, GroupUse, Need, TopicUse};

/// See the module's documentation.
pub(crate) struct Request<A: ?Sized = dyn Audited> {
    is_refused: AtomicBool,
    needs: Mutex<Vec<Need>>,
    audited: A,
}

impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Request({})", self.audited.name())
    }
}

impl Request {
    fn needs(&self) -> MutexGuard<'_, Vec<Need>> {
        self.needs.lock()
    }
}

impl Access {
    /// The same caller, for one request. The audit log gets its refusal, whichever check decides on it.
    #[must_use]
    pub fn for_request(self, audited: impl Audited) -> Self {
        let (is_refused, needs) = (AtomicBool::new(false), Mutex::default());
        Self { request: Some(Arc::new(Request { is_refused, needs, audited })), ..self }
    }

    /// The same caller, for a part of the request that is about something else, such as one of its keys. It counts as a
    /// request of its own.
    #[must_use]
    pub fn about(&self, resource: String) -> Self {
        let Some(Request { audited, .. }) = self.request.as_deref() else { return self.clone() };
        self.clone().for_request(AuditedRequest::new(audited.address(), audited.name(), resource))
    }

    /// Where the request came from.
    #[must_use]
    pub fn address(&self) -> Option<IpAddr> {
        self.request.as_deref().and_then(|request| request.audited.address())
    }

    /// Refuses the request for a reason that was found elsewhere, such as a key that a reader does not show, or an
    /// ACL. Returns the reason as it applies to this caller.
    pub fn refuse(&self) -> Denied {
        self.refuse_with(self.authority().err().unwrap_or(Denied::NotPermitted))
    }

    /// Refuses the request for this reason, and returns it.
    pub fn refuse_with(&self, reason: Denied) -> Denied {
        // These two are about the cluster, not about the caller.
        if !matches!(reason, Denied::NotEnabled | Denied::VerifiesOnly) {
            self.log_refusal(&reason);
        }
        reason
    }

    /// Logs that the request is refused by a rule of its service, such as a lock.
    pub fn log_refusal(&self, reason: &dyn fmt::Display) {
        if let Some(request) = self.request.as_deref()
            && !request.is_refused.swap(true, Ordering::Relaxed)
        {
            let event = self.event(request, AuditResult::Refused(reason.to_string()));
            self.access_control.audit().refusal(event);
        }
    }

    /// Passes on a failure, and logs it if it is a denial.
    pub(super) fn audited(&self, failure: Failure) -> Failure {
        if let Failure::Refused(Refused::Denied(reason)) = failure {
            self.refuse_with(reason);
        }
        failure
    }

    /// The audit log's event for a request that needed the role `root`, or the right to manage a topic or a table or to abort a
    /// transaction, and was not refused; `None` for others.
    pub fn administrative_event(&self, result: impl FnOnce() -> AuditResult) -> Option<AuditEvent> {
        let request = self.request.as_deref()?;
        let is_administrative = |need: &Need| {
            matches!(
                need,
                Need::Root
                    | Need::Topic(_, TopicUse::Manage)
                    | Need::Table(_, TopicUse::Manage)
                    | Need::TransactionalId(_, GroupUse::Use)
            )
        };
        let is_administrative = request.needs().iter().any(is_administrative);
        let is_refused = request.is_refused.load(Ordering::Relaxed);
        (is_administrative && !is_refused).then(|| self.event(request, result()))
    }

    /// Logs how a request that changes something has ended, for a protocol whose requests have several outcomes.
    pub async fn log_change(&self, result: AuditResult) {
        if let Some(request) = self.request.as_deref() {
            self.access_control.audit().administrative(self.event(request, result)).await;
        }
    }

    fn event(&self, Request { audited, .. }: &Request, result: AuditResult) -> AuditEvent {
        AuditEvent {
            user: self.user().map(str::to_owned),
            address: audited.address(),
            request: audited.name(),
            resource: audited.resource(),
            result,
        }
    }

    /// Verifies a password that the request carries, and returns a token.
    ///
    /// # Errors
    /// See [`AccessControl::log_in`](crate::AccessControl::log_in).
    pub async fn log_in(&self, name: &str, password: &str) -> Result<String, Failure> {
        let token = self.access_control.log_in(name, password, self.address()).await;
        token.map_err(|it| self.audited(it))
    }

    /// The same for a client that wants to know what is wrong.
    ///
    /// # Errors
    /// See [`AccessControl::log_in_for_diagnosis`](crate::AccessControl::log_in_for_diagnosis).
    pub async fn log_in_for_diagnosis(
        &self,
        name: &str,
        password: &str,
    ) -> Result<String, Failure> {
        let token = self.access_control.log_in_for_diagnosis(name, password, self.address()).await;
        token.map_err(|it| self.audited(it))
    }

    /// The same request, whose `token` also counts if this member has issued it without a majority. Only for calls that change
    /// nothing, and show no data of clients.
    #[must_use]
    pub fn for_diagnosis(self, token: &str) -> Self {
        match self.access_control.0.diagnosis_logins.find(token) {
            Some(caller) => Self { caller, ..self },
            None => self,
        }
    }

    /// Records that the request needs this for as long as it runs: see [`Access::withdrawn`]. The calls that require
    /// a login, the role `root` or the right to a topic do it by themselves.
    pub fn depend_on(&self, need: Need) {
        let Some(request) = &self.request else { return };
        let mut needs = request.needs();
        if !needs.contains(&need) {
            needs.push(need);
        }
    }

    /// Whether [`Access::withdrawn`] can ever complete.
    #[must_use]
    pub fn depends_on_rights(&self) -> bool {
        self.request.as_ref().is_some_and(|request| !request.needs().is_empty())
    }

    /// Completes with a refusal once this node knows that the caller lacks something that the request depends on.
    /// That includes a caller without a login when authentication is enabled.
    pub async fn withdrawn(&self) -> Failure {
        let mut changed = self.access_control.0.accounts.changed();
        loop {
            if let Err(failure) = self.check_dependencies() {
                return failure;
            }
            changed.changed().await.expect("this access keeps the accounts");
        }
    }

    /// Checks what the request depends on, by rights that are as recent as those of a read.
    ///
    /// # Errors
    /// As [`Access::reader`].
    pub async fn confirm_dependencies(&self) -> Result<(), Failure> {
        self.reader().await?;
        self.check_dependencies()
    }

    fn check_dependencies(&self) -> Result<(), Failure> {
        let Some(request) = &self.request else { return Ok(()) };
        let checked = request.needs().iter().try_for_each(|need| self.meets(need));
        checked.map_err(|reason| denied(self.refuse_with(reason)))
    }
}
