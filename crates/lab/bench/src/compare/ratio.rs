//! A ratio with its confidence interval.

/// Student's t-distribution, two-sided 99 %, for 1, 2, 3, ... degrees of freedom. For more, the
/// last value is used, which is conservative.
const STUDENT_T: [f64; 20] = [
    63.657, 9.925, 5.841, 4.604, 4.032, 3.707, 3.499, 3.355, 3.250, 3.169, 3.106, 3.055, 3.012,
    2.977, 2.947, 2.921, 2.898, 2.878, 2.861, 2.845,
];

/// Smaller differences are ignored: percentiles have a precision of three digits, and such a
/// difference has no practical relevance.
const DIFFERENCE_MIN: f64 = 0.01;

/// The ratio of B's figure to A's: the geometric mean over all blocks, with its 99 % confidence
/// interval.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Ratio {
    /// The geometric mean.
    pub mean: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end of the interval.
    pub high: f64,
}

impl Ratio {
    /// Computes the ratio from the logarithms of the blocks' ratios. Returns `None` for fewer than
    /// two blocks, which have no spread.
    pub(super) fn of(logs: &[f64]) -> Option<Self> {
        let count = logs.len() as f64;
        let degrees = logs.len().checked_sub(1).filter(|degrees| *degrees > 0)?;
        let mean = logs.iter().sum::<f64>() / count;
        let variance = logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / degrees as f64;
        Some(Self::around(mean, (variance / count).sqrt(), degrees))
    }

    /// Computes the ratio from an estimate of its logarithm, whose standard error has `degrees`
    /// degrees of freedom, at least one.
    #[must_use]
    pub fn around(log: f64, standard_error: f64, degrees: usize) -> Self {
        let margin = STUDENT_T[degrees.clamp(1, STUDENT_T.len()) - 1] * standard_error;
        Self { mean: log.exp(), low: (log - margin).exp(), high: (log + margin).exp() }
    }

    /// Returns whether B's figure is larger; `None` if the interval allows no verdict.
    #[must_use]
    pub fn is_larger(self) -> Option<bool> {
        let larger = self.low > 1.0 + DIFFERENCE_MIN;
        let smaller = self.high < 1.0 - DIFFERENCE_MIN;
        (larger || smaller).then_some(larger)
    }
}
