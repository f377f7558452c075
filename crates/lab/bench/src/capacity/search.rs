//! The search: brackets the highest rate, bisects, and confirms the result.
//!
//! Noise makes single runs fail at any rate, so the bisection only proposes a candidate. A
//! candidate is the result if it keeps the limit in every confirming run, and no run of the whole
//! search has kept it at [`MARGIN`] times that rate.

use super::bottleneck::Bottleneck;
use super::trial::{OPERATIONS_MIN, Outcome, Trial};
use std::time::Duration;

/// The factor between rates while all have kept the limit. It bounds the overload of the cluster.
const GROWTH: f64 = 1.5;

/// The factor between rates while none has.
const DECLINE: f64 = 4.0;

/// The bisection ends when its bounds are within this factor: equal runs differ by as much.
const PRECISION: f64 = 1.08;

/// The first candidate, as a share of the highest rate that has kept the limit, perhaps by luck.
const FIRST_CANDIDATE: f64 = 0.95;

/// The result times this factor exceeds the limit.
pub(super) const MARGIN: f64 = 1.25;

/// The runs that confirm a candidate. They alternate, so that a change of the machine affects both.
const CONFIRMATION: [Purpose; 6] = {
    use Purpose::{Confirm, Exceed};
    [Exceed, Confirm, Exceed, Confirm, Exceed, Confirm]
};

/// The most runs at the result or below it that may have missed the limit. One can be chance.
const MISSES_MAX: usize = 1;

/// The most runs of a search. One without noise needs about 15.
pub(super) const RUNS_MAX: usize = 40;

/// The lowest rate, as a share of the throughput of 64 clients. At that rate, one operation is in
/// flight for at most half of the time, so a lower one would hardly lower the latency.
const IDLE_SHARE: f64 = 1.0 / 128.0;

/// A run lasts up to so many times its duration, if it has too few operations otherwise.
const EXTENSION_MAX: f64 = 10.0;

/// Why a rate is run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// To find a candidate.
    Search,
    /// To see the candidate keep the limit.
    Confirm,
    /// To see a higher rate exceed it.
    Exceed,
}

/// A run that the search asks for.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Plan {
    /// The rate of its open loop.
    pub per_second: f64,
    /// Its duration.
    pub lasts: Duration,
    /// Why it is run.
    pub purpose: Purpose,
}

/// What the caller does next.
#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    /// Runs a load, and records its result.
    Run(Plan),
    /// Reports the result.
    Done(Verdict),
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug)]
pub enum Verdict {
    /// A rate is confirmed.
    Found {
        /// The rate.
        per_second: f64,
        /// What saturated above it.
        bottleneck: Bottleneck,
    },
    /// No rate has kept the limit. [`Search::best`] came closest.
    NoRate,
    /// The runs allow no conclusion.
    Inconclusive(Doubt),
}

impl Verdict {
    /// Returns whether the rate of the cluster was found, and not that of the generator.
    #[must_use]
    pub fn is_success(&self) -> bool {
        matches!(self, Self::Found { bottleneck, .. } if !matches!(bottleneck, Bottleneck::Generator))
    }
}

/// Why a search is inconclusive.
#[derive(Clone, PartialEq, Debug)]
pub enum Doubt {
    /// The cluster is so slow that runs need this duration to have enough operations.
    TooShort(Duration),
    /// The limit was kept at one rate, and missed at lower ones.
    Inconsistent,
    /// The search has used all its runs.
    Unfinished,
    /// Something other than the load made runs exceed the limit.
    Disturbed(Bottleneck),
}

#[derive(Clone, Debug)]
enum Phase {
    /// The bounds are the highest rate that kept the limit, and the lowest above it that did not.
    Bracket {
        rate: f64,
        kept: Option<f64>,
        missed: Option<f64>,
        is_retry: bool,
    },
    /// `done` runs of [`CONFIRMATION`] went as expected.
    Confirm {
        candidate: f64,
        done: usize,
    },
    Done(Verdict),
}

/// A search for the highest rate within a latency limit.
#[derive(Clone, Debug)]
pub struct Search {
    limit: Duration,
    lasts: Duration,
    lowest_rate: f64,
    trials: Vec<Trial>,
    phase: Phase,
}

impl Search {
    /// Returns the default duration of a run. It grows with the limit, so that the backlog of a
    /// rate 5% above the cluster's throughput exceeds the limit before the run ends.
    #[must_use]
    pub fn default_duration(limit: Duration) -> Duration {
        limit.saturating_mul(20).max(Duration::from_secs(3))
    }

    /// Begins a search with runs of the duration `lasts`, at half of `throughput`, which is that of
    /// a closed loop with 64 clients.
    #[must_use]
    pub fn new(limit: Duration, lasts: Duration, throughput: f64) -> Self {
        let rate = rounded(throughput.max(f64::EPSILON) / 2.0);
        let measurable = OPERATIONS_MIN as f64 / (lasts.as_secs_f64() * EXTENSION_MAX);
        let phase = if rate < measurable {
            let needed = Duration::from_secs((OPERATIONS_MIN as f64 / rate).ceil() as u64);
            Phase::Done(Verdict::Inconclusive(Doubt::TooShort(needed)))
        } else {
            Phase::Bracket { rate, kept: None, missed: None, is_retry: false }
        };
        let lowest_rate = rounded(measurable.max(throughput * IDLE_SHARE));
        Self { limit, lasts, lowest_rate, trials: Vec::new(), phase }
    }

