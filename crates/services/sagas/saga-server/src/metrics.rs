//! What a member counts of sagas.

use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_frontend::MetricsText;
use synod_saga_rules::{Outcome, Status, Summary};

const OUTCOMES: [&str; 4] = ["done", "refused", "ongoing", "unknown"];
const ENDS: [Status; 2] = [Status::Succeed, Status::Failed];

#[derive(Default)]
pub(crate) struct Counters {
    /// In this member's replica.
    pub(crate) open: AtomicU64,
    /// `None` unless this member leads.
    summary: Mutex<Option<Summary>>,
    calls: [AtomicU64; OUTCOMES.len()],
    ends: [AtomicU64; ENDS.len()],
}

impl Counters {
    pub(crate) fn count_call(&self, outcome: &Outcome) {
        let at = match outcome {
            Outcome::Done => 0,
            Outcome::Refused(_) => 1,
            Outcome::Ongoing(_) => 2,
            Outcome::Unknown(_) => 3,
        };
        self.calls[at].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a change that this member has committed, if it ends its transaction.
    pub(crate) fn count_change(&self, status: Status) {
        if let Some(at) = ENDS.iter().position(|end| *end == status) {
            self.ends[at].fetch_add(1, Ordering::Relaxed);
        }
    }

    pub(crate) fn summary(&self) -> Option<Summary> {
        self.summary.lock().clone()
    }

    pub(crate) fn set_summary(&self, summary: Option<Summary>) {
        *self.summary.lock() = summary;
    }

    /// `stuck` is that of [`crate::Health`].
    pub(crate) fn write(&self, text: &mut MetricsText, stuck: u64) {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        text.single(
            "synod_sagas_open",
            "gauge",
            "Transactions that have not ended.",
            read(&self.open),
        );
        let help = "Transactions with a call that has had no result for a minute; 0 except on their leader.";
        text.single("synod_sagas_stuck", "gauge", help, stuck);
        let name = "synod_sagas_calls_total";
        text.family(name, "counter", "Calls of this member to services.");
        for (outcome, count) in OUTCOMES.iter().zip(&self.calls) {
            text.sample(name, &[("outcome", outcome)], read(count));
        }
        let name = "synod_sagas_finished_total";
        text.family(name, "counter", "Transactions that this member has ended.");
        for (status, count) in ENDS.iter().zip(&self.ends) {
            text.sample(name, &[("status", status.name())], read(count));
        }
    }
}
