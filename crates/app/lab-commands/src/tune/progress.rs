//! Shows how much of the budget is spent.

use crate::bench::ProgressLine;
use std::time::{Duration, Instant};
use synod_tune::Phase;

const BAR_COLUMNS: usize = 30;

/// Dropping it removes the bar.
pub(super) struct ProgressBar {
    line: ProgressLine,
    began: Instant,
    budget: Duration,
    phase: Phase,
    /// The number of the current run in its phase.
    run: usize,
}

impl ProgressBar {
    pub(super) fn new(began: Instant, budget: Duration) -> Self {
        Self { line: ProgressLine::new(), began, budget, phase: Phase::Search, run: 0 }
    }

    /// Counts a new run.
    pub(super) fn begin(&mut self, phase: Phase) {
        self.run = if phase == self.phase { self.run + 1 } else { 1 };
        self.phase = phase;
        self.draw();
    }

    pub(super) fn draw(&mut self) {
        let elapsed = self.began.elapsed().min(self.budget);
        let done =
            "#".repeat((elapsed.div_duration_f64(self.budget) * BAR_COLUMNS as f64) as usize);
        let phase = match self.phase {
            Phase::Search => "search",
            Phase::Confirmation => "confirmation",
        };
        let (elapsed, budget, run) = (clock(elapsed), clock(self.budget), self.run);
        self.line
            .print(&format!("[{done:-<BAR_COLUMNS$}] {elapsed} of {budget}, {phase}, run {run}"));
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.line.clear();
    }
}

fn clock(time: Duration) -> String {
    format!("{}:{:02}", time.as_secs() / 60, time.as_secs() % 60)
}
