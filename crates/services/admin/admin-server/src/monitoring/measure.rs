//! Measures this member for a diagnosis: compares its counters over a period, and records what its clients do meanwhile.

use super::free_space::{FreeSpace, FreeSpaceHistory};
use super::locks::{self, Contention};
use super::measurements::{
    Certificate, Conflicts, DiskTrend, History, LaggingClient, LargeReads, Link, LockQueue,
    Measurements, Samples, Subject,
};
use super::notifications::AlertOptions;
use super::pauses::PauseProbe;
use super::reports::FlagValue;
use crate::limits::{
    DIAGNOSIS_SECONDS, LOCK_SCAN_KEYS_MAX, MEASURED_ENTRIES_MAX, MEASUREMENTS_MAX,
};
use crate::time::now_milliseconds;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, GroupContent, KnownGroup, LinkMetrics, Live, NodeMetrics};
use synod_api::synod::cluster::v1::Port;
use synod_consensus::GroupId;
use synod_frontend::usage::{self, KEY_BYTES_MAX, Lag, Unit, Usage};
use synod_mvcc::Reader;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};

/// The end of the period in which a member that still runs must be heard: it pings once a second.
const LAST_PART: Duration = Duration::from_millis(1500);

/// What only the program that has started a node knows.
pub struct NodeFacts {
    /// Its data directory.
    pub data_directory: PathBuf,
    /// The directory of its log.
    pub log_directory: PathBuf,
    /// Its election timeout.
    pub election_timeout: Duration,
    /// Each port with a certificate, and when the one in use expires, in seconds since 1970.
    pub certificates: Box<dyn Fn() -> Vec<(&'static str, i64)> + Send + Sync>,
    /// Names and values for a bug report, so without secrets.
    pub settings: Live<Vec<(&'static str, String)>>,
    /// What it checks by itself, and where it reports.
    pub alerts: Live<AlertOptions>,
    /// Its value for each flag that is also a setting of the cluster.
    pub flags: Vec<FlagValue>,
    /// Its ports for the protocols other than etcd's.
    pub ports: Vec<Port>,
}

impl fmt::Debug for NodeFacts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeFacts").field("settings", &self.settings).finish_non_exhaustive()
    }
}

/// See the module's documentation.
pub(super) struct Meter {
    node: Access,
    usage: Usage,
    pub(super) facts: NodeFacts,
    at_start: FreeSpace,
    free_space: FreeSpaceHistory,
    running: Semaphore,
}

/// What is looked at in the middle and at the end of the period. Only what lasts from one to the other is reported.
struct Snapshot {
    free: FreeSpace,
    lags: BTreeMap<u64, (Arc<str>, Lag)>,
    waiters: BTreeMap<Subject, Contention>,
}

/// A key space that this member leads.
struct Led {
    group: u64,
    /// Empty for the default one.
    name: String,
    reader: Reader,
}

impl Meter {
    pub(super) fn new(node: Access, usage: Usage, facts: NodeFacts) -> Self {
        let (at_start, running) =
            (FreeSpace::now(&facts.data_directory), Semaphore::new(MEASUREMENTS_MAX));
        Self { node, usage, facts, at_start, free_space: FreeSpaceHistory::default(), running }
    }

    /// Records what a measurement needs to know about the time before it. Never returns.
    pub(super) async fn record(&self) {
        self.free_space.record(&self.facts.data_directory).await;
    }

