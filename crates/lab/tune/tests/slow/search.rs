//! What the search finds.

use crate::machine::{Machine, settings};
use synod_tune::{Choice, Conclusion, Phase, Sample, Verdict};

/// The first three settings start at a bad value, and have their default next.
fn badly_set(speed: fn(&Choice) -> f64) -> Machine {
    let mut machine = Machine { speed, wander: 0.01, stalls: 0.02, ..Machine::new() };
    machine.settings[..3].iter_mut().for_each(|setting| setting.default = Some(1));
    machine
}

fn winner(conclusion: &Conclusion) -> Option<&Choice> {
    conclusion.candidate.as_ref().filter(|_| conclusion.verdict == Verdict::Gain)
}

/// Returns for how many of 40 seeds the winner regains 90% of the loss against speed 1.
fn regained(machine: &Machine) -> usize {
    let bad = (machine.speed)(&vec![0; machine.settings.len()]);
    let regains = |choice: &Choice| (machine.speed)(choice) - bad >= 0.9 * (1.0 - bad);
    machine.count(40, |conclusion| winner(conclusion).is_some_and(regains))
}

fn independent_losses(choice: &Choice) -> f64 {
    [0.5, 1.0, 0.95, 0.8][choice[0]]
        * [0.7, 1.0, 1.0, 0.97][choice[1]]
        * [0.88, 1.0, 0.9, 1.0][choice[2]]
}

#[test]
fn independent_losses_are_regained() {
    assert!(regained(&badly_set(independent_losses)) >= 39);
}

#[test]
fn losses_are_regained_without_a_hint_from_the_defaults() {
    let machine = Machine { settings: Machine::new().settings, ..badly_set(independent_losses) };
    assert!(regained(&machine) >= 38);
}

#[test]
fn a_bottleneck_that_hides_behind_another_is_found() {
    let narrowest = |choice: &Choice| {
        let limits = [[0.1, 1.0, 1.0, 0.6], [0.3, 1.0, 0.8, 1.0], [0.8, 1.0, 1.0, 1.0]];
        limits.iter().zip(choice).map(|(limits, value)| limits[*value]).fold(1.0, f64::min)
    };
    assert!(regained(&badly_set(narrowest)) >= 39);
}

#[test]
fn a_value_better_than_the_default_is_found_and_few_others_change() {
    let machine = Machine { speed: |choice| [1.0, 0.9, 1.2][choice[3]], ..Machine::new() };
    assert_eq!(machine.count(40, |it| winner(it).is_some_and(|choice| choice[3] == 2)), 40);
    assert!(machine.count(40, |it| winner(it) == Some(&vec![0, 0, 0, 2, 0, 0])) >= 26);
}

#[test]
fn a_setting_that_needs_a_new_cluster_changes_only_with_a_significant_effect() {
    let mut machine = Machine { speed: |choice| [1.0, 0.9, 1.2][choice[3]], ..Machine::new() };
    machine.settings[5].needs_new_cluster = true;
    machine.settings[5].default = Some(1);
    let changes = |it: &Conclusion| winner(it).is_some_and(|choice| choice[5] == 1);
    assert!(machine.count(60, changes) <= 1);
    machine.speed = |choice| [1.0, 1.15][choice[5]];
    assert_eq!(machine.count(20, changes), 20);
}

#[test]
fn the_intervals_of_the_effects_contain_the_true_ones() {
    let machine = badly_set(independent_losses);
    let (mut all, mut missed) = (0, 0);
    for effect in (0..20).flat_map(|seed| machine.tune(seed).conclusion.effects) {
        let mut choice = vec![0; 6];
        let start = independent_losses(&choice);
        choice[effect.setting] = effect.value;
        let truth = independent_losses(&choice) / start;
        assert!(effect.gain.high / effect.gain.low < 1.6, "{effect:?}");
        missed += usize::from(!(effect.gain.low..effect.gain.high).contains(&truth));
        all += 1;
    }
    assert!(all == 20 * 13 && missed <= 10, "{missed} of {all}");
}

#[test]
fn a_clearly_bad_value_leaves_the_search() {
    let trials = badly_set(independent_losses).tune(1).trials;
    let mut late = trials.iter().filter(|trial| trial.phase == Phase::Search).skip(30).peekable();
    assert!(late.peek().is_some() && late.all(|trial| trial.choice[0] != 0));
}

#[test]
fn a_fast_value_under_which_operations_fail_is_not_chosen() {
    let machine = Machine {
        settings: settings(&[3, 2]),
        speed: |choice| [1.0, 1.3, 2.0][choice[0]],
        fault: |trial, sample: &mut Sample| {
            sample.failure = (trial.choice[0] == 2).then(|| "timed out".into());
        },
        ..Machine::new()
    };
    assert_eq!(machine.count(10, |it| winner(it).is_some_and(|choice| choice[0] == 1)), 10);
}

#[test]
fn a_single_alternative_is_confirmed_without_a_search() {
    let machine =
        Machine { settings: settings(&[1, 2]), speed: |it| [1.0, 1.2][it[1]], ..Machine::new() };
    let conclusion = machine.tune(1).conclusion;
    assert_eq!((winner(&conclusion), conclusion.search_runs), (Some(&vec![0, 1]), 0));
    assert_eq!(conclusion.effects.iter().map(|it| it.setting).collect::<Vec<_>>(), [1]);
}
