//! The part that all services of a port share. A service gets a [`Call`] from it for each request.

use crate::call::Call;
use crate::header::demands_leader;
use crate::limits::{CONCURRENT_SCANS_MAX, CONCURRENT_SNAPSHOTS_MAX, Limits};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use synod_access::{Access, AccessControl, Context, Live};
use synod_frontend::accounting::Accounting;
use synod_frontend::usage::Usage;
use synod_frontend::{Frontend, ShutdownSignal};
use tokio::sync::Semaphore;
use tonic::{Request, Status};

/// The shared part of the services. It reaches the cluster only through calls, so none can forget whose
/// rights count. Clones share everything.
#[derive(Clone)]
pub struct ServiceBase {
    access_control: AccessControl,
    /// The key space that this port serves.
    context: Context,
    shared: Arc<Shared>,
}

/// What calls of one port share.
pub struct Shared {
    limits: Live<Limits>,
    /// Tells open streams that the server stops.
    pub closing: ShutdownSignal,
    /// See [`CONCURRENT_SNAPSHOTS_MAX`].
    pub snapshots: Arc<Semaphore>,
    /// Gets what clients do, for a diagnosis.
    pub usage: Usage,
    /// Gets what happens within streams. The port accounts the calls themselves.
    pub accounting: Accounting,
    pub(crate) scans: Arc<Semaphore>,
    /// Whether this member has known a leader since it started.
    pub(crate) had_leader: AtomicBool,
}

impl Shared {
    /// What the operator has set.
    pub fn limits(&self) -> Limits {
        self.limits.get()
    }
}

impl Deref for ServiceBase {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl ServiceBase {
    /// For the port of `frontend`.
    #[must_use]
    pub fn new(frontend: &Frontend, limits: impl Into<Live<Limits>>) -> Self {
        let (access_control, context) = (frontend.access_control.clone(), frontend.context.clone());
        let shared = Shared {
            limits: limits.into(),
            closing: frontend.closing.clone(),
            snapshots: Arc::new(Semaphore::new(CONCURRENT_SNAPSHOTS_MAX)),
            usage: frontend.metrics.usage(),
            accounting: frontend.metrics.accounting().clone(),
            scans: Arc::new(Semaphore::new(CONCURRENT_SCANS_MAX)),
            had_leader: AtomicBool::new(false),
        };
        Self { access_control, context, shared: Arc::new(shared) }
    }

    /// The access control, for logins.
    pub fn access_control(&self) -> &AccessControl {
        &self.access_control
    }

    /// A call of this member itself, for what needs no user.
    pub fn as_node(&self) -> Call {
        self.call(self.access_control.as_node(self.context.clone()))
    }

    /// Returns the message of a request that demands no leader, or while one is known, and the call with the
    /// rights of its user.
    ///
    /// # Errors
    /// The request demands a leader, and none is known.
    pub fn admit<T>(&self, request: Request<T>) -> Result<(Call, T), Status> {
        let (metadata, mut extensions, message) = request.into_parts();
        let call = self.call(extensions.remove().expect("the port has added the access"));
        call.check_leader(&metadata)?;
        Ok((call, message))
    }

    /// Like [`ServiceBase::admit`], for a call that only says how the cluster is doing: see [`Access::for_diagnosis`].
    ///
    /// # Errors
    /// As [`ServiceBase::admit`].
    pub fn admit_diagnosis<T>(&self, request: Request<T>) -> Result<(Call, T), Status> {
        let metadata = request.metadata();
        let token = metadata.get("token").or_else(|| metadata.get("authorization"));
        let token = token.and_then(|it| it.to_str().ok()).unwrap_or_default().to_owned();
        let (call, message) = self.admit(request)?;
        Ok((self.call(call.access.for_diagnosis(&token)), message))
    }

    /// Like [`ServiceBase::admit`], for a stream. Clients do not open a stream again that ended with
    /// "no leader", so a member that has just started waits for its first leader.
    pub async fn admit_stream<T>(&self, request: Request<T>) -> Result<(Call, T), Status> {
        if demands_leader(request.metadata()) {
            self.as_node().wait_for_first_leader().await?;
        }
        self.admit(request)
    }

    /// The call of a request that the port has admitted.
    pub fn call(&self, access: Access) -> Call {
        Call::new(access, Arc::clone(&self.shared))
    }
}
