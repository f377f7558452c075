//! Chooses the settings of each trial, and then the candidate.
//!
//! Every trial varies all settings, so it tells something about each of them. Values that are
//! clearly bad leave the search, because they hide the effects of other settings.

use crate::model::{Contrast, DEGREES_MIN, Model, Observation};
use crate::setting::{START, alternatives};
use crate::{Choice, Goal, Sample, Setting};
use synod_bench::compare::Ratio;
use synod_random::SplitMix64;

/// The number of consecutive trials for which the model takes the machine's speed as constant.
const PERIOD_TRIALS: usize = 10;

/// The number of random choices among which a trial takes the one least like earlier trials.
const DRAWS: usize = 64;

/// A value leaves the search if it is significantly worse than the best, and has less than this
/// share of its performance.
const KEPT_SHARE_MIN: f64 = 0.9;

/// The advantage, in standard errors, with which the default replaces the starting value.
const EVIDENCE_FOR_DEFAULT: f64 = 1.0;

/// The same for any other value. Less would add flags that change nothing to a real gain.
const EVIDENCE_FOR_OTHER: f64 = 2.0;

/// The estimated effect of replacing a setting's starting value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Effect {
    /// The index of the setting.
    pub setting: usize,
    /// The index of the value.
    pub value: usize,
    /// Better above 1. It is the mean over the tried values of the other settings.
    pub gain: Ratio,
}

pub(crate) struct Search {
    settings: Vec<Setting>,
    /// For each setting, the values that are still tried.
    kept: Vec<Vec<usize>>,
    trials: Vec<(Choice, Sample)>,
    random: SplitMix64,
}

impl Search {
    pub(crate) fn new(settings: Vec<Setting>, seed: u64) -> Self {
        let kept = settings.iter().map(|setting| (0..setting.values.len()).collect()).collect();
        Self { settings, kept, trials: Vec::new(), random: SplitMix64::new(seed) }
    }

    pub(crate) fn settings(&self) -> &[Setting] {
        &self.settings
    }

    pub(crate) fn samples(&self) -> impl ExactSizeIterator<Item = &Sample> + Clone {
        self.trials.iter().map(|(_, sample)| sample)
    }

    /// Returns the least number of trials that can give a model.
    pub(crate) fn trials_min(&self) -> usize {
        let besides_periods = alternatives(&self.settings) + DEGREES_MIN;
        besides_periods + besides_periods.div_ceil(PERIOD_TRIALS - 1)
    }

    /// Returns whether each setting has only one value left.
    pub(crate) fn is_settled(&self) -> bool {
        self.kept.iter().all(|values| values.len() == 1)
    }

    /// Returns the settings of the next trial; for the first, the starting ones. Avoiding earlier
    /// combinations tries each value, and each pair of values, about equally often.
    pub(crate) fn propose(&mut self) -> Choice {
        if self.trials.is_empty() {
            return vec![START; self.settings.len()];
        }
        let Self { kept, trials, random, .. } = self;
        let mut value = |values: &Vec<usize>| values[random.below(values.len() as u64) as usize];
        let likeness = |choice: &Choice| -> usize {
            let shared = |other: &Choice| choice.iter().zip(other).filter(|(a, b)| a == b).count();
            trials.iter().map(|(other, _)| shared(other).pow(2)).sum()
        };
        let drawn = (0..DRAWS).map(|_| kept.iter().map(&mut value).collect());
        drawn.min_by_key(likeness).expect("there are draws")
    }

    pub(crate) fn record(&mut self, choice: Choice, sample: Sample) {
        self.trials.push((choice, sample));
    }

    /// Drops the values that are clearly bad, at the end of each period.
    pub(crate) fn prune(&mut self, goal: Goal) {
        if !self.trials.len().is_multiple_of(PERIOD_TRIALS) {
            return;
        }
        let Some(model) = self.best_model(goal) else { return };
        for setting in 0..self.settings.len() {
            let best = self.best_value(&model, setting);
            let is_bad =
                |gain: Ratio| gain.mean < KEPT_SHARE_MIN && gain.is_larger() == Some(false);
            self.kept[setting].retain(|value| {
                !model.contrast(setting, *value, best).is_some_and(|it| is_bad(it.gain()))
            });
        }
    }

