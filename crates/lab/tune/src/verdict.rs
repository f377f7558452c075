//! Judges the confirmation of a candidate.

use crate::{Goal, Sample};
use std::time::Duration;
use synod_bench::compare::{Block, Compared, Ratio, compare};

/// The least number of pairs for a verdict. With three, an interval is twice as wide.
pub(crate) const PAIRS_MIN: usize = 4;

/// "No significant gain" needs an interval that ends at most this factor above the estimate, or
/// above no change if the estimate is a loss. A wider one could hide a gain worth having.
const MARGIN_MAX: f64 = 1.15;

/// If equal runs differ by more than this (the standard deviation of the logarithms), the machine
/// is too noisy for any verdict.
const SPREAD_MAX: f64 = 0.3;

/// The answer of a search.
#[derive(Clone, PartialEq, Debug)]
pub enum Verdict {
    /// The candidate is better than the starting settings.
    Gain,
    /// The candidate is not significantly better, and a large gain is ruled out.
    NoGain,
    /// The candidate saves CPU time, which stood in for the goal, but is worse by the goal itself.
    Tradeoff,
    /// The runs allow no answer.
    Inconclusive(Doubt),
}

/// The reason why there is no answer.
#[derive(Clone, PartialEq, Debug)]
pub enum Doubt {
    /// The budget is too small for the runs that a verdict needs.
    Budget {
        /// An estimate of the least budget; `None` if not even one trial ended.
        needed: Option<Duration>,
    },
    /// Equal runs differ too much.
    Noise {
        /// Their standard deviation as a share of their mean, on the side that varies more.
        spread: f64,
    },
    /// A run was invalid for this reason, and the goal allows no other metric.
    Invalid(String),
    /// A cluster or an operation failed like this.
    Failure(String),
}

/// Two consecutive runs.
pub(crate) struct Pair {
    pub(crate) start: Sample,
    pub(crate) candidate: Sample,
}

pub(crate) fn samples(pairs: &[Pair]) -> impl Iterator<Item = &Sample> {
    pairs.iter().flat_map(|pair| [&pair.start, &pair.candidate])
}

/// Compares the candidate (B) with the starting settings (A). Each pair counts as a block: its runs
/// have clusters of their own, so pairs are independent, and twice as many blocks narrow the
/// interval.
pub(crate) fn compare_pairs(pairs: &[Pair]) -> Vec<Compared> {
    let twice = |sample: &Sample| [sample.figures.clone(), sample.figures.clone()];
    let block = |pair: &Pair| Block { a: twice(&pair.start), b: twice(&pair.candidate) };
    compare(&pairs.iter().map(block).collect::<Vec<_>>())
}

/// Returns the candidate's gain, if all runs have a figure for the goal.
pub(crate) fn gain(compared: &[Compared], goal: Goal) -> Option<Ratio> {
    compared.iter().find(|it| it.metric == goal.metric()).map(|it| goal.oriented(it.ratio))
}

/// Judges at least [`PAIRS_MIN`] pairs by `judged_by`, which is `goal` or stands in for it.
pub(crate) fn judge(pairs: &[Pair], goal: Goal, judged_by: Goal) -> Verdict {
    assert!(pairs.len() >= PAIRS_MIN);
    let compared = compare_pairs(pairs);
    let Some(judged) = gain(&compared, judged_by) else {
        let failure = samples(pairs).find_map(|sample| sample.failure.clone());
        let unmeasured = || "a run was too short or too idle to measure".to_owned();
        return Verdict::Inconclusive(Doubt::Failure(failure.unwrap_or_else(unmeasured)));
    };
    // Failures under the starting settings are no obstacle: they may be what the candidate cures.
    if let Some(failure) = pairs.iter().find_map(|pair| pair.candidate.failure.clone()) {
        return Verdict::Inconclusive(Doubt::Failure(failure));
    }
    let invalid = samples(pairs).find_map(|sample| sample.invalid.clone());
    if let Some(reason) = invalid.filter(|_| judged_by != Goal::Cpu) {
        return Verdict::Inconclusive(Doubt::Invalid(reason));
    }
    let a = spread(pairs.iter().map(|pair| &pair.start), judged_by);
    let b = spread(pairs.iter().map(|pair| &pair.candidate), judged_by);
    // Bad settings can be erratic by themselves; a noisy machine affects both sides.
    let is_noisy = a.min(b) > SPREAD_MAX;
    let is_gain = judged.is_larger() == Some(true);
    if is_noisy || (!is_gain && judged.high > judged.mean.max(1.0) * MARGIN_MAX) {
        return Verdict::Inconclusive(Doubt::Noise { spread: a.max(b) });
    }
    match (is_gain, gain(&compared, goal).and_then(Ratio::is_larger)) {
        (false, _) => Verdict::NoGain,
        (true, Some(false)) => Verdict::Tradeoff,
        (true, _) => Verdict::Gain,
    }
}

/// Returns the standard deviation of the scores.
fn spread<'a>(samples: impl Iterator<Item = &'a Sample>, goal: Goal) -> f64 {
    let scores: Vec<f64> = samples.filter_map(|sample| sample.score(goal)).collect();
    let count = scores.len() as f64;
    let mean = scores.iter().sum::<f64>() / count;
    (scores.iter().map(|score| (score - mean).powi(2)).sum::<f64>() / (count - 1.0)).sqrt()
}
