//! The servers of a proxy, and what all its threads know of them.

use crate::address::number;
use crate::checks::Condition;
use crate::counters::Counters;
use crate::limits::{ATTEMPTS_MAX, SERVERS_TRIED_MAX, SUCCESS_AFTER};
use crate::members::Probe;
use crate::upload::Sent;
use crate::{Settings, Target};
use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_balance::{Admission, Balancer, Budget, Health, Patience, Server};
use synod_tls::ServerTls;
use tokio::sync::watch;
use tracing::debug;

/// If a request is given up after this part of the deadline, the server was late. Otherwise, the client did not wait.
const LATE_PART: f64 = 0.9;

/// How a server does.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerStatus {
    /// `HOST:PORT`.
    pub address: String,
    /// Requests or connections in progress.
    pub pending: u32,
    /// How long an answer takes, from the last ones; with TCP, how long it takes to connect.
    pub latency: Duration,
    /// Whether it gets no requests, because it failed or is slow.
    pub is_left_out: bool,
    /// How many requests it has answered, or should have, since the start.
    pub answers: u64,
    /// How many of them have failed.
    pub failures: u64,
}

pub(crate) struct Service {
    pub(crate) settings: Settings,
    /// For connections of clients.
    pub(crate) tls: Option<ServerTls>,
    pub(crate) counters: Counters,
    begun: Instant,
    state: Mutex<State>,
}

struct State {
    balancer: Balancer,
    admission: Admission,
    budget: Budget,
    hedge_delay: Patience,
    servers: BTreeMap<u64, Known>,
    refused: u64,
}

struct Known {
    address: Arc<str>,
    answers: u64,
    failures: u64,
    condition: Condition,
    probe: Option<Probe>,
    /// Whether its connections are to be ended.
    is_abandoned: watch::Sender<bool>,
}

impl Known {
    fn new(address: &str) -> Self {
        Self {
            address: address.into(),
            answers: 0,
            failures: 0,
            condition: Condition::Ready,
            probe: None,
            is_abandoned: watch::Sender::new(false),
        }
    }
}

impl State {
    /// If all servers fail their checks, the fault is probably in the check, and all are used.
    fn heeds_checks(&self) -> bool {
        self.servers.values().any(|known| known.condition == Condition::Ready)
    }

    /// The servers that get nothing new because of their checks.
    fn unready(&self) -> Vec<u64> {
        let unready = self.servers.iter().filter(|(_, known)| known.condition != Condition::Ready);
        if self.heeds_checks() { unready.map(|(id, _)| *id).collect() } else { Vec::new() }
    }

    fn count(&mut self, server: u64, succeeded: bool) {
        if let Some(known) = self.servers.get_mut(&server) {
            known.answers += 1;
            known.failures += u64::from(!succeeded);
        }
    }
}

