//! Client sessions: when to renew the lease, and how long its holder may rely on it.
//!
//! A [`Session`] is a state machine without clock and IO, after Chubby's sessions (Burrows 2006,
//! section 2.8). The host sends a renewal when [`Session::poll`] says so, and reports the result.
//! Times are durations since a fixed moment that the host chooses; its clock must keep running
//! while the machine sleeps.
//!
//! # Invariants
//! - While a session is [`State::Safe`], no cluster whose clock runs at the same rate can have
//!   ended its lease: the session counts from when it *sent* the last acknowledged renewal, the
//!   cluster from a later moment.
//! - [`State::Expired`] is final.

use std::time::Duration;

/// The number of renewals per time to live, so that two in a row may fail.
pub const RENEWALS_PER_TTL: u32 = 3;

/// The number of attempts per time to live while a renewal is unanswered. The host usually sends
/// each one to another member.
pub const ATTEMPTS_PER_TTL: u32 = 12;

/// The shortest interval between attempts, whatever the time to live is, so that a cluster that
/// does not answer is not flooded.
pub const ATTEMPT_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The longest interval between attempts, whatever the time to live is: an election is over within
/// a few of them.
pub const ATTEMPT_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// Whether a holder may rely on its session.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum State {
    /// The lease is alive.
    Safe,
    /// The lease has run out by the client's count, but the cluster may have kept it alive. Pause
    /// the work that the session guards.
    Jeopardy,
    /// The session is over for good.
    Expired(End),
}

/// Why a session is over.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum End {
    /// The cluster reported that the lease does not exist.
    Gone,
    /// No renewal was acknowledged before the grace period ended.
    GraceOver,
    /// The holder closed it.
    Closed,
}

/// Faults that tests inject and must detect. They are run-time switches, so that the tested code is
/// the code that ships.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum SessionBug {
    /// Counts from the arrival of the answer, not from the sending of the renewal.
    CountFromAnswer,
    /// A late answer revives an expired session.
    BackFromExpired,
}

/// A client session: tracks until when its lease is certainly alive.
#[derive(Clone, Debug)]
pub struct Session {
    ttl: Duration,
    grace: Duration,
    /// The session is safe until here.
    safe_until: Duration,
    /// When to send the next renewal.
    next_at: Duration,
    ended: Option<End>,
    bug: Option<SessionBug>,
}

impl Session {
    /// A session whose lease was requested at `sent_at` and granted for `ttl`. Once in jeopardy, it
    /// expires after `grace`.
    #[must_use]
    pub fn opened(sent_at: Duration, ttl: Duration, grace: Duration) -> Self {
        let next_at = sent_at + ttl / RENEWALS_PER_TTL;
        Self { ttl, grace, safe_until: sent_at + ttl, next_at, ended: None, bug: None }
    }

    /// Sets the injected fault.
    #[must_use]
    pub fn with_bug(mut self, bug: Option<SessionBug>) -> Self {
        self.bug = bug;
        self
    }

    /// The state at `now`. Ask immediately before relying on the session.
    #[must_use]
    pub fn state(&self, now: Duration) -> State {
        match self.ended {
            Some(end) => State::Expired(end),
            None if now < self.safe_until => State::Safe,
            None if now < self.grace_until() => State::Jeopardy,
            None => State::Expired(End::GraceOver),
        }
    }

    /// Whether to send a renewal now. If so, the session assumes that it is sent at `now`.
    pub fn poll(&mut self, now: Duration) -> bool {
        self.make_expiry_final(now);
        let due = self.ended.is_none() && now >= self.next_at;
        if due {
            self.next_at = now + self.attempt_interval();
        }
        due
    }

    /// Reports that the renewal sent at `sent_at` was acknowledged for `ttl`, and that the answer
    /// arrived at `now`. Answers may arrive late, twice, and in any order.
    pub fn renewed(&mut self, sent_at: Duration, ttl: Duration, now: Duration) {
        if self.bug != Some(SessionBug::BackFromExpired) {
            self.make_expiry_final(now);
            if self.ended.is_some() {
                return;
            }
        }
        let counted_from = match self.bug {
            Some(SessionBug::CountFromAnswer) => now,
            _ => sent_at,
        };
        if counted_from + ttl > self.safe_until {
            self.ttl = ttl;
            self.safe_until = counted_from + ttl;
            self.next_at = counted_from + ttl / RENEWALS_PER_TTL;
        }
    }

    /// Reports that the cluster said, at `now`, that the lease does not exist.
    pub fn gone(&mut self, now: Duration) {
        self.make_expiry_final(now);
        self.ended = self.ended.or(Some(End::Gone));
    }

    /// Closes the session: from now on its holder does not rely on it.
    pub fn close(&mut self, now: Duration) {
        self.make_expiry_final(now);
        self.ended = self.ended.or(Some(End::Closed));
    }

    /// When to check the session next: at the next renewal, or at the next change of state without
    /// an answer. `None` once the session is over.
    #[must_use]
    pub fn wake_at(&self, now: Duration) -> Option<Duration> {
        match self.state(now) {
            State::Safe => Some(self.next_at.min(self.safe_until)),
            State::Jeopardy => Some(self.next_at.min(self.grace_until())),
            State::Expired(_) => None,
        }
    }

    /// How long an attempt waits for its answer before the next one is made.
    #[must_use]
    pub fn attempt_interval(&self) -> Duration {
        (self.ttl / ATTEMPTS_PER_TTL).clamp(ATTEMPT_INTERVAL_MIN, ATTEMPT_INTERVAL_MAX)
    }

    /// The time to live that a renewal grants.
    #[must_use]
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Until when the session is safe if no further renewal is acknowledged.
    #[must_use]
    pub fn safe_until(&self) -> Duration {
        self.safe_until
    }

    fn grace_until(&self) -> Duration {
        self.safe_until + self.grace
    }

    /// Makes an expiry final, so that no later answer revives the session.
    fn make_expiry_final(&mut self, now: Duration) {
        if let State::Expired(end) = self.state(now) {
            self.ended = Some(end);
        }
    }
}

#[cfg(test)]
mod tests;
