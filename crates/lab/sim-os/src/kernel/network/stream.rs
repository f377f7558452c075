//! One end of a TCP connection.

use super::SocketId;
use crate::kernel::{Errno, MachineId, Time};
use std::collections::VecDeque;
use std::net::SocketAddrV4;
use std::time::Duration;

/// Linux gives up on unacknowledged data after about this time (`tcp_retries2`).
const DATA_TIMEOUT: Duration = Duration::from_mins(15);

/// Linux gives up on a handshake after this time (`tcp_syn_retries`).
const CONNECT_TIMEOUT: Duration = Duration::from_secs(127);

pub(super) enum Segment {
    Connect,
    Accept,
    Data(Vec<u8>),
    Keepalive,
    End,
    Reset,
}

/// The options of a socket that have an effect here.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    pub(crate) has_keepalive: bool,
    pub(crate) keepalive_idle: Duration,
    pub(crate) keepalive_interval: Duration,
    pub(crate) keepalive_probes: u32,
    /// `SO_LINGER` with a time of zero.
    pub(crate) resets_at_close: bool,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            has_keepalive: false,
            keepalive_idle: Duration::from_hours(2),
            keepalive_interval: Duration::from_secs(75),
            keepalive_probes: 9,
            resets_at_close: false,
        }
    }
}

impl Timeouts {
    /// For how long a segment is retransmitted.
    pub(super) fn patience(&self, segment: &Segment) -> Duration {
        match segment {
            Segment::Connect => CONNECT_TIMEOUT,
            Segment::Keepalive => self.keepalive_interval * self.keepalive_probes,
            _ => DATA_TIMEOUT,
        }
    }
}

pub(super) struct Stream {
    pub(super) remote: SocketAddrV4,
    pub(super) remote_machine: MachineId,
    /// The other end, which may be gone.
    pub(super) peer: Option<SocketId>,
    /// Segments on their way, each with the time of its arrival if nothing hinders it.
    pub(super) outgoing: VecDeque<(Time, Segment)>,
    pub(super) outgoing_bytes: usize,
    /// No segment arrives before this time, because one is retransmitted or held.
    pub(super) delayed_until: Time,
    /// Its entry in the network's timers.
    pub(super) timer: Option<Time>,
    pub(super) received: VecDeque<u8>,
    pub(super) heard_at: Time,
    pub(super) is_established: bool,
    pub(super) awaits_window: bool,
    pub(super) has_sent_end: bool,
    pub(super) has_received_end: bool,
    pub(super) has_failed: bool,
    /// Why it has failed, until a call has returned that.
    pub(super) error: Option<Errno>,
    /// No descriptor refers to it.
    pub(super) is_closed: bool,
    /// None of its segments arrives any more.
    pub(super) is_forgotten: bool,
    /// The next bytes that it sends are damaged.
    pub(super) corrupts: bool,
}

impl Stream {
    pub(super) fn new(remote: SocketAddrV4, remote_machine: MachineId, now: Time) -> Self {
        Self {
            remote,
            remote_machine,
            peer: None,
            outgoing: VecDeque::new(),
            outgoing_bytes: 0,
            delayed_until: now,
            timer: None,
            received: VecDeque::new(),
            heard_at: now,
            is_established: false,
            awaits_window: false,
            has_sent_end: false,
            has_received_end: false,
            has_failed: false,
            error: None,
            is_closed: false,
            is_forgotten: false,
            corrupts: false,
        }
    }

    /// When it next has a segment to deliver.
    pub(super) fn due(&self, timeouts: &Timeouts) -> Option<Time> {
        match self.outgoing.front() {
            Some((arrival, _)) => Some(self.delayed_until.max(*arrival)),
            None if timeouts.has_keepalive && self.is_established && !self.has_failed => {
                Some(self.heard_at + timeouts.keepalive_idle)
            }
            None => None,
        }
    }

    pub(super) fn readiness(&self, window_bytes: usize) -> i32 {
        let has_ended = self.has_received_end || self.has_failed;
        let events = [
            (libc::EPOLLIN, has_ended || !self.received.is_empty()),
            (libc::EPOLLRDHUP, has_ended),
            (libc::EPOLLOUT, self.has_failed || self.is_established && window_bytes > 0),
            (libc::EPOLLHUP, self.has_failed || self.has_received_end && self.has_sent_end),
            (libc::EPOLLERR, self.error.is_some()),
        ];
        events.into_iter().filter(|(_, holds)| *holds).map(|(event, _)| event).sum()
    }
}
