//! Merges the results of generators that ran at the same time. Pure.
//!
//! Percentiles cannot be averaged, so each generator saves a histogram for each window of its run.
//! Only windows in which all generators ran are added up: the cluster had less load in the others.

mod saved;
mod text;

pub use saved::{Saved, save};

use crate::capacity::{Outcome, Threshold};
use crate::record::Times;
use std::time::Duration;

/// The fewest windows of each generator in the common time. Up to two at its edges are left out,
/// which would otherwise change the generator's weight much.
const WINDOWS_MIN: usize = 10;

/// What several generators have measured together.
#[derive(Clone, Debug)]
pub struct Merged {
    /// The time in which all of them ran.
    pub overlap: Duration,
    /// Each generator's part.
    pub parts: Vec<Part>,
    /// The latency of all operations that were due in that time.
    pub latencies: Times,
}

/// What one generator has measured while all ran.
#[derive(Clone, Debug)]
pub struct Part {
    /// The name of its file.
    pub name: String,
    /// The successful responses per second.
    pub throughput: f64,
    /// The operations that failed or were never sent.
    pub failed: u64,
    /// The latency of its operations.
    pub latencies: Times,
    /// Why its run is invalid; empty if it is valid.
    pub doubts: Vec<String>,
    /// Whether it ran an open loop.
    pub is_open: bool,
}

/// Merges named results.
///
/// # Errors
/// A result occurs twice, open and closed loops are mixed, or the runs hardly overlap.
pub fn merge(results: &[(String, Saved)]) -> Result<Merged, String> {
    for (at, (name, saved)) in results.iter().enumerate() {
        if let Some((same, _)) = results[..at].iter().find(|(_, other)| other == saved) {
            return Err(format!("{same} and {name} are the same run"));
        }
        if saved.is_open != results[0].1.is_open {
            return Err(format!(
                "{} and {name} are an open and a closed loop, whose latencies mean different things",
                results[0].0
            ));
        }
    }
    let begins = results.iter().map(|(_, saved)| saved.begins).max().unwrap_or_default();
    let ends =
        results.iter().map(|(_, saved)| saved.begins + saved.lasts).min().unwrap_or_default();
    let parts = results.iter().map(|(name, saved)| part(name, saved, begins, ends));
    let parts: Vec<Part> = parts.collect::<Result<_, _>>()?;
    let mut latencies = Times::coarse();
    parts.iter().for_each(|part| latencies.merge(&part.latencies));
    Ok(Merged { overlap: ends.saturating_sub(begins), parts, latencies })
}

fn part(name: &str, saved: &Saved, begins: Duration, ends: Duration) -> Result<Part, String> {
    let is_within = |at: Duration| begins <= at && at + saved.width <= ends;
    let windows: Vec<_> =
        saved.windows.iter().filter(|window| is_within(saved.begins + window.begins)).collect();
    if windows.len() < WINDOWS_MIN {
        return Err(format!(
            "the runs overlap for {:.1} s, which is too short for {name}. Start the generators at \
             the same time, with longer runs, on machines whose clocks agree",
            ends.saturating_sub(begins).as_secs_f64()
        ));
    }
    let mut latencies = Times::coarse();
    windows.iter().for_each(|window| latencies.merge(&window.times));
    let answered: u64 = windows.iter().map(|window| window.answered).sum();
    Ok(Part {
        name: name.to_owned(),
        throughput: answered as f64 / (saved.width.as_secs_f64() * windows.len() as f64),
        failed: windows.iter().map(|window| window.failed).sum(),
        latencies,
        doubts: saved.doubts.clone(),
        is_open: saved.is_open,
    })
}

impl Merged {
    /// Returns the successful responses per second.
    #[must_use]
    pub fn throughput(&self) -> f64 {
        self.parts.iter().map(|part| part.throughput).sum()
    }

    /// Returns the number of operations that failed or were never sent.
    #[must_use]
    pub fn failed(&self) -> u64 {
        self.parts.iter().map(|part| part.failed).sum()
    }

    /// Returns whether the run of every generator was valid.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.parts.iter().all(|part| part.doubts.is_empty())
    }

    /// Compares the p99 with a limit. Returns `None` for closed loops, whose p99 omits stalls.
    #[must_use]
    pub fn threshold(&self, limit: Duration) -> Option<Threshold> {
        let outcome = if self.failed() > 0 {
            Outcome::Failed
        } else if self.latencies.at(0.99) <= limit {
            Outcome::Kept
        } else if self.is_valid() {
            Outcome::Exceeded
        } else {
            Outcome::Late
        };
        let is_open = self.parts.iter().all(|part| part.is_open);
        is_open.then(|| Threshold::new(&self.latencies, outcome, limit))
    }
}

#[cfg(test)]
mod tests;
