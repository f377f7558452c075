//! The limits of a user in the protocols over HTTP, which learn the user in the middle of a request.

use super::{Accounting, Throttle, Throttled};
use crate::{Frontend, Peer, RunningRequest};
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use synod_access::Access;
use synod_metrics::stages;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;

/// Throttles one request. It does nothing unless [`Self::admit`] has found a user with limits.
#[derive(Debug)]
pub struct HttpThrottle<'a> {
    accounting: &'a Accounting,
    protocol: &'static str,
    head: &'a Parts,
    admission: OnceLock<Admission>,
}

/// What has happened to the request of a user with limits.
#[derive(Debug)]
struct Admission {
    throttle: Throttle,
    waited: Duration,
    is_refused: bool,
}

impl<'a> HttpThrottle<'a> {
    /// For the request that has this head, and that `running` counts.
    #[must_use]
    pub fn new(frontend: &'a Frontend, head: &'a Parts, running: &RunningRequest) -> Self {
        let (accounting, protocol) = (frontend.metrics.accounting(), running.entry.protocol);
        Self { accounting, protocol, head, admission: OnceLock::new() }
    }

    /// Waits for the turn of the request, of whose body `bytes` have been read.
    ///
    /// # Errors
    /// That would take longer than `wait_max`, or the user has too many connections.
    pub async fn admit(
        &self,
        access: &Access,
        bytes: u64,
        wait_max: Duration,
    ) -> Result<(), Throttled> {
        let Some(throttle) = self.accounting.throttle(self.protocol, access) else { return Ok(()) };
        let since = Instant::now();
        let admitted = throttle.admit_over_http(self.head.extensions.get(), bytes, wait_max).await;
        stages::restart();
        let admission =
            Admission { throttle, waited: since.elapsed(), is_refused: admitted.is_err() };
        self.admission.get_or_init(|| admission);
        admitted
    }

    /// Delays a request that releases something, and refuses none: see [`Throttle::admit_release`].
    pub async fn admit_release(&self, access: &Access) {
        let Some(throttle) = self.accounting.throttle(self.protocol, access) else { return };
        let since = Instant::now();
        throttle.admit_release().await;
        stages::restart();
        self.admission.get_or_init(|| Admission {
            throttle,
            waited: since.elapsed(),
            is_refused: false,
        });
    }

    /// Slows the body of an admitted request or of its response down to the limit of bytes.
    pub fn pace(&self, body: &mut Body) {
        if let Some(admission) = self.admission.get().filter(|admission| !admission.is_refused) {
            *body = admission.throttle.pace(std::mem::replace(body, Body::empty()));
        }
    }

    /// Keeps the wait out of the cluster's latency, and a refusal out of its failures.
    pub fn report_to(&self, running: &mut RunningRequest) {
        if let Some(admission) = self.admission.get() {
            running.note_throttling(admission.waited, admission.is_refused);
        }
    }
}

impl Throttle {
    /// Admits a request and its connection. A call from within the process has no `peer`.
    pub(crate) async fn admit_over_http(
        &self,
        peer: Option<&Peer>,
        bytes: u64,
        wait_max: Duration,
    ) -> Result<(), Throttled> {
        if let Some(peer) = peer {
            self.admit_connection(&peer.connection).await?;
        }
        self.admit_request(bytes, wait_max).await
    }
}
