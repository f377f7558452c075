//! The part that all etcd services of a port share. A service gets a [`Call`] from it for each request.

use crate::call::Call;
use crate::header::demands_leader;
use crate::limits::{CONCURRENT_SCANS_MAX, CONCURRENT_SNAPSHOTS_MAX, Limits};
use crate::socket::Peer;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use synod_backend::{AccessControl, Audit, Audited, Context, Credentials};
use tokio::sync::{Semaphore, watch};
use tonic::codegen::http::{HeaderMap, HeaderValue};
use tonic::{Request, Status};

/// The shared part of the services. It reaches the cluster only through calls, so none can forget whose
/// rights count. Clones share everything.
#[derive(Clone)]
pub(crate) struct ServiceBase {
    access_control: AccessControl,
    /// The key space that this port serves.
    context: Context,
    shared: Arc<Shared>,
}

/// What calls of one port share.
pub(crate) struct Shared {
    pub(crate) limits: Limits,
    pub(crate) closing: ShutdownSignal,
    /// See [`CONCURRENT_SNAPSHOTS_MAX`].
    pub(crate) snapshots: Arc<Semaphore>,
    pub(crate) scans: Arc<Semaphore>,
    /// Whether this member has known a leader since it started.
    pub(crate) had_leader: AtomicBool,
}

impl Deref for ServiceBase {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

/// Tells open streams that the server is stopping.
#[derive(Clone)]
pub(crate) struct ShutdownSignal(watch::Receiver<bool>);

impl From<watch::Receiver<bool>> for ShutdownSignal {
    fn from(closing: watch::Receiver<bool>) -> Self {
        Self(closing)
    }
}

impl ShutdownSignal {
    /// Waits until the server stops or is gone.
    pub(crate) async fn wait(&mut self) {
        // An error means that the server is gone.
        let _ = self.0.wait_for(|closing| *closing).await;
    }

    /// Like [`ShutdownSignal::wait`], but owns the signal.
    pub(crate) async fn signal(mut self) {
        self.wait().await;
    }
}

impl ServiceBase {
    pub(crate) fn new(
        access_control: AccessControl,
        context: Context,
        limits: Limits,
        closing: ShutdownSignal,
    ) -> Self {
        let shared = Shared {
            limits,
            closing,
            snapshots: Arc::new(Semaphore::new(CONCURRENT_SNAPSHOTS_MAX)),
            scans: Arc::new(Semaphore::new(CONCURRENT_SCANS_MAX)),
            had_leader: AtomicBool::new(false),
        };
        Self { access_control, context, shared: Arc::new(shared) }
    }

    /// The access control, for logins.
    pub(crate) fn access_control(&self) -> &AccessControl {
        &self.access_control
    }

    /// The audit log.
    pub(crate) fn audit(&self) -> &Audit {
        self.access_control.audit()
    }

    /// A call of this member itself, for what needs no user.
    pub(crate) fn as_node(&self) -> Call {
        Call::new(self.access_control.as_node(self.context.clone()), Arc::clone(&self.shared))
    }

    /// Returns the message of a request that demands no leader, or while one is known, and the call with the
    /// rights of its user.
    pub(crate) fn admit<T>(&self, request: Request<T>) -> Result<(Call, T), Status> {
        let (metadata, mut extensions, message) = request.into_parts();
        let call: Call = extensions.remove().expect("the admission layer has added it");
        call.check_leader(&metadata)?;
        Ok((call, message))
    }

    /// Like [`ServiceBase::admit`], for a stream. Clients do not open a stream again that ended with
    /// "no leader", so a member that has just started waits for its first leader.
    pub(crate) async fn admit_stream<T>(&self, request: Request<T>) -> Result<(Call, T), Status> {
        if demands_leader(request.metadata()) {
            self.as_node().wait_for_first_leader().await?;
        }
        self.admit(request)
    }

    /// The call of a request that has just arrived.
    pub(crate) fn call(
        &self,
        headers: &HeaderMap,
        peer: Option<&Peer>,
        audited: impl Audited,
    ) -> Call {
        // Where etcd's clients and its gateway put it.
        let token = headers.get("token").or_else(|| headers.get("authorization"));
        let access = self.access_control.admit(self.context.clone(), credentials(token, peer));
        Call::new(access.for_request(audited), Arc::clone(&self.shared))
    }
}

/// What a request says of its user.
fn credentials<'a>(token: Option<&'a HeaderValue>, peer: Option<&'a Peer>) -> Credentials<'a> {
    let token = token.map(|value| {
        // What is no text is no token either.
        let text = value.to_str().unwrap_or_default();
        text.strip_prefix("Bearer ").unwrap_or(text)
    });
    Credentials { token, certificate: peer.and_then(|peer| peer.certified_name.as_ref()) }
}
