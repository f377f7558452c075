//! How often a verdict is right, with injected differences and noise.

use super::*;
use synod_workload::Random;

/// One of a normal distribution, near enough: the sum of twelve uniform ones.
fn normal(random: &mut Random) -> f64 {
    (0..12).map(|_| random.unit()).sum::<f64>() - 6.0
}

/// Blocks of two systems, of which B's figure is `factor` times A's; both have noise, and a drift.
fn blocks(random: &mut Random, factor: f64, noise: f64, drift: f64) -> Vec<Block> {
    let mut turn = 0.0;
    let mut figures = |factor: f64| {
        turn += 1.0;
        let noise = (noise * normal(random) + drift * turn).exp();
        Figures::from([(Metric::P50, 3.0 * factor * noise)])
    };
    let mut block = || {
        let first = figures(1.0);
        let b = [figures(factor), figures(factor)];
        Block { a: [first, figures(1.0)], b }
    };
    (0..5).map(|_| block()).collect()
}

fn verdicts(factor: f64, noise: f64, drift: f64) -> [usize; 3] {
    let mut random = Random::new(7);
    let mut seen = [0; 3];
    for _ in 0..2_000 {
        let compared = compare(&blocks(&mut random, factor, noise, drift));
        seen[compared[0].ratio.is_larger().map_or(0, |larger| 1 + usize::from(larger))] += 1;
    }
    seen
}

#[test]
fn equal_systems_get_a_verdict_once_in_a_hundred_comparisons_at_most() {
    for noise in [0.0, 0.01, 0.1, 0.5] {
        let [none, smaller, larger] = verdicts(1.0, noise, 0.0);
        assert!(smaller + larger <= 30, "noise {noise}: {smaller} and {larger}, {none} without");
    }
}

#[test]
fn a_difference_above_the_noise_is_found_and_never_turned_round() {
    let [none, smaller, larger] = verdicts(1.2, 0.03, 0.0);
    assert!(larger > 1_950 && smaller == 0, "{none} {smaller} {larger}");
}

#[test]
fn a_machine_that_slows_down_evenly_favours_nobody() {
    let [_, smaller, larger] = verdicts(1.0, 0.01, 0.1);
    assert!(smaller + larger <= 30, "{smaller} {larger}");
}

#[test]
fn one_block_has_no_spread_and_a_metric_that_a_turn_lacks_is_left_out() {
    let mut blocks = blocks(&mut Random::new(1), 2.0, 0.0, 0.0);
    assert_eq!(compare(&blocks[..1]), []);
    assert_eq!(compare(&blocks).len(), 1);
    blocks[3].b[1].clear();
    assert_eq!(compare(&blocks), []);
}
