//! Counts requests by outcome, and writes the proxy's metrics.

use crate::answer::Answer;
use crate::service::ServerStatus;
use crate::upload::Sent;
use crate::upstream::is_failure;
use http::{Response, StatusCode};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use synod_metrics::{Durations, REQUEST_BOUNDS, Text};

/// How a request ended, as far as the head of its response tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Success,
    /// A server or the proxy has refused it as wrong or unsupported.
    ClientError,
    ServerError,
    /// No server gave a response that could be forwarded.
    Unreachable,
    Timeout,
    /// Load shedding has refused it.
    Shed,
    /// The client has left.
    Cancelled,
}

/// The values of the label `outcome`, in the order of [`Outcome`].
const OUTCOMES: [&str; 7] =
    ["success", "client_error", "server_error", "unreachable", "timeout", "shed", "cancelled"];

impl Outcome {
    fn of(response: &Response<Answer>) -> Self {
        match (response.body(), response.status()) {
            (Answer::Own(_), StatusCode::BAD_GATEWAY) => Self::Unreachable,
            (Answer::Own(_), StatusCode::GATEWAY_TIMEOUT) => Self::Timeout,
            (Answer::Own(_), StatusCode::SERVICE_UNAVAILABLE) => Self::Shed,
            (_, status) if is_failure(status) => Self::ServerError,
            (_, status) if status >= StatusCode::BAD_REQUEST => Self::ClientError,
            _ => Self::Success,
        }
    }
}

/// The counters of a proxy. With TCP, a connection counts as a request.
pub(crate) struct Counters {
    outcomes: [AtomicU64; OUTCOMES.len()],
    durations: Durations,
    retries: AtomicU64,
    hedges: AtomicU64,
}

/// A request that is counted when it is dropped: as cancelled, unless it has a response.
pub(crate) struct Running<'a> {
    counters: &'a Counters,
    sent: &'a Sent,
    outcome: Outcome,
}

impl Default for Counters {
    fn default() -> Self {
        let (outcomes, retries, hedges) = Default::default();
        Self { outcomes, durations: Durations::new(&REQUEST_BOUNDS), retries, hedges }
    }
}

impl Counters {
    pub(crate) fn begin<'a>(&'a self, sent: &'a Sent) -> Running<'a> {
        Running { counters: self, sent, outcome: Outcome::Cancelled }
    }

    pub(crate) fn count(&self, outcome: Outcome, took: Duration) {
        self.outcomes[outcome as usize].fetch_add(1, Relaxed);
        // Otherwise the latency would improve with the overload.
        if outcome != Outcome::Shed {
            self.durations.add(took);
        }
    }

    /// Counts the choice of the last of the servers that a request has `tried`, if there were others before.
    pub(crate) fn count_retry(&self, tried: &[u64]) {
        if tried.len() > 1 {
            self.retries.fetch_add(1, Relaxed);
        }
    }

    pub(crate) fn count_hedge(&self) {
        self.hedges.fetch_add(1, Relaxed);
    }

    pub(crate) fn write(&self, text: &mut Text, servers: &[ServerStatus]) {
        let name = "synod_proxy_requests_total";
        text.family(name, "counter", "Requests of clients, or with TCP their connections.");
        for (outcome, count) in OUTCOMES.iter().zip(&self.outcomes) {
            text.sample(name, &[("outcome", outcome)], count.load(Relaxed));
        }
        let name = "synod_proxy_request_duration_seconds";
        text.family(name, "histogram", "Time from the end of a request to its response's head.");
        text.histogram(name, &[], &self.durations.histogram());
        let help = "Attempts that followed a failed one.";
        text.single("synod_proxy_retries_total", "counter", help, self.retries.load(Relaxed));
        let help = "Attempts that began beside a slow one.";
        text.single("synod_proxy_hedges_total", "counter", help, self.hedges.load(Relaxed));
        write_servers(text, servers);
    }
}

fn write_servers(text: &mut Text, servers: &[ServerStatus]) {
    text.single("synod_proxy_servers", "gauge", "Upstream servers.", servers.len());
    let mut family = |name, kind, help, value: fn(&ServerStatus) -> f64| {
        text.family(name, kind, help);
        servers.iter().for_each(|it| text.sample(name, &[("server", &it.address)], value(it)));
    };
    let help = "1 while the server is ejected, because it fails or is slow.";
    family("synod_proxy_server_ejected", "gauge", help, |it| it.is_left_out.into());
    let help = "Requests in progress at the server.";
    family("synod_proxy_server_pending_requests", "gauge", help, |it| it.pending.into());
    let help = "The latency that the balancer expects of the server.";
    family("synod_proxy_server_latency_seconds", "gauge", help, |it| it.latency.as_secs_f64());
    let help = "Attempts that the server has answered, or should have.";
    family("synod_proxy_server_requests_total", "counter", help, |it| it.answers as f64);
    let help = "Those of them that failed.";
    family("synod_proxy_server_failures_total", "counter", help, |it| it.failures as f64);
}

impl Running<'_> {
    pub(crate) fn end(mut self, response: &Response<Answer>) {
        self.outcome = Outcome::of(response);
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.counters.count(self.outcome, self.sent.elapsed());
    }
}