impl Service {
    pub(crate) fn new(settings: Settings, tls: Option<ServerTls>, seed: u64) -> Self {
        let state = State {
            balancer: Balancer::new(settings.policy, &[], seed),
            admission: Admission::new(settings.deadline),
            budget: Budget::default(),
            hedge_delay: Patience::default(),
            servers: BTreeMap::new(),
            refused: 0,
        };
        Self {
            settings,
            tls,
            counters: Counters::default(),
            begun: Instant::now(),
            state: Mutex::new(state),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn set_servers(&self, targets: &[Target]) {
        let server = |target: &Target| Server {
            id: number(target.address.as_bytes()),
            weight: target.weight,
        };
        let servers: Vec<Server> = targets.iter().map(server).collect();
        let now = self.begun.elapsed();
        let mut state = self.state();
        if state.servers.is_empty() {
            // None of them is newer than the others.
            state.balancer = Balancer::new(self.settings.policy, &servers, now.as_nanos() as u64);
        } else {
            state.balancer.set_servers(now, &servers);
        }
        let mut old = std::mem::take(&mut state.servers);
        for (Server { id, .. }, target) in servers.iter().zip(targets) {
            let known = old.remove(id).unwrap_or_else(|| Known::new(&target.address));
            state.servers.insert(*id, known);
        }
    }

    pub(crate) fn addresses(&self) -> Vec<Arc<str>> {
        self.state().servers.values().map(|known| Arc::clone(&known.address)).collect()
    }

    /// Records the result of a server's checks. Returns whether it is new.
    pub(crate) fn set_condition(&self, address: &str, condition: Condition) -> bool {
        let mut state = self.state();
        let Some(known) = state.servers.get_mut(&number(address.as_bytes())) else { return false };
        if std::mem::replace(&mut known.condition, condition) == condition {
            return false;
        }
        let heeds_checks = state.heeds_checks();
        for known in state.servers.values() {
            let is_abandoned = heeds_checks && known.condition == Condition::Silent;
            known
                .is_abandoned
                .send_if_modified(|it| std::mem::replace(it, is_abandoned) != is_abandoned);
        }
        true
    }

    pub(crate) fn status(&self) -> Vec<ServerStatus> {
        let now = self.begun.elapsed();
        let state = self.state();
        let unready = state.unready();
        let status = |health: Health| {
            let known = &state.servers[&health.server];
            ServerStatus {
                address: known.address.to_string(),
                pending: health.pending,
                latency: health.latency,
                is_left_out: health.is_left_out || unready.contains(&health.server),
                answers: known.answers,
                failures: known.failures,
            }
        };
        state.balancer.health(now).map(status).collect()
    }

    pub(crate) fn suspect(&self, address: &str) -> bool {
        self.state().balancer.suspect(number(address.as_bytes()))
    }

    pub(crate) fn refused(&self) -> u64 {
        self.state().refused
    }

    /// Begins a request, unless there are too many.
    pub(crate) fn admit(self: &Arc<Self>, sent: &Sent) -> Option<Admitted> {
        let now = self.begun.elapsed();
        let mut state = self.state();
        // Each may need a connection to a server.
        let has_space = (state.admission.pending() as usize) < self.settings.connections_max;
        if !has_space || !state.admission.admit(now) {
            state.refused += 1;
            return None;
        }
        state.budget.add_request();
        Some(Admitted { service: Arc::clone(self), sent: sent.clone(), has_failed: false })
    }

    /// Chooses a server, of those that have not been tried if possible, and adds it to them. Returns `None` after too many. `sent` tells
    /// when the request has been sent, if that can take long.
    pub(crate) fn choose(
        self: &Arc<Self>,
        key: u64,
        tried: &mut Vec<u64>,
        sent: Option<&Sent>,
    ) -> Option<Attempt> {
        let now = self.begun.elapsed();
        let mut state = self.state();
        if tried.len() >= state.servers.len().clamp(ATTEMPTS_MAX, SERVERS_TRIED_MAX) {
            return None;
        }
        let server = if self.settings.check.is_some() {
            let avoided = [state.unready(), tried.clone()].concat();
            state.balancer.choose(now, key, &avoided)?
        } else {
            state.balancer.choose(now, key, tried)?
        };
        tried.push(server);
        let known = &state.servers[&server];
        let address = Arc::clone(&known.address);
        let is_abandoned = self.settings.check.as_ref().map(|_| known.is_abandoned.subscribe());
        let service = Arc::clone(self);
        let (begun, sent) = (Instant::now(), sent.cloned());
        Some(Attempt { service, server, address, begun, sent, is_abandoned, stage: Stage::Waiting })
    }

    /// Whether a request may be sent once more.
    pub(crate) fn may_repeat(&self) -> bool {
        self.state().budget.may_repeat(self.begun.elapsed())
    }

    /// How long to wait before a second server is asked.
    pub(crate) fn hedge_delay(&self) -> Option<Duration> {
        self.state().hedge_delay.time()
    }
}

/// A request that waits for its answer.
pub(crate) struct Admitted {
    service: Arc<Service>,
    sent: Sent,
    pub(crate) has_failed: bool,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let (now, took) = (self.service.begun.elapsed(), self.sent.elapsed());
        let admission = &mut self.service.state().admission;
        if self.has_failed { admission.failed(now, took) } else { admission.finished(now, took) }
    }
}

/// A request that a server works on, until it is dropped.
pub(crate) struct Attempt {
    service: Arc<Service>,
    pub(crate) server: u64,
    pub(crate) address: Arc<str>,
    begun: Instant,
    sent: Option<Sent>,
    /// `None` without active checks.
    is_abandoned: Option<watch::Receiver<bool>>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Waiting,
    /// A response began `at` that time, after `took`. It is a success unless it is cut off.
    Responding {
        at: Instant,
        took: Duration,
    },
    /// The balancer knows the outcome.
    Recorded,
}

impl Attempt {
    /// Ends once the checks show that the server does not respond.
    pub(crate) fn until_abandoned(&self) -> impl Future<Output = ()> + use<> {
        let is_abandoned = self.is_abandoned.clone();
        async move {
            if let Some(mut is_abandoned) = is_abandoned
                && is_abandoned.wait_for(|it| *it).await.is_ok()
            {
                return;
            }
            std::future::pending().await
        }
    }

