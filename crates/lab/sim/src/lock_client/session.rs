//! A session, as its client sees it.
//!
//! # Invariants
//! - The client counts from when it *sent* the last acknowledged renewal, so that its own count
//!   ends before the cluster's.

use crate::time::{Micros, SECOND};
use synod_mvcc::LeaseId;

/// How long a session may still prove to be alive after it expired by the client's clock, in
/// microseconds.
const GRACE: u64 = 2 * SECOND;

/// What a client knows of its session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Trust {
    /// The session is alive.
    Safe,
    /// The session has expired by the client's clock, but may still be alive.
    Jeopardy,
    /// The session has ended.
    Expired,
}

/// A session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    pub lease: LeaseId,
    pub ttl_seconds: i64,
    /// When the last acknowledged renewal was sent.
    renewed: Micros,
    /// Whether the cluster reported the session as gone.
    over: bool,
}

impl Session {
    /// Opens a session whose lease was requested at `requested_at`.
    pub(crate) fn open(lease: LeaseId, ttl_seconds: i64, requested_at: Micros) -> Self {
        Self { lease, ttl_seconds, renewed: requested_at, over: false }
    }

    /// Records the acknowledgement of a renewal that was sent at `sent`.
    pub(crate) fn renewed(&mut self, sent: Micros) {
        self.renewed = self.renewed.max(sent);
    }

    /// Records that the cluster reported the lease as gone.
    pub(crate) fn gone(&mut self) {
        self.over = true;
    }

    fn time_to_live(&self) -> u64 {
        u64::try_from(self.ttl_seconds).expect("it was granted") * SECOND
    }

    pub(crate) fn trust(&self, now: Micros) -> Trust {
        let ends = self.renewed.plus(self.time_to_live());
        match () {
            () if self.over || now >= ends.plus(GRACE) => Trust::Expired,
            () if now >= ends => Trust::Jeopardy,
            () => Trust::Safe,
        }
    }

    /// Returns the interval between renewals, in microseconds.
    pub(crate) fn renew_every(&self) -> u64 {
        self.time_to_live() / 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_counts_from_when_the_acknowledged_renewal_was_sent() {
        let mut session = Session::open(LeaseId(1), 3, Micros(SECOND));
        assert_eq!(session.trust(Micros(4 * SECOND - 1)), Trust::Safe);
        assert_eq!(session.trust(Micros(4 * SECOND)), Trust::Jeopardy);
        session.renewed(Micros(2 * SECOND));
        session.renewed(Micros(SECOND));
        assert_eq!(session.trust(Micros(4 * SECOND)), Trust::Safe, "back from jeopardy");
        assert_eq!(session.trust(Micros(5 * SECOND).plus(GRACE)), Trust::Expired);
        session.renewed(Micros(9 * SECOND));
        session.gone();
        assert_eq!(session.trust(Micros(9 * SECOND)), Trust::Expired);
    }
}
