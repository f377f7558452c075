//! Decides whether two systems differ. Pure.
//!
//! The systems are measured in the order A, B, B, A, so that steady changes (a machine that warms
//! up, other load) cancel out within each block. There is a verdict only if the differences between
//! blocks are small enough.

mod ratio;
mod text;

pub use ratio::Ratio;
pub use text::{json, text};

use crate::{Measurement, Pace};
use std::collections::BTreeMap;

/// A figure by which systems are compared.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Metric {
    /// Answers per second, with closed-loop clients.
    Throughput,
    /// The median latency, in milliseconds.
    P50,
    /// The 99th percentile of latency, in milliseconds.
    P99,
    /// CPU time of all members per operation, in microseconds.
    Cpu,
}

/// The figures of one turn, that is, one measurement of one system.
pub type Figures = BTreeMap<Metric, f64>;

/// Returns the figures of a turn. Latencies are those of its last run.
#[must_use]
pub fn figures<'a>(runs: impl IntoIterator<Item = (Pace, &'a Measurement)>) -> Figures {
    let mut figures = Figures::new();
    for (pace, run) in runs {
        if let Pace::Closed { .. } = pace {
            figures.insert(Metric::Throughput, run.throughput());
        }
        let latency = |share| run.record.from_due.at(share).as_secs_f64() * 1e3;
        figures.extend([(Metric::P50, latency(0.5)), (Metric::P99, latency(0.99))]);
        figures.extend(run.cpu_micros().map(|micros| (Metric::Cpu, micros)));
    }
    // A ratio needs figures above zero.
    figures.retain(|_, figure| *figure > 0.0);
    figures
}

/// Four turns in the order A, B, B, A.
#[derive(Clone, PartialEq, Debug)]
pub struct Block {
    /// The first and the last turn.
    pub a: [Figures; 2],
    /// The two between them.
    pub b: [Figures; 2],
}

/// The comparison of both systems by one metric.
#[derive(Clone, PartialEq, Debug)]
pub struct Compared {
    /// The compared metric.
    pub metric: Metric,
    /// The geometric mean of A's turns.
    pub a: f64,
    /// The geometric mean of B's turns.
    pub b: f64,
    /// The ratio of B's figures to A's.
    pub ratio: Ratio,
}

/// Compares by every metric that all turns have. Returns nothing for fewer than two blocks.
#[must_use]
pub fn compare(blocks: &[Block]) -> Vec<Compared> {
    let metrics = [Metric::Throughput, Metric::P50, Metric::P99, Metric::Cpu];
    metrics.into_iter().filter_map(|metric| compare_by(metric, blocks)).collect()
}

fn compare_by(metric: Metric, blocks: &[Block]) -> Option<Compared> {
    let middle = |turns: &[Figures; 2]| {
        Some((turns[0].get(&metric)?.ln() + turns[1].get(&metric)?.ln()) / 2.0)
    };
    let a: Vec<f64> = blocks.iter().map(|block| middle(&block.a)).collect::<Option<_>>()?;
    let b: Vec<f64> = blocks.iter().map(|block| middle(&block.b)).collect::<Option<_>>()?;
    let logs: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
    let mean = |logs: &[f64]| (logs.iter().sum::<f64>() / logs.len() as f64).exp();
    Some(Compared { metric, a: mean(&a), b: mean(&b), ratio: Ratio::of(&logs)? })
}

#[cfg(test)]
mod tests;