    /// Returns empty measurements at once if the member is busy with others, or `seconds` is out of bounds.
    pub(super) async fn measure(&self, seconds: u8) -> Measurements {
        let permit = self.running.try_acquire().ok();
        let Some(_running) = permit.filter(|_| DIAGNOSIS_SECONDS.contains(&seconds)) else {
            return Measurements::default();
        };
        let (period, begun) = (Duration::from_secs(seconds.into()), Instant::now());
        // Otherwise the links have fewer samples.
        let _ = self.node.observe_links(period);
        let (probe, recording) = (PauseProbe::start(), self.usage.record());
        let (first, first_free) = (self.node.metrics(), FreeSpace::now(&self.facts.data_directory));
        let lowest_bytes = self.free_space.lowest_bytes();
        let in_middle = async {
            sleep_until(begun + period / 2).await;
            self.snapshot().await
        };
        let before_last_part = async {
            sleep_until(begun + period - LAST_PART).await;
            self.node.metrics()
        };
        let (middle, late) = tokio::join!(in_middle, before_last_part);
        sleep_until(begun + period).await;
        let (last, process) = (self.node.metrics(), probe.stop().await);
        let (large_reads, conflicts) = (recording.large_reads(), recording.conflicts());
        let period_milliseconds = begun.elapsed().as_millis() as u64;
        let end = self.snapshot().await;
        Measurements {
            period_milliseconds,
            process,
            syncs: Samples::between(&first.log_syncs, &last.log_syncs),
            log_delay_milliseconds: last.log_delay.as_millis() as u64,
            links: last.peers.iter().filter_map(|it| link(&first, &late, it)).collect(),
            election_timeout_milliseconds: self.facts.election_timeout.as_millis() as u64,
            disk: DiskTrend {
                free_bytes: end.free.bytes,
                recent_rate: first_free
                    .rate_until(middle.free)
                    .min(middle.free.rate_until(end.free)),
                rate_since_start: self.at_start.rate_until(end.free),
                uptime_seconds: self.at_start.at.elapsed().as_secs(),
                lowest_bytes,
            },
            certificates: self.certificates(),
            histories: self.histories(),
            large_reads: large_reads.into_iter().map(large_reads_of).collect(),
            conflicts: conflicts.into_iter().map(conflicts_of).collect(),
            locks: lock_queues(&middle, &end),
            lagging: lagging(&middle, &end),
        }
    }

    async fn snapshot(&self) -> Snapshot {
        let (free, usage, led) =
            (FreeSpace::now(&self.facts.data_directory), self.usage.clone(), self.led());
        let scan = tokio::task::spawn_blocking(move || (usage.lags(), waiters(&led)));
        let (lags, waiters) = scan.await.unwrap_or_default();
        Snapshot { free, lags, waiters }
    }

    fn led(&self) -> Vec<Led> {
        let own = self.node.identity().member_id;
        let led = |KnownGroup { id, content, .. }| {
            let name = match content {
                GroupContent::Keys => String::new(),
                GroupContent::KeySpace(name) => name,
                GroupContent::Members | GroupContent::Service(_) => return None,
            };
            self.node.in_group(GroupId(id)).leadership().leader.filter(|it| *it == own)?;
            Some(Led { group: id, name, reader: self.node.replica(GroupId(id)).ok()? })
        };
        self.node.overview().unwrap_or_default().groups.into_iter().filter_map(led).collect()
    }

    fn histories(&self) -> Vec<History> {
        let history = |Led { group, reader, .. }| {
            Some(History {
                group,
                revision: reader.revision().0.unsigned_abs(),
                compact_revision: reader.compact_revision().0.max(0).unsigned_abs(),
                keys: reader.key_count()?,
            })
        };
        let compacts = self.node.environment().data_limits.history().is_some();
        let kept = if compacts { Vec::new() } else { self.led() };
        kept.into_iter().filter_map(history).collect()
    }

    pub(super) fn certificates(&self) -> Vec<Certificate> {
        let now = (now_milliseconds() / 1000).cast_signed();
        let left = |(port, expiry): (&str, i64)| Certificate {
            port: port.to_owned(),
            seconds_left: expiry.saturating_sub(now),
        };
        (self.facts.certificates)().into_iter().map(left).collect()
    }
}

/// `None` for a member that was added during the period.
fn link(first: &NodeMetrics, late: &NodeMetrics, last: &LinkMetrics) -> Option<Link> {
    let [first, late] = [first, late].map(|it| it.peers.iter().find(|it| it.store == last.store));
    let (first, late) = (first?, late?);
    let is_heard = last.received_bytes > late.received_bytes;
    let has_dialled = late.is_connected || last.is_connected;
    Some(Link {
        to: last.store.0,
        round_trips: Samples::between(&first.round_trips, &last.round_trips),
        disconnections: last.disconnections.saturating_sub(first.disconnections),
        is_one_way: is_heard && !has_dialled && last.disconnections == late.disconnections,
    })
}

