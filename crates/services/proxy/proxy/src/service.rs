//! The servers of a proxy, and what all its threads know of them.

use crate::address::number;
use crate::counters::Counters;
use crate::limits::{ATTEMPTS_MAX, SERVERS_TRIED_MAX, SUCCESS_AFTER};
use crate::upload::Sent;
use crate::{Settings, Target};
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use synod_balance::{Admission, Balancer, Budget, Health, Patience, Server};
use synod_tls::ServerTls;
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
}

impl State {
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
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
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
            let new = || Known { address: target.address.as_str().into(), answers: 0, failures: 0 };
            let known = old.remove(id).unwrap_or_else(new);
            state.servers.insert(*id, known);
        }
    }

    pub(crate) fn status(&self) -> Vec<ServerStatus> {
        let now = self.begun.elapsed();
        let state = self.state();
        let status = |health: Health| {
            let known = &state.servers[&health.server];
            ServerStatus {
                address: known.address.to_string(),
                pending: health.pending,
                latency: health.latency,
                is_left_out: health.is_left_out,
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
        let server = state.balancer.choose(now, key, tried)?;
        tried.push(server);
        let address = Arc::clone(&state.servers[&server].address);
        let service = Arc::clone(self);
        let (begun, sent) = (Instant::now(), sent.cloned());
        Some(Attempt { service, server, address, begun, sent, stage: Stage::Waiting })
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
