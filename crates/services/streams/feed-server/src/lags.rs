//! How far the runners of this node are behind.

use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_consensus::GroupId;
use synod_feed_rules::Lane;
use synod_partitions::TopicId;
use tokio::time::Instant;

/// When each lane that this node runs last had written all changes. That outlasts a runner, so restarts hide no lag.
#[derive(Debug, Default)]
pub(crate) struct Lags(Mutex<BTreeMap<(TopicId, Lane), Instant>>);

impl Lags {
    /// Replaces the lanes of a source. A new one counts as up to date.
    pub(crate) fn track(&self, source: GroupId, lanes: BTreeSet<(TopicId, Lane)>) {
        let mut caught_up = self.lock();
        caught_up.retain(|key @ (_, lane), _| lane.source != source || lanes.contains(key));
        for key in lanes {
            caught_up.entry(key).or_insert_with(Instant::now);
        }
    }

    /// Forgets the lanes of all other sources.
    pub(crate) fn keep_sources(&self, sources: &[GroupId]) {
        self.lock().retain(|(_, lane), _| sources.contains(&lane.source));
    }

    /// Notes that a lane has written all changes before `at`, unless it is no longer tracked.
    pub(crate) fn note_caught_up(&self, topic: TopicId, lane: Lane, at: Instant) {
        if let Some(caught_up) = self.lock().get_mut(&(topic, lane)) {
            *caught_up = at;
        }
    }

    /// The lag of a topic's slowest lane; `None` if this node runs none.
    pub(crate) fn of_topic(&self, topic: TopicId) -> Option<Duration> {
        let key = |group| (topic, Lane { source: group, target: group });
        let lanes = key(GroupId(0))..=key(GroupId(u64::MAX));
        self.lock().range(lanes).map(|(_, caught_up)| caught_up.elapsed()).max()
    }

    /// The lag of the slowest lane.
    pub(crate) fn longest(&self) -> Duration {
        self.lock().values().map(Instant::elapsed).max().unwrap_or_default()
    }

    pub(crate) fn lane_count(&self) -> usize {
        self.lock().len()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(TopicId, Lane), Instant>> {
        self.0.lock()
    }
}
