//! The timestamp oracle: hands out unique, increasing timestamps from the leader's memory.
//!
//! A timestamp costs the leader of group 0 no log entry. Only while timestamps are requested, it
//! reserves the next milliseconds with [`Command::ReserveTimestamps`], and numbers the timestamps
//! within each millisecond. It does not rely on clocks: a wrong one only makes timestamps run fast
//! or stand still.
//!
//! # Invariants
//! - The windows of different reservations never overlap.
//! - An oracle hands out only timestamps of the latest reservation of all, made by itself under its
//!   current leadership. So no two timestamps are equal.
//! - The host requests timestamps only when leadership is confirmed and the state has caught up. So
//!   all timestamps of a leader are above those of earlier leaders.

use crate::{Applied, Command, Reply, Timestamp};
use std::time::Duration;
use synod_consensus::{Ballot, Instant};

/// How far ahead a reservation reaches, in milliseconds: one entry every 1.5 s while there is
/// demand. A new leader starts where the window ended, so a change of leaders moves cluster time
/// ahead by at most this much.
pub const TIMESTAMP_WINDOW_MS: u64 = 3000;

/// While there is demand, the next reservation is made when less than this is left, in
/// milliseconds: time to commit an entry before any request has to wait for it.
const REFILL_BELOW_MS: u64 = TIMESTAMP_WINDOW_MS / 2;

/// The delay before a failed reservation is repeated: the group may be electing a leader.
const RETRY: Duration = Duration::from_millis(100);

/// Hands out timestamps while its store leads group 0.
#[derive(Clone, Debug, Default)]
pub struct TimestampOracle {
    /// The ballot under which this store leads, if it does.
    leads: Option<Ballot>,
    /// The last millisecond that any store has reserved, as far as this one knows. A value that is
    /// too low costs one entry.
    reserved_ms: u64,
    window: Option<Window>,
    /// Whether a timestamp was requested since the last reservation was proposed.
    asked: bool,
    /// The last millisecond of the reservation in flight.
    in_flight_ms: Option<u64>,
    not_before: Instant,
}

/// The timestamps that may be handed out, and the cluster's time.
#[derive(Clone, Copy, Debug)]
struct Window {
    /// The last reserved millisecond.
    through_ms: u64,
    /// Cluster time at an instant. It advances with the local clock.
    base: (Instant, u64),
    /// The lowest timestamp that may be handed out next.
    next: Timestamp,
}

impl Window {
    /// A window of the milliseconds above `from_ms`, the first of which is now.
    fn begin(now: Instant, from_ms: u64, through_ms: u64) -> Self {
        let first_ms = from_ms + 1;
        Self { through_ms, base: (now, first_ms), next: Timestamp::of(first_ms, 0) }
    }

    /// The current cluster time, whether reserved or not.
    fn time_ms(&self, now: Instant) -> u64 {
        let (since, ms) = self.base;
        let passed_ms = u64::try_from(now.since(since).as_millis()).unwrap_or(u64::MAX);
        ms.saturating_add(passed_ms).max(self.next.millis())
    }

    fn draw(&mut self, now: Instant) -> Option<Timestamp> {
        let ms = self.time_ms(now);
        if ms > self.through_ms {
            return None;
        }
        let drawn = self.next.max(Timestamp::of(ms, 0));
        self.next = Timestamp(drawn.0 + 1);
        Some(drawn)
    }

    fn needs_more(&self, now: Instant) -> bool {
        self.time_ms(now).saturating_add(REFILL_BELOW_MS) > self.through_ms
    }

    /// When [`Window::needs_more`] becomes true by time alone.
    fn refill_at(&self) -> Instant {
        let (since, ms) = self.base;
        let ahead_ms = (self.through_ms + 1).saturating_sub(REFILL_BELOW_MS).saturating_sub(ms);
        since.after(Duration::from_millis(ahead_ms))
    }
}

impl TimestampOracle {
    /// An oracle of a store that does not lead.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Reports that this store leads under a ballot, or does not lead.
    pub fn leadership(&mut self, leads: Option<Ballot>) {
        if self.leads != leads {
            self.leads = leads;
            self.abandon();
        }
    }

    /// Reports that a snapshot replaced the state: there may be reservations that this store has
    /// not seen.
    pub fn state_replaced(&mut self) {
        self.abandon();
    }

    fn abandon(&mut self) {
        self.window = None;
        self.in_flight_ms = None;
        self.asked = false;
        self.not_before = Instant::default();
    }

    /// Whether a command of the oracle is in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.in_flight_ms.is_some()
    }

    /// Hands out a timestamp, above all that were handed out before. `None` if this store does not
    /// lead, or must make a reservation first: ask again.
    ///
    /// Call this only when this store's leadership was confirmed after the question was asked, and
    /// its state has caught up with that.
    pub fn draw(&mut self, now: Instant) -> Option<Timestamp> {
        self.leads?;
        self.asked = true;
        self.window.as_mut()?.draw(now)
    }

    /// The command to propose now, if any. The host reports its result to
    /// [`TimestampOracle::applied`] or [`TimestampOracle::failed`].
    pub fn poll(&mut self, now: Instant) -> Option<Command> {
        let wanted = self.leads.is_some() && self.asked && self.in_flight_ms.is_none();
        let short = self.window.is_none_or(|window| window.needs_more(now));
        if !wanted || !short || now < self.not_before {
            return None;
        }
        let time_ms = self.window.map_or(0, |window| window.time_ms(now));
        let through_ms = self.reserved_ms.max(time_ms).saturating_add(TIMESTAMP_WINDOW_MS);
        let through_ms = through_ms.min(Timestamp::MILLIS_MAX);
        self.asked = false;
        self.in_flight_ms = Some(through_ms);
        Some(Command::ReserveTimestamps { through_ms })
    }

    /// Reports that the command in flight was refused, or that its result is unknown.
    pub fn failed(&mut self, now: Instant) {
        if self.in_flight_ms.take().is_some() {
            self.asked = true;
            self.not_before = now.after(RETRY);
        }
    }

    /// Reports an applied entry. `own` tells whether it was the command in flight.
    pub fn applied(&mut self, now: Instant, applied: &Applied, own: bool) {
        let in_flight_ms = if own { self.in_flight_ms.take() } else { None };
        let Ok(Reply::TimestampsReserved { from_ms, through_ms }) = applied.result else { return };
        self.reserved_ms = through_ms;
        if from_ms == through_ms {
            // Nothing was reserved, because the bound was too low. Now it is known.
            self.asked |= in_flight_ms.is_some();
        } else if in_flight_ms == Some(through_ms) {
            self.take(now, from_ms, through_ms);
        } else {
            // Another reservation: its timestamps are above what is left of this window.
            self.window = None;
        }
    }

    fn take(&mut self, now: Instant, from_ms: u64, through_ms: u64) {
        match &mut self.window {
            Some(window) if window.through_ms == from_ms => window.through_ms = through_ms,
            _ => self.window = Some(Window::begin(now, from_ms, through_ms)),
        }
    }

    /// When to call [`TimestampOracle::poll`] next; [`Instant::NEVER`] while no timestamps are
    /// requested.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        if self.leads.is_none() || !self.asked || self.in_flight_ms.is_some() {
            return Instant::NEVER;
        }
        let refill_at = self.window.map_or(Instant::default(), |window| window.refill_at());
        refill_at.max(self.not_before)
    }
}

#[cfg(test)]
mod tests;
