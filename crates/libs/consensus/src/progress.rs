//! What a leader knows of one follower's log.
//!
//! # Invariants
//! - `matched` never decreases.
//! - In [`Mode::Replicate`] at most the configured number of appends wait for an answer, and
//!   `matched < next`, unless the follower has lost its log since it acknowledged `matched`.

use crate::{Instant, LogIndex, LogReadId, Standing};
use std::collections::VecDeque;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Progress {
    /// The follower's log is durable and equal to the leader's up to here.
    pub(crate) matched: LogIndex,
    /// The next position to send.
    pub(crate) next: LogIndex,
    pub(crate) mode: Mode,
    /// The last commit index that was sent, so that each is sent once.
    pub(crate) sent_committed: LogIndex,
    /// The last heartbeat round that was begun before `matched` last rose. A reply to this round
    /// may have been sent before the acknowledgement that raised `matched`, and arrive after it.
    pub(crate) matched_in_round: u64,
    /// The last confirmation round that the follower answered.
    pub(crate) confirmed_round: u64,
    /// When the follower last answered under this leadership.
    pub(crate) heard_at: Instant,
    /// What the follower last reported of itself.
    pub(crate) standing: Option<Standing>,
    /// Until when the follower supports no other leader, by the leader's clock.
    pub(crate) bound_until: Instant,
    /// The read from disk for this follower; at most one at a time.
    pub(crate) reading: Reading,
}

/// The state of a read from disk for a follower.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Reading {
    /// No read is in progress.
    No,
    /// The host was asked for entries from `first` on.
    From { id: LogReadId, first: LogIndex },
    /// The host could not read; it is asked again after a heartbeat reply.
    Failed,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// Where the logs match is not known: one append at a time, the next after a reply to it or to
    /// a heartbeat.
    Probe { waiting: bool },
    /// Appends are pipelined; `inflight` has the last position of each that is unanswered.
    Replicate { inflight: VecDeque<LogIndex> },
    /// A snapshot is being sent; no append is sent before it has ended.
    Snapshot { asked_at: Instant },
}

impl Progress {
    pub(crate) fn new(next: LogIndex, now: Instant) -> Self {
        Self {
            matched: LogIndex::ZERO,
            next,
            mode: Mode::Probe { waiting: false },
            sent_committed: LogIndex::ZERO,
            matched_in_round: 0,
            confirmed_round: 0,
            heard_at: now,
            standing: None,
            bound_until: Instant(0),
            reading: Reading::No,
        }
    }

    /// Whether the follower has reported that it declines leadership.
    pub(crate) fn declines(&self) -> bool {
        self.standing.is_some_and(|it| it.priority == Standing::DECLINES)
    }

    /// Whether appends are pipelined.
    pub(crate) fn is_pipelined(&self) -> bool {
        matches!(self.mode, Mode::Replicate { .. })
    }

    /// The index after which the follower needs the log; `None` while it waits for a snapshot.
    pub(crate) fn needs_after(&self) -> Option<LogIndex> {
        match self.mode {
            Mode::Probe { .. } => Some(self.next.previous()),
            Mode::Replicate { .. } => Some(self.matched),
            Mode::Snapshot { .. } => None,
        }
    }

    /// Whether an append may be sent now.
    pub(crate) fn may_send(&self, inflight_max: usize) -> bool {
        match &self.mode {
            Mode::Probe { waiting } => !waiting,
            Mode::Replicate { inflight } => inflight.len() < inflight_max,
            Mode::Snapshot { .. } => false,
        }
    }

    /// Records that an append up to `last` was sent.
    pub(crate) fn sent(&mut self, last: LogIndex) {
        match &mut self.mode {
            Mode::Probe { waiting } => *waiting = true,
            Mode::Replicate { inflight } => {
                inflight.push_back(last);
                self.next = last.next();
            }
            Mode::Snapshot { .. } => unreachable!("no append is sent during a snapshot"),
        }
    }

    /// Records an acknowledgement up to `matched`; `round` is the last heartbeat round that was
    /// begun. Acknowledgements may arrive late or twice.
    pub(crate) fn acknowledged(&mut self, matched: LogIndex, round: u64) {
        if matched > self.matched {
            self.matched = matched;
            self.matched_in_round = round;
        }
        match &mut self.mode {
            Mode::Replicate { inflight } => {
                self.next = self.next.max(matched.next());
                while inflight.pop_front_if(|last| *last <= matched).is_some() {}
            }
            Mode::Probe { .. } | Mode::Snapshot { .. } => {
                // A store that left the group, gave up its log and returned lacks what it had
                // acknowledged. It goes on where it says.
                let lost = self.next <= self.matched;
                self.next = if lost { matched } else { self.matched }.next();
                self.mode = Mode::Replicate { inflight: VecDeque::new() };
            }
        }
    }

    /// Handles the refusal of the append after `previous`; the logs may match up to `hint`.
    pub(crate) fn refused(&mut self, previous: LogIndex, hint: LogIndex) {
        let stale = match self.mode {
            // A probe is refused where it was sent; any other refusal is outdated.
            Mode::Probe { .. } => self.next.previous() != previous,
            Mode::Replicate { .. } => previous <= self.matched,
            Mode::Snapshot { .. } => true,
        };
        if !stale {
            // `next` may fall below `matched`: a restarted follower may no longer know whose log it
            // holds. It decreases with every refusal, so the search ends.
            self.next = hint.min(previous.previous()).next();
            self.mode = Mode::Probe { waiting: false };
        }
    }

    /// Whether a reply to a heartbeat of `round` reports less than the follower has acknowledged,
    /// and may have been sent before that acknowledgement.
    pub(crate) fn is_overtaken(&self, verified: LogIndex, round: u64) -> bool {
        verified < self.matched && round <= self.matched_in_round
    }

    /// Handles a heartbeat reply: whatever is still unanswered may be lost, and a restarted
    /// follower may know less of this leader's log than it has acknowledged.
    pub(crate) fn heartbeat_answered(&mut self, verified: LogIndex, inflight_max: usize) {
        if self.reading == Reading::Failed {
            self.reading = Reading::No;
        }
        match &mut self.mode {
            Mode::Replicate { .. } if verified < self.matched => {
                self.next = verified.next();
                self.mode = Mode::Probe { waiting: false };
            }
            Mode::Probe { waiting } => *waiting = false,
            Mode::Replicate { inflight } if inflight.len() >= inflight_max => {
                inflight.pop_front();
            }
            Mode::Replicate { .. } | Mode::Snapshot { .. } => {}
        }
    }

    /// The log no longer holds the follower's next entry: it needs a snapshot.
    pub(crate) fn needs_snapshot(&mut self, now: Instant) {
        self.mode = Mode::Snapshot { asked_at: now };
    }

    /// The snapshot was delivered up to `delivered`, or failed.
    pub(crate) fn snapshot_ended(&mut self, delivered: Option<LogIndex>) {
        if let Mode::Snapshot { .. } = self.mode {
            self.next = delivered.unwrap_or(self.matched).max(self.matched).next();
            self.mode = Mode::Probe { waiting: false };
        }
    }
}
