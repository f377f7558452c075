//! What a balancer knows of a server.

use crate::errors::Errors;
use crate::latency::Latency;
use crate::median::Median;
use std::time::Duration;

/// So many failures in a row mean that a server is broken, not a request.
const FAILURES_MAX: u32 = 5;
/// If all servers fail some requests, a streak must be less likely than this before it counts against one of them.
const STREAK_CHANCE_MAX: f64 = 1e-6;
/// A server is slower than another one if its median latency is so many times as long, and longer by the margin. Less is noise, which
/// must not override the weights.
const SLOWER_FACTOR: f64 = 1.25;
const SLOWER_MARGIN: Duration = Duration::from_millis(1);
/// The same for the peak latency, which shows a sudden slowdown before the median does.
const SPIKE_FACTOR: u32 = 8;
const SPIKE_MARGIN: Duration = Duration::from_millis(50);
/// A difference of failure rates that counts: one recent failure exceeds it.
const FAILURE_RATE_MARGIN: f64 = 0.01;
/// For how long a server that is left out gets no requests. It doubles each time, up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// How long a new server takes to get its share, and with which part of it, in percent, it begins.
const SLOW_START: Duration = Duration::from_secs(10);
const SLOW_START_PERCENT: u64 = 10;

/// For how long a server must have been slower than the others before it is left out. When the load changes, some servers are done with their
/// queues sooner than others.
const SLOW_FOR: Duration = Duration::from_secs(1);

/// Where requests can go.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Server {
    /// Chosen by the host, and unique.
    pub id: u64,
    /// How much it can do, compared with the others.
    pub weight: u32,
}

/// How a server does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Health {
    /// See [`Server::id`].
    pub server: u64,
    /// Requests in progress.
    pub pending: u32,
    /// How long an answer takes, from the last ones.
    pub latency: Duration,
    /// Whether it gets no requests, because it failed or is slow.
    pub is_left_out: bool,
}

/// A server, and what requests have shown.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) server: Server,
    /// Requests in progress.
    pub(crate) pending: u32,
    pub(crate) latency: Latency,
    median: Median,
    /// What smooth round robin owes it.
    pub(crate) credit: i64,
    pub(crate) errors: Errors,
    /// Since when its answers take much longer than those of others.
    slow_since: Option<Duration>,
    /// When it began to get requests; `None` if it was there from the beginning, and needs no slow start.
    since: Option<Duration>,
    paused_until: Duration,
    /// How often it was left out without doing well in between.
    pauses: u32,
}

impl Known {
    pub(crate) fn new(server: Server, since: Option<Duration>) -> Self {
        Self {
            server,
            pending: 0,
            latency: Latency::default(),
            median: Median::default(),
            credit: 0,
            errors: Errors::default(),
            slow_since: None,
            since,
            paused_until: Duration::ZERO,
            pauses: 0,
        }
    }

    pub(crate) fn health(&self, now: Duration) -> Health {
        Health {
            server: self.server.id,
            pending: self.pending,
            latency: self.median.get().unwrap_or_default(),
            is_left_out: self.is_paused(now),
        }
    }

    pub(crate) fn is_paused(&self, now: Duration) -> bool {
        now < self.paused_until
    }

    /// How much of its share it gets while it starts slowly, in percent.
    pub(crate) fn ramp_percent(&self, now: Duration) -> u64 {
        let age = self.since.map_or(SLOW_START, |since| now.saturating_sub(since).min(SLOW_START));
        let grown = (100 - SLOW_START_PERCENT) * age.as_millis() as u64;
        SLOW_START_PERCENT + grown / SLOW_START.as_millis() as u64
    }

    /// The weight, less while it starts slowly; in hundredths, and never zero.
    pub(crate) fn weight(&self, now: Duration) -> u64 {
        (u64::from(self.server.weight) * self.ramp_percent(now)).max(1)
    }

    /// Requests in progress, and errors that still count as such.
    pub(crate) fn load(&self, now: Duration) -> f64 {
        f64::from(self.pending) + f64::from(self.errors.held(now))
    }

    /// Records the latency of a request.
    pub(crate) fn add_latency(&mut self, now: Duration, took: Duration) {
        self.latency.add(now, took);
        self.median.add(took);
    }

    /// Records a failure that counts like a response after `penalty`. The median gets no penalties, because they are derived from it.
    pub(crate) fn failed(&mut self, now: Duration, took: Duration, penalty: Duration) {
        self.latency.add(now, took.max(penalty));
        if self.median.get().is_some_and(|median| took > median) {
            self.median.add(took);
        }
        self.errors.count(true);
        self.errors.hold(now, penalty.saturating_sub(took));
    }

    /// Whether its streak of failures is too long for a server that fails at `usual_rate`.
    pub(crate) fn is_broken(&self, usual_rate: f64) -> bool {
        let streak = self.errors.streak;
        streak >= FAILURES_MAX && usual_rate.powf(streak.into()) < STREAK_CHANCE_MAX
    }

    /// Whether it is slower than `other`, or fails more often, by more than noise.
    pub(crate) fn is_worse_than(&self, other: &Self, now: Duration) -> bool {
        let (own, others) = (self.expected(now), other.expected(now));
        let medians = self.median.typical().zip(other.median.typical());
        let is_slower = medians
            .is_some_and(|(own, others)| own > others.mul_f64(SLOWER_FACTOR) + SLOWER_MARGIN);
        // A server without responses is not known to be fast.
        let has_spike = other.median.get().is_some() && own > others * SPIKE_FACTOR + SPIKE_MARGIN;
        let fails_more = self.errors.rate > other.errors.rate + FAILURE_RATE_MARGIN;
        // The peak decays without requests, so the worse server is tried again.
        own > others && (is_slower || has_spike || fails_more)
    }

    /// Takes note of whether it is slower than the others now. Returns whether it has been so for long.
    pub(crate) fn is_slow_for_long(&mut self, now: Duration, is_slow: bool) -> bool {
        self.slow_since = is_slow.then(|| self.slow_since.unwrap_or(now));
        self.slow_since.is_some_and(|since| now.saturating_sub(since) >= SLOW_FOR)
    }

    /// See [`crate::Balancer::suspect`].
    pub(crate) fn suspect(&mut self) {
        self.errors.streak = self.errors.streak.max(FAILURES_MAX - 1);
    }

    /// How long the next answer is expected to take.
    pub(crate) fn expected(&self, now: Duration) -> Duration {
        self.latency.expected(now)
    }

    /// Leaves the server out for a while.
    pub(crate) fn pause(&mut self, now: Duration) {
        // It has done well for long.
        if now.saturating_sub(self.paused_until) > PAUSE_MAX {
            self.pauses = 0;
        }
        let time = PAUSE_MAX.min(PAUSE_MIN * 2u32.saturating_pow(self.pauses));
        self.pauses += 1;
        (self.paused_until, self.since) = (now + time, Some(now + time));
        (self.errors, self.slow_since) = (Errors::default(), None);
        (self.latency, self.median) = (Latency::default(), Median::default());
    }

    /// How long its last answers have taken; `None` if it gave none, or failed.
    pub(crate) fn recent_time(&self) -> Option<Duration> {
        self.median.get().filter(|_| self.errors.streak == 0)
    }

    /// See [`Median::typical`].
    pub(crate) fn typical_time(&self) -> Option<Duration> {
        self.median.typical()
    }

    /// How long its answers take, as a median and as a mean, if there were enough to tell.
    pub(crate) fn usual_times(&self) -> Option<[Duration; 2]> {
        self.median.certain()
    }
}