    /// Returns the limit of the p99.
    #[must_use]
    pub fn limit(&self) -> Duration {
        self.limit
    }

    /// Returns the runs so far, in their order.
    #[must_use]
    pub fn trials(&self) -> &[Trial] {
        &self.trials
    }

    /// Returns the run with the lowest p99, preferring those in which nothing failed.
    #[must_use]
    pub fn best(&self) -> Option<&Trial> {
        self.trials.iter().min_by_key(|trial| (trial.failure.is_some(), trial.p99))
    }

    /// Returns the next step.
    #[must_use]
    pub fn next(&self) -> Step {
        let (per_second, purpose) = match self.phase {
            Phase::Done(ref verdict) => return Step::Done(verdict.clone()),
            _ if self.trials.len() >= RUNS_MAX => {
                return Step::Done(Verdict::Inconclusive(Doubt::Unfinished));
            }
            Phase::Bracket { rate, .. } => (rate, Purpose::Search),
            Phase::Confirm { candidate, done } => match CONFIRMATION[done] {
                Purpose::Exceed => (above(candidate), Purpose::Exceed),
                purpose => (candidate, purpose),
            },
        };
        let needed = Duration::from_secs_f64(OPERATIONS_MIN as f64 / per_second);
        Step::Run(Plan { per_second, lasts: self.lasts.max(needed), purpose })
    }

    /// Records the result of the run that [`Self::next`] has asked for.
    pub fn record(&mut self, trial: Trial) {
        let (is_kept, is_overloaded) = (trial.is_kept(), trial.p50 > self.limit);
        self.trials.push(trial);
        self.phase = match self.phase.clone() {
            Phase::Bracket { rate, missed, .. } if is_kept => self.bracket(Some(rate), missed),
            // One stall must not send the search far down, or end its way up.
            Phase::Bracket { rate, kept, missed, is_retry: false }
                if !is_overloaded && (kept.is_none() || missed.is_none()) =>
            {
                Phase::Bracket { rate, kept, missed, is_retry: true }
            }
            Phase::Bracket { rate, kept, .. } => self.bracket(kept, Some(rate)),
            Phase::Confirm { candidate, done } => self.confirm(candidate, done, is_kept),
            done @ Phase::Done(_) => done,
        };
    }

    fn bracket(&self, kept: Option<f64>, missed: Option<f64>) -> Phase {
        let rate = match (kept, missed) {
            (Some(kept), None) => kept * GROWTH,
            (Some(kept), Some(missed)) if missed > kept * PRECISION => (kept * missed).sqrt(),
            (Some(kept), Some(_)) => return self.propose(kept * FIRST_CANDIDATE),
            (None, Some(missed)) if missed > self.lowest_rate => {
                (missed / DECLINE).max(self.lowest_rate)
            }
            (None, _) => return Phase::Done(self.without_rate()),
        };
        Phase::Bracket { rate: rounded(rate), kept, missed, is_retry: false }
    }

    fn propose(&self, rate: f64) -> Phase {
        let candidate = rounded(rate);
        if self.trials.iter().any(|it| it.is_kept() && it.per_second >= above(candidate)) {
            return Phase::Done(Verdict::Inconclusive(Doubt::Inconsistent));
        }
        Phase::Confirm { candidate, done: 0 }
    }

    fn confirm(&self, candidate: f64, done: usize, is_kept: bool) -> Phase {
        match (CONFIRMATION[done], is_kept) {
            // No result below the candidate is possible any more, and these misses rule out the others.
            (Purpose::Exceed, true) if self.misses_up_to(candidate) > MISSES_MAX => {
                Phase::Done(Verdict::Inconclusive(Doubt::Inconsistent))
            }
            // Noise has ended the bisection too low.
            (Purpose::Exceed, true) => self.bracket(Some(above(candidate)), None),
            (Purpose::Confirm, false) => self.propose(candidate / PRECISION),
            _ if done + 1 < CONFIRMATION.len() => Phase::Confirm { candidate, done: done + 1 },
            _ => Phase::Done(self.with_rate(candidate)),
        }
    }

    fn misses_up_to(&self, per_second: f64) -> usize {
        self.trials.iter().filter(|it| it.per_second <= per_second && !it.is_kept()).count()
    }

    fn with_rate(&self, per_second: f64) -> Verdict {
        if self.misses_up_to(per_second) > MISSES_MAX {
            return Verdict::Inconclusive(Doubt::Inconsistent);
        }
        let confirmation = &self.trials[self.trials.len() - CONFIRMATION.len()..];
        let causes = confirmation.iter().filter(|it| !it.is_kept()).map(Bottleneck::of);
        let bottleneck = causes.min_by_key(Bottleneck::is_noise).expect("three runs have missed");
        if bottleneck.is_noise() {
            return Verdict::Inconclusive(Doubt::Disturbed(bottleneck));
        }
        Verdict::Found { per_second, bottleneck }
    }

    fn without_rate(&self) -> Verdict {
        match self.best().filter(|best| best.outcome == Outcome::Late) {
            Some(late) => Verdict::Inconclusive(Doubt::Disturbed(Bottleneck::of(late))),
            None => Verdict::NoRate,
        }
    }
}

/// Returns the rate that must exceed the limit if `candidate` is the result.
pub(super) fn above(candidate: f64) -> f64 {
    rounded(candidate * MARGIN)
}

/// Rounds a positive rate to three digits.
fn rounded(per_second: f64) -> f64 {
    format!("{per_second:.2e}").parse().expect("a formatted number can be parsed")
}
