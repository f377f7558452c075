//! What a search improves.

use synod_bench::compare::{Metric, Ratio};

/// The figure to improve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Goal {
    /// More operations per second.
    Throughput,
    /// A shorter median latency.
    P50,
    /// A shorter 99th percentile of latency.
    P99,
    /// Less CPU time of all members per operation. It is valid even if the generator lags.
    Cpu,
}

impl Goal {
    /// Returns the benchmark's metric for this goal.
    #[must_use]
    pub fn metric(self) -> Metric {
        match self {
            Self::Throughput => Metric::Throughput,
            Self::P50 => Metric::P50,
            Self::P99 => Metric::P99,
            Self::Cpu => Metric::Cpu,
        }
    }

    /// Returns the logarithm of a figure, with the sign that makes more better.
    pub(crate) fn score(self, figure: f64) -> f64 {
        if self == Self::Throughput { figure.ln() } else { -figure.ln() }
    }

    /// Converts a ratio of figures to a gain, which is better above 1, and a gain back.
    pub(crate) fn oriented(self, ratio: Ratio) -> Ratio {
        if self == Self::Throughput {
            return ratio;
        }
        Ratio { mean: ratio.mean.recip(), low: ratio.high.recip(), high: ratio.low.recip() }
    }
}
