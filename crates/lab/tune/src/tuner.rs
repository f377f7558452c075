//! Divides the budget between search and confirmation, and draws the conclusion.

use crate::search::Search;
use crate::setting::{START, alternatives};
use crate::verdict::{self, PAIRS_MIN, Pair};
use crate::{Choice, Doubt, Effect, Goal, Sample, Setting, Verdict};
use std::time::Duration;
use synod_bench::compare::{Compared, Ratio};

/// The share of the budget after which the search ends, if it has a candidate.
const SEARCH_SHARE: f64 = 0.55;

/// The number of trials after which each phase ends, whatever the budget: more would hardly narrow
/// an interval.
const PHASE_TRIALS_MAX: usize = 400;

/// The share of invalid runs above which the search goes by CPU time. It claims nothing, so it can
/// bear a few.
const INVALID_SHARE_MAX: f64 = 0.1;

/// The search leaves time for a confirmation whose trials take this factor longer than expected.
const TIME_RESERVE: f64 = 1.1;

/// The tuner gives up early if the trials that a verdict needs take this factor longer than the
/// rest of the budget. Below it, the first trials may just have been slow.
const HOPELESS: f64 = 1.3;

/// Returns the default duration of a measurement. Many short runs tell more than a few long ones,
/// because clusters and minutes differ more than the seconds of one run.
#[must_use]
pub fn run_duration(budget: Duration) -> Duration {
    (budget / 200).clamp(Duration::from_millis(500), Duration::from_secs(60))
}

/// What the user asks of a search.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The time for everything, including the start of clusters.
    pub budget: Duration,
    /// The figure to improve.
    pub goal: Goal,
    /// CPU time stands in for the goal if runs are invalid.
    pub may_use_cpu: bool,
    /// Seeds the order of the trials.
    pub seed: u64,
}

/// The purpose of a trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Phase {
    /// Estimating the effects of values.
    Search,
    /// Comparing the candidate with the starting settings.
    Confirmation,
}

/// One measurement, on a new cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Trial {
    /// Its purpose.
    pub phase: Phase,
    /// The cluster's settings.
    pub choice: Choice,
}

/// The result of a search.
#[derive(Clone, PartialEq, Debug)]
pub struct Conclusion {
    /// The answer.
    pub verdict: Verdict,
    /// The settings that indices refer to.
    pub settings: Vec<Setting>,
    /// The settings that were confirmed. They are a recommendation only with [`Verdict::Gain`].
    pub candidate: Option<Choice>,
    /// The figure that the user asked to improve.
    pub goal: Goal,
    /// The figure of `verdict` and `gain`.
    pub judged_by: Goal,
    /// The candidate's gain in the confirmation; better above 1.
    pub gain: Option<Ratio>,
    /// The starting settings (A) and the candidate (B) by every metric.
    pub compared: Vec<Compared>,
    /// The figure of `effects`.
    pub searched_by: Goal,
    /// How much each value mattered.
    pub effects: Vec<Effect>,
    /// The number of runs in the search.
    pub search_runs: usize,
    /// The number of pairs of runs in the confirmation.
    pub pairs: usize,
    /// The number of runs of both phases that the benchmark calls invalid.
    pub invalid_runs: usize,
    /// The number of runs of both phases in which something failed.
    pub failed_runs: usize,
}

/// The mean duration of some trials.
#[derive(Default)]
struct Durations {
    total: Duration,
    count: u32,
}

impl Durations {
    fn mean(&self) -> Option<Duration> {
        self.total.checked_div(self.count)
    }
}

/// A search and its confirmation. Call [`next_trial`](Self::next_trial) and [`record`](Self::record) in turn,
/// and [`conclude`](Self::conclude) at any time.
pub struct Tuner {
    options: Options,
    search: Search,
    /// Once it is set, the search is over.
    candidate: Option<Choice>,
    pairs: Vec<Pair>,
    /// The first run of an incomplete pair.
    half_pair: Option<Sample>,
    /// The starting settings may be much slower to set up than others.
    start_durations: Durations,
    other_durations: Durations,
    elapsed: Duration,
}

impl Tuner {
    /// # Panics
    /// No setting has a second value.
    #[must_use]
    pub fn new(settings: Vec<Setting>, options: Options) -> Self {
        assert!(alternatives(&settings) > 0, "there is something to vary");
        // A single alternative needs no search.
        let last_values = settings.iter().map(|setting| setting.values.len() - 1).collect();
        Self {
            options,
            candidate: (alternatives(&settings) == 1).then_some(last_values),
            search: Search::new(settings, options.seed),
            pairs: Vec::new(),
            half_pair: None,
            start_durations: Durations::default(),
            other_durations: Durations::default(),
            elapsed: Duration::ZERO,
        }
    }

    /// Returns the next trial, or `None` if it is time to conclude. The first trial has the
    /// starting settings.
    pub fn next_trial(&mut self) -> Option<Trial> {
        let left = self.options.budget.saturating_sub(self.elapsed);
        if self.other_durations.count > 0 && self.time_to_verdict() > left.mul_f64(HOPELESS) {
            return None;
        }
        if self.candidate.is_none() && self.is_search_over(left) {
            self.candidate = self.search.candidate(self.searched_by());
        }
        let Some(candidate) = &self.candidate else {
            let may_continue = self.search.samples().len() < PHASE_TRIALS_MAX;
            return (may_continue && self.pair_duration() <= left)
                .then(|| Trial { phase: Phase::Search, choice: self.search.propose() });
        };
        let is_full = 2 * self.pairs.len() >= PHASE_TRIALS_MAX;
        if self.half_pair.is_none() && (is_full || self.pair_duration() > left) {
            return None;
        }
        // A B, B A, A B, ...: a machine that steadily changes favours neither.
        let is_start = self.pairs.len().is_multiple_of(2) == self.half_pair.is_none();
        let choice = if is_start { vec![START; candidate.len()] } else { candidate.clone() };
        Some(Trial { phase: Phase::Confirmation, choice })
    }

