//! Counters of requests and responses, for monitors.

use crate::wire::Operation;
use synod_consensus::Instant;

/// A summary of measurements.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Summary {
    count: u64,
    total: u64,
    pub(crate) last: Option<u64>,
    pub(crate) min: Option<u64>,
    pub(crate) max: Option<u64>,
}

impl Summary {
    pub(crate) fn add(&mut self, value: u64) {
        self.count += 1;
        self.total = self.total.saturating_add(value);
        self.last = Some(value);
        self.min = Some(self.min.map_or(value, |min| min.min(value)));
        self.max = self.max.max(Some(value));
    }

    /// Rounded down; 0 without measurements.
    pub(crate) fn whole_average(&self) -> u64 {
        self.total / self.count.max(1)
    }

    /// With four decimals at most, as ZooKeeper reports it; 0 without measurements.
    pub(crate) fn average(&self) -> f64 {
        (self.total as f64 / self.count.max(1) as f64 * 1e4).round() / 1e4
    }
}

/// The traffic of a node or of one connection, since it was last reset.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// Frames of clients.
    pub(crate) received: u64,
    /// Responses and events.
    pub(crate) sent: u64,
    pub(crate) latency_ms: Summary,
    pub(crate) response_bytes: Summary,
    pub(crate) failed_logins: u64,
    pub(crate) last: Option<Exchange>,
    /// The last request number that was not one of the reserved, negative ones.
    pub(crate) last_xid: Option<i32>,
}

/// A request that got its response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exchange {
    /// `None` for the request that opens a session.
    pub(crate) operation: Option<Operation>,
    pub(crate) xid: i32,
    pub(crate) zxid: i64,
    pub(crate) arrived: Instant,
    pub(crate) answered: Instant,
}

impl Traffic {
    pub(crate) fn add(&mut self, exchange: Exchange, response_bytes: usize) {
        self.sent += 1;
        // The difference of whole milliseconds is right on average, also if most requests take less than one.
        let latency_ms = milliseconds(exchange.answered) - milliseconds(exchange.arrived);
        self.latency_ms.add(latency_ms);
        if exchange.operation.is_some() {
            self.response_bytes.add(response_bytes as u64);
        }
        self.last_xid = Some(exchange.xid).filter(|xid| *xid >= 0).or(self.last_xid);
        self.last = Some(exchange);
    }
}

/// The reading of the node's monotonic clock.
pub(crate) fn milliseconds(instant: Instant) -> u64 {
    instant.0 / 1000
}