    /// Returns the settings to confirm, or `None` if there is no model yet. If no change has enough
    /// evidence, it makes the most promising one, so that "no gain" is a measured result, too.
    pub(crate) fn candidate(&self, goal: Goal) -> Option<Choice> {
        let model = self.best_model(goal)?;
        let mut choice: Choice =
            (0..self.settings.len()).map(|setting| self.choose(&model, setting)).collect();
        if choice.iter().all(|value| *value == START) {
            let by_gain = |a: &Effect, b: &Effect| a.gain.mean.total_cmp(&b.gain.mean);
            let promising = self.effects(goal).into_iter().max_by(by_gain)?;
            choice[promising.setting] = promising.value;
        }
        Some(choice)
    }

    /// Returns the effect of each value besides the starting ones.
    pub(crate) fn effects(&self, goal: Goal) -> Vec<Effect> {
        let Some(model) = self.model(goal, |_| true) else { return Vec::new() };
        let mut effects = Vec::new();
        for (setting, Setting { values, .. }) in self.settings.iter().enumerate() {
            effects.extend((START + 1..values.len()).filter_map(|value| {
                Some(Effect { setting, value, gain: model.contrast(setting, value, START)?.gain() })
            }));
        }
        effects
    }

    fn choose(&self, model: &Model, setting: usize) -> usize {
        let Setting { default, needs_new_cluster, .. } = self.settings[setting];
        let kept = &self.kept[setting];
        let beats = |value, base, evidence: f64| {
            model.contrast(setting, value, base).is_some_and(|it| {
                let is_significant = it.gain().is_larger() == Some(true);
                it.score > evidence * it.standard_error && (is_significant || !needs_new_cluster)
            })
        };
        let best = self.best_value(model, setting);
        let start = kept.contains(&START).then_some(START);
        let default = default.filter(|default| {
            kept.contains(default)
                && start.is_none_or(|it| beats(*default, it, EVIDENCE_FOR_DEFAULT))
        });
        default.or(start).filter(|known| !beats(best, *known, EVIDENCE_FOR_OTHER)).unwrap_or(best)
    }

    fn best_value(&self, model: &Model, setting: usize) -> usize {
        let kept = &self.kept[setting];
        let score =
            |value: usize| model.contrast(setting, value, kept[0]).map_or(0.0, |it| it.score);
        let best = kept.iter().copied().max_by(|a, b| score(*a).total_cmp(&score(*b)));
        best.expect("the best value is always kept")
    }

    /// Returns the model of all trials, or that of the trials without dropped values if it compares
    /// the kept values more precisely. It does if effects interact strongly.
    fn best_model(&self, goal: Goal) -> Option<Model> {
        let is_kept =
            |choice: &Choice| choice.iter().zip(&self.kept).all(|(value, it)| it.contains(value));
        let models = [self.model(goal, |_| true), self.model(goal, is_kept)].into_iter().flatten();
        let rated = models.filter_map(|model| Some((self.uncertainty(&model)?, model)));
        rated.min_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, model)| model)
    }

    /// Sums the widths of the kept values' intervals. Returns `None` if the model lacks a value.
    fn uncertainty(&self, model: &Model) -> Option<f64> {
        let width = |contrast: Contrast| contrast.gain().high.ln() - contrast.score;
        let widths = self.kept.iter().enumerate().flat_map(|(setting, kept)| {
            kept.iter().map(move |value| model.contrast(setting, *value, kept[0]).map(width))
        });
        widths.sum()
    }

    /// A trial with a failure gets the worst score of all, so that failures never help a value.
    fn model(&self, goal: Goal, includes: impl Fn(&Choice) -> bool) -> Option<Model> {
        let worst = self.samples().filter_map(|sample| sample.score(goal)).reduce(f64::min)?;
        let included = self.trials.iter().enumerate().filter(|(_, (choice, _))| includes(choice));
        let observations = included.map(|(number, (choice, sample))| {
            let score = sample.score(goal).filter(|_| sample.failure.is_none()).unwrap_or(worst);
            Observation { choice, period: number / PERIOD_TRIALS, score }
        });
        Model::fit(&observations.collect::<Vec<_>>())
    }
}