    /// The last probe of the server.
    pub(crate) fn probe(&self) -> Option<Probe> {
        self.service.state().servers.get(&self.server)?.probe.clone()
    }

    /// A member stays one, so its clients keep their addresses while it starts again.
    pub(crate) fn set_probe(&self, probe: Option<Probe>) {
        let mut state = self.service.state();
        if let Some(known) = state.servers.get_mut(&self.server)
            && !known.probe.as_ref().is_some_and(Probe::has_found_member)
        {
            known.probe = probe;
        }
    }

    /// How long the server has had the whole request.
    fn waited(&self) -> Duration {
        let since_choice = self.begun.elapsed();
        self.sent.as_ref().map_or(since_choice, |sent| sent.elapsed().min(since_choice))
    }

    /// Takes note that there is no connection to the server, unless this process is the reason.
    pub(crate) fn not_reached(&mut self, error: &io::Error) {
        debug!(server = %self.address, "cannot connect: {error}");
        let own =
            [Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM].map(Errno::raw_os_error);
        if error.raw_os_error().is_none_or(|code| !own.contains(&code)) {
            self.failed();
        }
    }

    /// Records a failure of the server.
    pub(crate) fn failed(&mut self) {
        let took = match self.stage {
            Stage::Responding { took, .. } => took,
            Stage::Waiting | Stage::Recorded => self.waited(),
        };
        self.stage = Stage::Recorded;
        let mut state = self.service.state();
        state.balancer.answered(self.service.begun.elapsed(), self.server, took, false);
        state.count(self.server, false);
    }

    /// Records that the server refused the request as wrong.
    pub(crate) fn rejected(&mut self) {
        self.stage = Stage::Recorded;
        let mut state = self.service.state();
        state.balancer.rejected(self.service.begun.elapsed(), self.server, self.waited());
        state.count(self.server, true);
    }

    /// Notes that a response has begun which is no error.
    pub(crate) fn responded(&mut self) {
        self.stage = Stage::Responding { at: Instant::now(), took: self.waited() };
    }

    /// Notes that the response goes on.
    pub(crate) fn progressed(&mut self) {
        if matches!(self.stage, Stage::Responding { at, .. } if at.elapsed() >= SUCCESS_AFTER) {
            self.succeeded();
        }
    }

    /// Records the response as a success, unless its outcome is recorded already.
    pub(crate) fn succeeded(&mut self) {
        let Stage::Responding { took, .. } = self.stage else { return };
        self.stage = Stage::Recorded;
        let mut state = self.service.state();
        state.balancer.answered(self.service.begun.elapsed(), self.server, took, true);
        state.hedge_delay.answered(took);
        state.count(self.server, true);
    }

    /// Records the response as a failure, unless its outcome is recorded already or the client's upload broke it.
    pub(crate) fn cut_off(&mut self) {
        if self.stage != Stage::Recorded && !self.sent.as_ref().is_some_and(Sent::is_broken) {
            self.failed();
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if self.stage == Stage::Waiting && self.sent.as_ref().is_some_and(Sent::is_refused) {
            self.failed();
        }
        self.succeeded();
        let (now, waited) = (self.service.begun.elapsed(), self.waited());
        let mut state = self.service.state();
        if self.stage == Stage::Waiting {
            if waited >= self.service.settings.deadline.mul_f64(LATE_PART) {
                state.balancer.timed_out(now, self.server, waited);
                state.count(self.server, false);
            } else {
                state.balancer.abandoned(now, self.server, waited);
            }
        }
        state.balancer.finished(self.server);
    }
}
