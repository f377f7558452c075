//! How the budget is spent.

use crate::machine::{Machine, TEN_MINUTES, settings};
use std::time::Duration;
use synod_tune::{Doubt, Tuner, Verdict};

/// The starting settings are slow, also to set up.
fn slow_start() -> Machine {
    Machine { speed: |choice| if choice[0] == 0 { 0.1 } else { 1.0 }, ..Machine::new() }
}

#[test]
fn the_budget_is_kept_but_for_the_variation_of_the_last_pair() {
    for (seed, seconds) in (20..400).step_by(7).enumerate() {
        for counts in [&[2][..], &[3, 2], &[4, 4, 4, 3, 2, 2]] {
            let budget = Duration::from_secs(seconds);
            let machine =
                Machine { settings: settings(counts), ..slow_start() }.with_budget(budget);
            let elapsed = machine.tune(seed as u64).elapsed;
            assert!(elapsed <= budget + Duration::from_secs(1), "{elapsed:?} of {budget:?}");
        }
    }
}

#[test]
fn both_phases_get_their_share() {
    let outcome = Machine::new().tune(1);
    assert!(outcome.elapsed > TEN_MINUTES.mul_f64(0.97));
    assert!(outcome.conclusion.search_runs > 60 && outcome.conclusion.pairs > 25);
}

#[test]
fn too_small_a_budget_ends_early_and_names_one_that_suffices() {
    for seed in 0..20 {
        let machine = slow_start().with_budget(Duration::from_secs(30));
        let outcome = machine.tune(seed);
        let Verdict::Inconclusive(Doubt::Budget { needed: Some(needed) }) =
            outcome.conclusion.verdict
        else {
            panic!("{:?}", outcome.conclusion.verdict);
        };
        assert!(outcome.trials.len() <= 3 && outcome.conclusion.gain.is_none());
        assert_eq!(machine.with_budget(needed).tune(seed).conclusion.verdict, Verdict::Gain);
    }
}

#[test]
fn a_budget_that_ends_during_the_first_trial_is_inconclusive() {
    let Machine { settings, options, .. } = Machine::new();
    let mut tuner = Tuner::new(settings, options);
    assert_eq!(tuner.next_trial().unwrap().choice, [0; 6]);
    assert_eq!(tuner.conclude().verdict, Verdict::Inconclusive(Doubt::Budget { needed: None }));
}

#[test]
fn an_endless_budget_ends() {
    let machine = Machine { settings: settings(&[3]), ..Machine::new() };
    assert_eq!(machine.with_budget(Duration::from_secs(1 << 30)).tune(1).trials.len(), 800);
}
