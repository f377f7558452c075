//! What has passed between this node and each peer, for metrics. Byte streams are not counted.

use crate::limits::{LINKS_MAX, PINGS_MAX};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use synod_consensus::StoreId;
use synod_metrics::{Durations, Histogram, doubling};

/// etcd's bounds for round trips: from 0.1 ms to 3.3 s.
const ROUND_TRIP_BOUNDS: [Duration; 16] = doubling(Duration::from_micros(100));

/// The counters of the connections to and from one peer, since the start.
#[derive(Clone, PartialEq, Debug)]
pub struct LinkMetrics {
    /// The peer.
    pub store: StoreId,
    /// Whether this node has an outgoing connection to it.
    pub is_connected: bool,
    /// The outgoing connections that have ended.
    pub disconnections: u64,
    /// The size of the frames that were written to it.
    pub sent_bytes: u64,
    /// The size of the frames that it has sent.
    pub received_bytes: u64,
    /// The messages for it that were dropped, without a connection or with a full queue.
    pub dropped: u64,
    /// The time from each ping to its pong, in seconds. A ping waits behind the frames that were written before it.
    pub round_trips: Histogram,
}

/// The links to all peers.
#[derive(Debug, Default)]
pub(crate) struct Links {
    by_store: Mutex<BTreeMap<StoreId, Arc<Link>>>,
    observed_until: Mutex<Option<Instant>>,
}

/// The counters behind [`LinkMetrics`]. They outlive connections.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) disconnections: Counter,
    pub(crate) sent_bytes: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) dropped: Counter,
    round_trips: Durations,
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

/// The pings of one connection that wait for their pongs. Pongs come in the order of the pings, so they need no number.
#[derive(Debug, Default)]
pub(crate) struct Pings(Mutex<VecDeque<Instant>>);

impl Links {
    pub(crate) fn to(&self, store: StoreId) -> Arc<Link> {
        let mut links = self.by_store.lock();
        if links.len() >= LINKS_MAX && !links.contains_key(&store) {
            links.retain(|_, link| Arc::strong_count(link) > 1);
        }
        Arc::clone(links.entry(store).or_default())
    }

    pub(crate) fn observe_until(&self, end: Instant) {
        let mut until = self.observed_until.lock();
        *until = until.max(Some(end));
    }

    pub(crate) fn are_observed(&self) -> bool {
        let until = self.observed_until.lock();
        until.is_some_and(|until| Instant::now() < until)
    }
}

impl Default for Link {
    fn default() -> Self {
        let [disconnections, sent_bytes, received_bytes, dropped] = Default::default();
        let round_trips = Durations::new(&ROUND_TRIP_BOUNDS);
        Self { disconnections, sent_bytes, received_bytes, dropped, round_trips }
    }
}

impl Link {
    pub(crate) fn metrics(&self, store: StoreId, is_connected: bool) -> LinkMetrics {
        LinkMetrics {
            store,
            is_connected,
            disconnections: self.disconnections.get(),
            sent_bytes: self.sent_bytes.get(),
            received_bytes: self.received_bytes.get(),
            dropped: self.dropped.get(),
            round_trips: self.round_trips.histogram(),
        }
    }
}

impl Counter {
    pub(crate) fn add(&self, amount: usize) {
        self.0.fetch_add(amount as u64, Ordering::Relaxed);
    }

    fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Pings {
    fn lock(&self) -> MutexGuard<'_, VecDeque<Instant>> {
        self.0.lock()
    }

    pub(crate) fn sent(&self) {
        let mut waiting = self.lock();
        if waiting.len() < PINGS_MAX {
            waiting.push_back(Instant::now());
        }
    }

    pub(crate) fn answered(&self, link: &Link) {
        if let Some(sent) = self.lock().pop_front() {
            link.round_trips.add(sent.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pong_ends_the_oldest_ping_and_one_without_a_ping_is_ignored() {
        let (link, pings) = (Link::default(), Pings::default());
        pings.lock().push_back(Instant::now() - Duration::from_secs(2));
        pings.sent();
        pings.answered(&link);
        assert!(link.round_trips.histogram().sum >= 2.0);
        (0..3).for_each(|_| pings.answered(&link));
        assert_eq!(link.round_trips.histogram().count(), 2);
    }

    #[test]
    fn links_without_a_connection_make_space_for_new_ones() {
        let links = Links::default();
        let connected = links.to(StoreId(1));
        connected.dropped.add(7);
        (2..3 * LINKS_MAX as u64).for_each(|store| drop(links.to(StoreId(store))));
        assert!(links.by_store.lock().len() <= LINKS_MAX);
        assert_eq!(links.to(StoreId(1)).dropped.get(), 7);
    }
}
