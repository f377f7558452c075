//! Formats a comparison as text and as JSON.

use super::{Compared, Metric};
use crate::report::number;
use serde_json::{Value, json as object};

impl Metric {
    fn name(self) -> &'static str {
        match self {
            Self::Throughput => "answers/s",
            Self::P50 => "latency p50, ms",
            Self::P99 => "latency p99, ms",
            Self::Cpu => "processor time, µs",
        }
    }

    /// Returns what a larger figure of B means, and what a smaller one means.
    fn words(self) -> [&'static str; 2] {
        match self {
            Self::Throughput => ["B carries more", "B carries less"],
            Self::P50 | Self::P99 => ["B is slower", "B is faster"],
            Self::Cpu => ["B costs more", "B costs less"],
        }
    }

    fn write(self, figure: f64) -> String {
        match self {
            Self::Throughput | Self::Cpu => number(figure.round()),
            Self::P50 | Self::P99 => format!("{figure:.2}"),
        }
    }
}

/// Returns the verdict for one metric. There is none if any of the runs was invalid.
fn verdict(compared: &Compared, invalid: usize) -> &'static str {
    let [larger, smaller] = compared.metric.words();
    match compared.ratio.is_larger() {
        _ if invalid > 0 => "no verdict: runs were INVALID",
        None => "no verdict: the spread is too large, or the difference too small",
        Some(true) => larger,
        Some(false) => smaller,
    }
}

/// Formats a table with a row for each metric.
#[must_use]
pub fn text(compared: &[Compared], invalid: usize) -> String {
    let mut out = format!("{:<20}{:>10}{:>10}   {:<24}\n", "", "A", "B", "B to A (99 %)");
    for one in compared {
        let (a, b) = (one.metric.write(one.a), one.metric.write(one.b));
        let ratio =
            format!("{:.2} ({:.2} to {:.2})", one.ratio.mean, one.ratio.low, one.ratio.high);
        let (name, verdict) = (one.metric.name(), verdict(one, invalid));
        out += &format!("{name:<20}{a:>10}{b:>10}   {ratio:<24}{verdict}\n");
    }
    out
}

/// Returns one object for each metric.
#[must_use]
pub fn json(compared: &[Compared], invalid: usize) -> Value {
    let one = |one: &Compared| {
        object!({
            "metric": one.metric.name(),
            "a": one.a,
            "b": one.b,
            "ratio": { "mean": one.ratio.mean, "low": one.ratio.low, "high": one.ratio.high },
            "verdict": verdict(one, invalid),
        })
    };
    compared.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::Ratio;

    /// Returns the verdicts for a figure of B that is twice, and half, that of A.
    fn verdicts(metric: Metric) -> [&'static str; 2] {
        [2.0, 0.5].map(|b| {
            let ratio = Ratio { mean: b, low: b, high: b };
            verdict(&Compared { metric, a: 1.0, b, ratio }, 0)
        })
    }

    #[test]
    fn more_throughput_is_better_and_more_latency_or_processor_time_is_worse() {
        assert_eq!(verdicts(Metric::Throughput), ["B carries more", "B carries less"]);
        assert_eq!(verdicts(Metric::P50), ["B is slower", "B is faster"]);
        assert_eq!(verdicts(Metric::P99), ["B is slower", "B is faster"]);
        assert_eq!(verdicts(Metric::Cpu), ["B costs more", "B costs less"]);
    }
}
