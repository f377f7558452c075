//! The requests of a node by key space and protocol, whatever their call: counters for the page, the traffic of the last hour, and
//! the slowest requests.

use super::outcome::Outcome;
use super::request_id::RequestId;
use super::slow::Slowest;
use super::traffic::{Traffic, TrafficStep};
use super::{add, read, whole_microseconds};
use crate::accounting::Accounting;
use crate::usage::Usage;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use synod_api::synod::monitoring::v1::SlowRequest;
use synod_metrics::{Durations, REQUEST_BOUNDS, Stages, Text};

/// The label `keyspace` of the default key space. A team's can be called `default`, but its name cannot have brackets.
const DEFAULT_LABEL: &str = "(default)";

/// What all key spaces of a node share. Requests do not take its locks.
#[derive(Debug, Default)]
pub(super) struct NodeActivity {
    protocols: Mutex<BTreeMap<&'static str, Arc<Recent>>>,
    /// By key space and protocol. One ends with the port of its key space.
    activities: Mutex<BTreeMap<(String, &'static str), Weak<Activity>>>,
    pub(super) usage: Usage,
    pub(super) accounting: Accounting,
}

/// The recent requests of one protocol, in all key spaces.
#[derive(Debug)]
struct Recent {
    started: Instant,
    traffic: Traffic,
    slowest: Slowest,
}

/// The requests of one protocol to one key space.
#[derive(Debug)]
pub(super) struct Activity {
    /// Empty for the default one.
    key_space: String,
    pub(super) protocol: &'static str,
    pub(super) accounting: Accounting,
    failures: AtomicU64,
    durations: Durations,
    recent: Arc<Recent>,
}

/// What is needed of a request only if it is slow.
#[derive(Clone, Debug, Default)]
pub struct RequestDetails {
    /// Its id.
    pub id: RequestId,
    /// Where it came from.
    pub client: Option<IpAddr>,
    /// Where its time went.
    pub stages: Stages,
}

impl NodeActivity {
    pub(super) fn of(&self, key_space: &str, protocol: &'static str) -> Arc<Activity> {
        let mut activities = self.activities.lock();
        activities.retain(|_, activity| activity.strong_count() > 0);
        let known = activities.entry((key_space.to_owned(), protocol)).or_default();
        known.upgrade().unwrap_or_else(|| {
            let activity = Arc::new(Activity {
                key_space: key_space.to_owned(),
                protocol,
                accounting: self.accounting.in_key_space(key_space),
                failures: AtomicU64::new(0),
                durations: Durations::new(&REQUEST_BOUNDS),
                recent: self.recent(protocol),
            });
            *known = Arc::downgrade(&activity);
            activity
        })
    }

    fn recent(&self, protocol: &'static str) -> Arc<Recent> {
        let new = || {
            let (traffic, slowest) = (Traffic::new(protocol), Slowest::default());
            Arc::new(Recent { started: Instant::now(), traffic, slowest })
        };
        Arc::clone(self.protocols.lock().entry(protocol).or_insert_with(new))
    }

    pub(super) fn traffic(&self) -> Vec<TrafficStep> {
        let steps =
            |it: &Arc<Recent>| it.traffic.steps(it.at(Instant::now()), synod_clock::machine_time);
        self.protocols.lock().values().flat_map(steps).collect()
    }

    /// The slowest first.
    pub(super) fn slow_requests(&self) -> Vec<SlowRequest> {
        let requests = |it: &Arc<Recent>| it.slowest.requests(it.at(Instant::now()));
        let mut all: Vec<_> = self.protocols.lock().values().flat_map(requests).collect();
        all.sort_by_key(|request| Reverse(request.total_microseconds));
        all
    }

    /// Writes the counters of the key spaces that the page `shows`.
    pub(super) fn write(&self, text: &mut Text, shows: impl Fn(&str) -> bool) {
        let (requests, failures) = ("synod_requests_total", "synod_request_failures_total");
        let durations = "synod_request_duration_seconds";
        text.family(requests, "counter", "Requests that have ended, except streams and waits.");
        text.family(failures, "counter", "Those that failed through no fault of their client.");
        text.family(durations, "histogram", "Their latency in seconds.");
        let all: Vec<_> = self.activities.lock().values().filter_map(Weak::upgrade).collect();
        for activity in all.iter().filter(|it| shows(&it.key_space)) {
            let (name, histogram) = (activity.key_space.as_str(), activity.durations.histogram());
            // Idle key spaces would make up most of the page.
            if name.is_empty() || histogram.count() > 0 {
                let name = if name.is_empty() { DEFAULT_LABEL } else { name };
                let labels = [("keyspace", name), ("protocol", activity.protocol)];
                text.sample(requests, &labels, histogram.count());
                text.sample(failures, &labels, read(&activity.failures));
                text.histogram(durations, &labels, &histogram);
            }
        }
    }
}

impl Recent {
    fn at(&self, now: Instant) -> u64 {
        whole_microseconds(now.saturating_duration_since(self.started))
    }
}

impl Activity {
    /// Counts a request that has ended `now`, and whose latency was `took`.
    pub(super) fn count(
        &self,
        call: &str,
        (now, took): (Instant, Duration),
        outcome: Outcome,
        details: impl FnOnce() -> RequestDetails,
    ) {
        let (now_us, has_failed) = (self.recent.at(now), outcome.is_failure(took));
        self.durations.add(took);
        if has_failed {
            add(&self.failures, 1);
        }
        self.recent.traffic.add(now_us, synod_clock::machine_time, took, has_failed);
        let describe = || self.describe(call, took, details());
        self.recent.slowest.offer(now_us, whole_microseconds(took), describe);
    }

    fn describe(&self, call: &str, took: Duration, details: RequestDetails) -> SlowRequest {
        let [queue, log, network, apply] =
            details.stages.within(took).each().map(whole_microseconds);
        SlowRequest {
            id: details.id.text(),
            time_milliseconds: whole_microseconds(synod_clock::machine_time()) / 1000,
            protocol: self.protocol.to_owned(),
            call: call.to_owned(),
            key_space: self.key_space.clone(),
            client: details.client.map(|address| address.to_string()).unwrap_or_default(),
            total_microseconds: whole_microseconds(took),
            queue_microseconds: queue,
            log_microseconds: log,
            network_microseconds: network,
            apply_microseconds: apply,
            ..SlowRequest::default()
        }
    }
}
