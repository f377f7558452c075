//! When a gain is claimed.

use crate::machine::{Machine, sample, settings};
use std::time::Duration;
use synod_bench::compare::Metric;
use synod_tune::{Conclusion, Doubt, Goal, Phase, Sample, Trial, Verdict};

fn is_gain(conclusion: &Conclusion) -> bool {
    conclusion.verdict == Verdict::Gain
}

/// One alternative, which is 50% faster.
fn improvable(fault: fn(&Trial, &mut Sample)) -> Machine {
    Machine { settings: settings(&[2]), speed: |it| [1.0, 1.5][it[0]], fault, ..Machine::new() }
}

fn lag(_: &Trial, sample: &mut Sample) {
    sample.invalid = Some("late".into());
}

#[test]
fn settings_that_change_nothing_win_at_most_once_in_a_hundred() {
    let short = Machine { settings: settings(&[3]), ..Machine::new() };
    let short = short.with_budget(Duration::from_secs(30));
    assert!(short.count(100, |it| it.pairs >= 4) == 100, "the confirmation takes place");
    for machine in [
        short.clone(),
        Machine { noise: 0.2, ..short.clone() },
        Machine { stalls: 0.2, ..short.clone() },
        Machine { wander: 0.1, ..short.clone() },
        Machine { noise: 0.005, drift: 0.05, ..short.clone() },
        Machine { noise: 0.005, drift: -0.05, ..short },
    ] {
        assert!(machine.count(1_000, is_gain) <= 10);
    }
    let long = Machine { noise: 0.15, wander: 0.02, stalls: 0.05, ..Machine::new() };
    assert!(long.count(100, is_gain) <= 1);
}

#[test]
fn luck_in_the_search_is_no_gain() {
    let lucky = |trial: &Trial, measured: &mut Sample| {
        if trial.phase == Phase::Search && trial.choice[0] == 1 {
            *measured = sample(2.0);
        }
    };
    let conclusion = Machine { fault: lucky, ..Machine::new() }.tune(1).conclusion;
    assert_eq!((conclusion.candidate.unwrap()[0], conclusion.verdict), (1, Verdict::NoGain));
}

#[test]
fn a_quiet_machine_without_a_better_setting_has_no_significant_gain() {
    assert!(Machine::new().count(20, |it| it.verdict == Verdict::NoGain) >= 19);
    let worse = Machine { speed: |it| [1.0, 0.3][it[0]], noise: 0.25, ..improvable(|_, _| {}) };
    assert!(worse.count(20, |it| it.verdict == Verdict::NoGain) >= 19);
}

#[test]
fn the_interval_contains_the_true_gain_by_every_goal() {
    for goal in [Goal::Throughput, Goal::P50, Goal::P99, Goal::Cpu] {
        let mut machine = improvable(|_, _| {});
        machine.options.goal = goal;
        let contains = |it: &Conclusion| it.gain.is_some_and(|it| it.low < 1.5 && 1.5 < it.high);
        assert!(machine.count(100, |it| is_gain(it) && contains(it)) >= 97);
    }
}

#[test]
fn a_noisy_machine_is_inconclusive() {
    let is_noise =
        |it: &Conclusion| matches!(it.verdict, Verdict::Inconclusive(Doubt::Noise { .. }));
    let hidden = Machine { speed: |_| 1.0, noise: 0.2, ..improvable(|_, _| {}) };
    assert!(hidden.with_budget(Duration::from_secs(30)).count(50, is_noise) >= 45);
    // Even if the interval would show a gain.
    assert_eq!(Machine { noise: 0.5, ..improvable(|_, _| {}) }.count(20, is_noise), 20);
}

#[test]
fn cpu_time_decides_if_the_generator_lags() {
    let conclusion = improvable(lag).tune(1).conclusion;
    assert_eq!((conclusion.verdict, conclusion.judged_by), (Verdict::Gain, Goal::Cpu));

    let invalid_throughput = |trial: &Trial, sample: &mut Sample| {
        lag(trial, sample);
        sample.figures.insert(Metric::Throughput, [1.0, 9.0, 1.0, 1.0][trial.choice[0]]);
    };
    let speed = |choice: &Vec<usize>| [1.0, 1.0, 1.5, 1.0][choice[0]];
    let conclusion =
        Machine { speed, fault: invalid_throughput, ..Machine::new() }.tune(1).conclusion;
    assert_eq!((conclusion.candidate.unwrap()[0], conclusion.searched_by), (2, Goal::Cpu));
}

#[test]
fn invalid_runs_support_no_claim_about_a_goal_that_the_user_chose() {
    let mut machine = improvable(lag);
    machine.options.may_use_cpu = false;
    let expected = Verdict::Inconclusive(Doubt::Invalid("late".into()));
    assert_eq!(machine.tune(1).conclusion.verdict, expected);
}

#[test]
fn less_cpu_time_at_a_lower_throughput_is_no_gain() {
    let throttled = |trial: &Trial, sample: &mut Sample| {
        lag(trial, sample);
        sample.figures.insert(Metric::Throughput, [10_000.0, 7_000.0][trial.choice[0]]);
    };
    assert_eq!(improvable(throttled).tune(1).conclusion.verdict, Verdict::Tradeoff);
}

#[test]
fn failures_disqualify_the_candidate_but_not_the_starting_settings() {
    let failed = Verdict::Inconclusive(Doubt::Failure("timed out".into()));
    let verdict = |fault| improvable(fault).tune(1).conclusion.verdict;
    assert_eq!(
        verdict(|trial, it| it.failure = (trial.choice[0] == 1).then(|| "timed out".into())),
        failed
    );
    assert_eq!(
        verdict(|trial, it| it.failure = (trial.choice[0] == 0).then(|| "timed out".into())),
        Verdict::Gain
    );
    assert_eq!(verdict(|_, it| *it = Sample::failed("timed out".into())), failed);
}

#[test]
fn the_confirmation_alternates_which_side_runs_first() {
    let trials = improvable(|_, _| {}).tune(1).trials;
    let sides: Vec<usize> = trials.iter().take(8).map(|trial| trial.choice[0]).collect();
    assert_eq!(sides, [0, 1, 1, 0, 0, 1, 1, 0]);
}