    /// Takes the result of the last trial. `elapsed` is the time since the first trial began.
    pub fn record(&mut self, trial: Trial, sample: Sample, elapsed: Duration) {
        let is_start = trial.choice.iter().all(|value| *value == START);
        let durations =
            if is_start { &mut self.start_durations } else { &mut self.other_durations };
        durations.total += elapsed.saturating_sub(self.elapsed);
        durations.count += 1;
        self.elapsed = elapsed;
        match (trial.phase, self.half_pair.take()) {
            (Phase::Search, _) => {
                self.search.record(trial.choice, sample);
                self.search.prune(self.searched_by());
            }
            (Phase::Confirmation, None) => self.half_pair = Some(sample),
            (Phase::Confirmation, Some(first)) => {
                let (start, candidate) = if is_start { (sample, first) } else { (first, sample) };
                self.pairs.push(Pair { start, candidate });
            }
        }
    }

    /// Returns what the trials so far show.
    #[must_use]
    pub fn conclude(&self) -> Conclusion {
        let goal = self.options.goal;
        let has_invalid = verdict::samples(&self.pairs).any(|sample| sample.invalid.is_some());
        let judged_by = if has_invalid { self.stand_in() } else { self.searched_by() };
        let is_complete = self.pairs.len() >= PAIRS_MIN;
        let compared = if is_complete { verdict::compare_pairs(&self.pairs) } else { Vec::new() };
        let verdict = if is_complete {
            verdict::judge(&self.pairs, goal, judged_by)
        } else {
            Verdict::Inconclusive(self.why_incomplete())
        };
        let gain = verdict::gain(&compared, judged_by);
        let (searched_by, effects) = match self.search.samples().len() {
            0 => (judged_by, self.only_effect(gain).into_iter().collect()),
            _ => (self.searched_by(), self.search.effects(self.searched_by())),
        };
        Conclusion {
            verdict,
            settings: self.search.settings().to_vec(),
            candidate: self.candidate.clone(),
            goal,
            judged_by,
            gain,
            compared,
            searched_by,
            effects,
            search_runs: self.search.samples().len(),
            pairs: self.pairs.len(),
            invalid_runs: self.samples().filter(|sample| sample.invalid.is_some()).count(),
            failed_runs: self.samples().filter(|sample| sample.failure.is_some()).count(),
        }
    }

    fn samples(&self) -> impl Iterator<Item = &Sample> {
        self.search.samples().chain(verdict::samples(&self.pairs)).chain(&self.half_pair)
    }

    /// Returns the effect of the single alternative, which the confirmation has measured.
    fn only_effect(&self, gain: Option<Ratio>) -> Option<Effect> {
        let setting = self.candidate.as_ref()?.iter().position(|value| *value != START)?;
        Some(Effect { setting, value: START + 1, gain: gain? })
    }

    fn why_incomplete(&self) -> Doubt {
        if let Some(failure) = self.samples().find_map(|sample| sample.failure.clone()) {
            return Doubt::Failure(failure);
        }
        let needed = (self.elapsed + self.time_to_verdict()).max(self.options.budget);
        Doubt::Budget { needed: self.start_durations.mean().map(|_| needed.mul_f64(HOPELESS)) }
    }

    fn stand_in(&self) -> Goal {
        if self.options.may_use_cpu { Goal::Cpu } else { self.options.goal }
    }

    fn searched_by(&self) -> Goal {
        let samples = self.search.samples();
        let invalid = samples.clone().filter(|sample| sample.invalid.is_some()).count();
        let is_valid = invalid as f64 <= INVALID_SHARE_MAX * samples.len() as f64;
        if is_valid { self.options.goal } else { self.stand_in() }
    }

    fn is_search_over(&self, left: Duration) -> bool {
        let reserved = self.pair_duration() * PAIRS_MIN as u32 + self.trial_duration();
        self.search.is_settled()
            || self.search.samples().len() >= PHASE_TRIALS_MAX
            || self.elapsed >= self.options.budget.mul_f64(SEARCH_SHARE)
            || left < reserved.mul_f64(TIME_RESERVE)
    }

    /// Estimates the time of the fewest further trials that allow a verdict.
    fn time_to_verdict(&self) -> Duration {
        let missing = self.search.trials_min().saturating_sub(self.search.samples().len());
        let search_trials = if self.candidate.is_some() { 0 } else { missing };
        let begun = usize::from(self.half_pair.is_some());
        let pairs = PAIRS_MIN.saturating_sub(self.pairs.len() + begun);
        self.trial_duration() * search_trials as u32 + self.pair_duration() * pairs as u32
    }

    fn trial_duration(&self) -> Duration {
        self.other_durations.mean().or(self.start_durations.mean()).unwrap_or_default()
    }

    fn pair_duration(&self) -> Duration {
        self.start_durations.mean().unwrap_or_default() + self.trial_duration()
    }
}
