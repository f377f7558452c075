//! The result of a trial.

use crate::Goal;
use synod_bench::compare::{Figures, figures};
use synod_bench::{Measurement, Pace};

/// The result of a trial.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Sample {
    /// Empty if nothing was measured.
    pub figures: Figures,
    /// Why the benchmark calls the run invalid, if it does.
    pub invalid: Option<String>,
    /// What failed, if the cluster or an operation did.
    pub failure: Option<String>,
}

impl Sample {
    /// Summarizes a run of the benchmark.
    #[must_use]
    pub fn of(pace: Pace, run: &Measurement) -> Self {
        let failed = run.record.failed();
        let example = run.record.failures.keys().next();
        let example = example.map_or("too many were in flight", String::as_str);
        let failure = (failed > 0).then(|| format!("{failed} operations failed ({example})"));
        if run.record.answered == 0 {
            return Self::failed(failure.unwrap_or_else(|| "no operation was due".into()));
        }
        let invalid = run.invalid_reasons.first().map(ToString::to_string);
        Self { figures: figures([(pace, run)]), invalid, failure }
    }

    /// Returns the result of a trial that measured nothing.
    #[must_use]
    pub fn failed(failure: String) -> Self {
        Self { failure: Some(failure), ..Self::default() }
    }

    pub(crate) fn score(&self, goal: Goal) -> Option<f64> {
        self.figures.get(&goal.metric()).map(|figure| goal.score(*figure))
    }
}
