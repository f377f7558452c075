//! Distribution of waiting times over many runs: nearest-rank percentiles, and a histogram as text.

use std::fmt::Write;

/// Waiting times in thousandths of an election timeout, in ascending order.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Distribution(Vec<u64>);

/// Width of a histogram's longest bar, in characters.
const BAR_MAX: usize = 50;
/// Width of a histogram's bins, in thousandths of the unit.
const STEP: u64 = 100;

impl Distribution {
    /// Creates a distribution of `waits` in microseconds. One unit of the result is `unit_micros`
    /// microseconds.
    pub fn of(waits: impl IntoIterator<Item = u64>, unit_micros: u64) -> Self {
        let mut thousandths: Vec<u64> =
            waits.into_iter().map(|it| it * 1_000 / unit_micros).collect();
        thousandths.sort_unstable();
        Self(thousandths)
    }

    /// Returns the smallest wait that `percent` of all waits, rounded up, do not exceed, in
    /// thousandths of the unit; zero if there are no waits.
    #[must_use]
    pub fn percentile(&self, percent: usize) -> u64 {
        let rank = (self.0.len() * percent).div_ceil(100).max(1);
        self.0.get(rank - 1).copied().unwrap_or(0)
    }

    /// Returns the longest wait, in thousandths of the unit.
    #[must_use]
    pub fn max(&self) -> u64 {
        self.0.last().copied().unwrap_or(0)
    }

    /// Returns the number of waits.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether there are no waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Formats `p1 p10 p50 p90 p99 max` in units, with two decimals.
    #[must_use]
    pub fn row(&self) -> [String; 6] {
        let [a, b, c, d, e] = [1, 10, 50, 90, 99].map(|it| in_units(self.percentile(it)));
        [a, b, c, d, e, in_units(self.max())]
    }

    /// Formats a histogram with a line for each tenth of a unit, from the shortest to the longest
    /// wait.
    #[must_use]
    pub fn histogram(&self) -> String {
        let (Some(first), Some(last)) = (self.0.first(), self.0.last()) else {
            return String::new();
        };
        let steps = first / STEP..=last / STEP;
        let count = |step: u64| self.0.iter().filter(|it| **it / STEP == step).count();
        let most = steps.clone().map(count).max().unwrap_or(1);
        let mut text = String::new();
        for step in steps {
            let runs = count(step);
            let bar = "#".repeat((runs * BAR_MAX).div_ceil(most));
            let line = format!("{:>6} {runs:>5} {bar}", in_units(step * STEP));
            writeln!(text, "{}", line.trim_end()).expect("a string takes everything");
        }
        text
    }
}

/// Formats thousandths as a number with two decimals, rounded up, so that a missed limit never
/// looks met.
fn in_units(thousandths: u64) -> String {
    let hundredths = thousandths.div_ceil(10);
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_waits_that_occurred() {
        let waits = Distribution::of((1..=1_000).rev().map(|it| it * 500), 500_000);
        assert_eq!((waits.percentile(1), waits.percentile(50)), (10, 500));
        assert_eq!((waits.percentile(99), waits.max(), waits.len()), (990, 1_000, 1_000));
        assert_eq!(waits.row(), ["0.01", "0.10", "0.50", "0.90", "0.99", "1.00"]);
        assert_eq!(Distribution::of([7], 7).percentile(1), 1_000);
    }

    #[test]
    fn a_histogram_has_a_line_for_each_step_also_for_empty_ones() {
        let waits = Distribution::of([100, 130, 310], 1_000);
        let bar = |length| "#".repeat(length);
        let lines = [
            format!("  0.10     2 {}", bar(50)),
            "  0.20     0".to_string(),
            format!("  0.30     1 {}", bar(25)),
        ];
        assert_eq!(waits.histogram(), lines.join("\n") + "\n");
    }

    #[test]
    fn a_limit_missed_by_a_thousandth_looks_missed() {
        assert_eq!(Distribution::of([1_001], 1_000).row(), ["1.01"; 6]);
    }
}
