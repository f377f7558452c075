//! A model of a machine on which trials run.

use std::f64::consts::TAU;
use std::time::Duration;
use synod_bench::compare::Metric;
use synod_tune::{Choice, Conclusion, Goal, Options, Sample, Setting, Trial, Tuner, run_duration};
use synod_workload::Random;

pub(crate) const TEN_MINUTES: Duration = Duration::from_secs(600);

#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) settings: Vec<Setting>,
    pub(crate) options: Options,
    /// The true speed of a choice.
    pub(crate) speed: fn(&Choice) -> f64,
    /// The standard deviation of a run's logarithm.
    pub(crate) noise: f64,
    /// The change of the logarithm with each run.
    pub(crate) drift: f64,
    /// The standard deviation of a further change with each run, which lasts.
    pub(crate) wander: f64,
    /// The share of runs that a stall slows by a third.
    pub(crate) stalls: f64,
    /// The mean time of a trial besides its measurement, at speed 1.
    pub(crate) setup: Duration,
    /// Changes a trial's sample.
    pub(crate) fault: fn(&Trial, &mut Sample),
}

pub(crate) struct Outcome {
    pub(crate) conclusion: Conclusion,
    pub(crate) trials: Vec<Trial>,
    pub(crate) elapsed: Duration,
}

/// Settings with these numbers of values, which start at their defaults.
pub(crate) fn settings(counts: &[usize]) -> Vec<Setting> {
    let setting = |(number, count): (usize, &usize)| Setting {
        name: format!("s{number}"),
        values: (0..*count).map(|value| format!("v{value}")).collect(),
        default: Some(0),
        needs_new_cluster: false,
    };
    counts.iter().enumerate().map(setting).collect()
}

pub(crate) fn sample(speed: f64) -> Sample {
    let figures = [
        (Metric::Throughput, 10_000.0 * speed),
        (Metric::P50, 4.0 / speed),
        (Metric::P99, 20.0 / speed),
        (Metric::Cpu, 100.0 / speed),
    ];
    Sample { figures: figures.into(), ..Sample::default() }
}

fn normal(random: &mut Random) -> f64 {
    (-2.0 * (1.0 - random.unit()).ln()).sqrt() * (TAU * random.unit()).cos()
}

impl Machine {
    /// Six settings that change nothing, on a machine with 5% of noise.
    pub(crate) fn new() -> Self {
        Self {
            settings: settings(&[4, 4, 4, 3, 2, 2]),
            options: Options {
                budget: TEN_MINUTES,
                goal: Goal::Throughput,
                may_use_cpu: true,
                seed: 0,
            },
            speed: |_| 1.0,
            noise: 0.05,
            drift: 0.0,
            wander: 0.0,
            stalls: 0.0,
            setup: Duration::from_millis(1_600),
            fault: |_, _| {},
        }
    }

    pub(crate) fn with_budget(self, budget: Duration) -> Self {
        Self { options: Options { budget, ..self.options }, ..self }
    }

    /// Runs a tuner to its end. Unlike a real host, it never cuts a trial short.
    pub(crate) fn tune(&self, seed: u64) -> Outcome {
        let mut tuner = Tuner::new(self.settings.clone(), Options { seed, ..self.options });
        let mut random = Random::new(!seed);
        let (mut trials, mut elapsed, mut level) = (Vec::new(), Duration::ZERO, 0.0);
        while let Some(trial) = tuner.next_trial() {
            let speed = (self.speed)(&trial.choice);
            level += self.drift + self.wander * normal(&mut random);
            let stall = if random.unit() < self.stalls { 2.0 / 3.0 } else { 1.0 };
            let mut sample =
                sample(speed * stall * (level + self.noise * normal(&mut random)).exp());
            (self.fault)(&trial, &mut sample);
            let setup = self.setup.mul_f64((0.9 + 0.2 * random.unit()) / speed.sqrt());
            elapsed += setup + run_duration(self.options.budget);
            trials.push(trial.clone());
            tuner.record(trial, sample, elapsed);
        }
        Outcome { conclusion: tuner.conclude(), trials, elapsed }
    }

    /// Returns for how many of the seeds the conclusion has a property.
    pub(crate) fn count(&self, seeds: u64, has: impl Fn(&Conclusion) -> bool) -> usize {
        (0..seeds).filter(|seed| has(&self.tune(*seed).conclusion)).count()
    }
}
