//! Arrival times of an open loop: operations are due whether earlier ones have completed or not.

use crate::random::Random;
use std::time::Duration;

/// Distribution of the time between two arrivals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Spacing {
    /// Constant intervals.
    Constant,
    /// Exponentially distributed intervals, as from many independent clients.
    Poisson,
}

/// Iterator over arrival times since the start, in ascending order. Never ends.
#[derive(Clone, Debug)]
pub struct Arrivals {
    spacing: Spacing,
    per_second: f64,
    random: Random,
    count: u64,
    /// Time since the start, in mean intervals.
    gaps: f64,
}

impl Arrivals {
    /// Creates arrivals with a mean rate of `per_second`, which must be positive.
    #[must_use]
    pub fn new(spacing: Spacing, per_second: f64, seed: u64) -> Self {
        Self { spacing, per_second, random: Random::new(seed), count: 0, gaps: 0.0 }
    }
}

impl Iterator for Arrivals {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.count += 1;
        self.gaps = match self.spacing {
            // Derived from the count instead of summed up, which would drift.
            Spacing::Constant => self.count as f64,
            Spacing::Poisson => self.gaps - (1.0 - self.random.unit()).ln(),
        };
        Some(Duration::from_secs_f64(self.gaps / self.per_second))
    }
}