fn subject(usage::Subject { key_space, client, key }: usage::Subject) -> Subject {
    Subject { key_space, client, key }
}

fn large_reads_of((of, counts): (usage::Subject, usage::Counts)) -> LargeReads {
    let usage::Counts { requests, keys, bytes, .. } = counts;
    LargeReads { subject: subject(of), requests, keys, bytes }
}

fn conflicts_of((of, counts): (usage::Subject, usage::Counts)) -> Conflicts {
    Conflicts { subject: subject(of), requests: counts.requests, failures: counts.failures }
}

fn waiters(led: &[Led]) -> BTreeMap<Subject, Contention> {
    let (mut all, mut left) = (BTreeMap::new(), LOCK_SCAN_KEYS_MAX);
    for (scanned, Led { name, reader, .. }) in led.iter().enumerate() {
        // Each key space gets its share, and what those before it have left.
        let mut share = left / (led.len() - scanned);
        left -= share;
        // A replica that cannot be read stops its node.
        for (mut key, waiters) in locks::waiters(reader, &mut share).unwrap_or_default() {
            key.truncate(KEY_BYTES_MAX);
            all.insert(Subject { key_space: name.clone(), client: String::new(), key }, waiters);
        }
        left += share;
    }
    all
}

fn lock_queues(middle: &Snapshot, end: &Snapshot) -> Vec<LockQueue> {
    let queue = |(subject, now): (&Subject, &Contention)| {
        let before = middle.waiters.get(subject)?;
        Some(LockQueue {
            subject: subject.clone(),
            waiters: before.waiters.min(now.waiters),
            holder: now.holder.0,
            has_kept_holder: before.holder == now.holder,
        })
    };
    worst(end.waiters.iter().filter_map(queue), |queue| queue.waiters)
}

fn lagging(middle: &Snapshot, end: &Snapshot) -> Vec<LaggingClient> {
    let client = |(number, (key_space, lag)): (&u64, &(Arc<str>, Lag))| {
        middle.lags.get(number).filter(|(_, earlier)| lag.sent < earlier.newest)?;
        let behind = |unit| if lag.unit == unit { lag.newest.saturating_sub(lag.sent) } else { 0 };
        let (client, key) = (lag.client.clone(), lag.prefix.clone());
        Some(LaggingClient {
            subject: Subject { key_space: key_space.to_string(), client, key },
            revisions: behind(Unit::Revisions),
            bytes: behind(Unit::Bytes),
        })
    };
    worst(end.lags.iter().filter_map(client), |client| client.revisions.max(client.bytes >> 10))
}

fn worst<T>(all: impl Iterator<Item = T>, size: fn(&T) -> u64) -> Vec<T> {
    let mut all: Vec<_> = all.collect();
    all.sort_by_key(|entry| Reverse(size(entry)));
    all.truncate(MEASURED_ENTRIES_MAX);
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number, the position and the newest revision of each stream that is behind.
    fn snapshot(streams: &[(u64, u64, u64)]) -> Snapshot {
        let lag = |&(number, sent, newest): &(u64, u64, u64)| {
            let (client, prefix) = (number.to_string(), Vec::new());
            (number, ("".into(), Lag { client, prefix, unit: Unit::Revisions, sent, newest }))
        };
        let free = FreeSpace { at: Instant::now(), bytes: 0 };
        Snapshot { free, lags: streams.iter().map(lag).collect(), waiters: BTreeMap::new() }
    }

    #[test]
    fn a_client_lags_only_if_it_still_lacks_what_there_was_half_a_period_ago() {
        let middle = snapshot(&[(1, 10, 100), (2, 10, 100), (3, 10, 100)]);
        let end = snapshot(&[(1, 99, 200), (2, 100, 200), (4, 10, 200)]);
        let [only] = &lagging(&middle, &end)[..] else { panic!() };
        assert_eq!((only.subject.client.as_str(), only.revisions), ("1", 101));
    }
}
