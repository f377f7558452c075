//! Holds a connection to the limits of its user, as Kafka's quotas do: no request is refused. The connection is muted while a request
//! waits for its turn, and the responses to Produce and Fetch tell the client for how long to pause.
//!
//! Responses keep their order, so a heartbeat cannot overtake a waiting request. Instead, the requests between two heartbeats of a
//! connection wait only for [`BETWEEN_HEARTBEATS_WAIT_MAX`] in all. They are charged nevertheless.

use bytes::Bytes;
use std::time::Duration;
use synod_frontend::accounting::Throttle;
use synod_kafka_wire::{Request, Response};
use tokio::time::Instant;

/// The default interval of heartbeats, and half of the shortest session timeout that Kafka allows by default.
const BETWEEN_HEARTBEATS_WAIT_MAX: Duration = Duration::from_secs(3);

/// A connection without a heartbeat for this long has no session to lose: the default timeout is 45 seconds.
const HEARTBEATS_ENDED_AFTER: Duration = Duration::from_secs(60);

/// The heartbeats of one connection.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    last: Option<Instant>,
    /// How long requests have waited since then.
    waited: Duration,
}

/// Whether a request keeps or ends a consumer's membership in its group. No limit applies to it.
pub(crate) fn is_about_membership(request: &Request) -> bool {
    matches!(
        request,
        Request::Heartbeat(_)
            | Request::ConsumerGroupHeartbeat(_)
            | Request::JoinGroup(_)
            | Request::SyncGroup(_)
            | Request::LeaveGroup(_)
    )
}

impl Heartbeats {
    pub(crate) fn note(&mut self, now: Instant) {
        *self = Self { last: Some(now), waited: Duration::ZERO };
    }

    /// The longest wait that endangers no session.
    pub(crate) fn wait_max(&self, now: Instant) -> Duration {
        if self.last.is_some_and(|last| now < last + HEARTBEATS_ENDED_AFTER) {
            BETWEEN_HEARTBEATS_WAIT_MAX.saturating_sub(self.waited)
        } else {
            Duration::MAX
        }
    }

    /// Returns as much of a request's wait as endangers no session.
    pub(crate) fn allow(&mut self, now: Instant, wait: Duration) -> Duration {
        let allowed = wait.min(self.wait_max(now));
        self.waited += allowed;
        allowed
    }
}

/// The limits of the user of one request.
pub(crate) struct ThrottledRequest {
    pub(crate) throttle: Throttle,
    /// The longest pause that the client may be asked for.
    pub(crate) pause_max: Duration,
}

impl ThrottledRequest {
    /// Tells the client how long its next request would wait. Other responses have no throttle time, because clients would also
    /// hold back the heartbeats to their coordinator.
    pub(crate) fn set_throttle_time(&self, response: &mut Response) {
        let throttle_time_ms = match response {
            Response::Produce(response) => &mut response.throttle_time_ms,
            Response::Fetch(response) => &mut response.throttle_time_ms,
            _ => return,
        };
        let pause = self.throttle.next_wait().min(self.pause_max);
        *throttle_time_ms = i32::try_from(pause.as_millis()).unwrap_or(i32::MAX);
    }

    /// Charges an encoded response.
    pub(crate) fn charge(&self, parts: &[Bytes]) {
        self.throttle.charge_bytes(parts.iter().map(|part| part.len() as u64).sum());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn requests_delay_a_heartbeat_only_briefly_however_many_there_are() {
        let (mut heartbeats, now) = (Heartbeats::default(), Instant::now());
        assert_eq!(heartbeats.allow(now, 20 * SECOND), 20 * SECOND);
        for _ in 0..2 {
            heartbeats.note(now);
            let waited: Duration = (0..1000).map(|_| heartbeats.allow(now, 2 * SECOND)).sum();
            assert_eq!(waited, BETWEEN_HEARTBEATS_WAIT_MAX);
        }
        assert_eq!(heartbeats.allow(now + HEARTBEATS_ENDED_AFTER, 20 * SECOND), 20 * SECOND);
    }
}
