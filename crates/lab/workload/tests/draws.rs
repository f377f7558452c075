//! Property: draws follow the formulas of their distributions.
//!
//! Seeds are fixed, so the results never change. Tolerances are five standard deviations.

#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use proptest::prelude::*;
use std::time::Duration;
use synod_workload::{Arrivals, Kind, Operations, Random, Spacing, Workload, Zipf, presets};

const DRAWS: u64 = 200_000;

/// Asserts that an event with this probability was seen as often as expected.
fn assert_frequency(seen: u64, chance: f64, what: &str) {
    let expected = chance * DRAWS as f64;
    let deviation = (expected * (1.0 - chance)).sqrt();
    let off = (seen as f64 - expected).abs();
    assert!(off <= 5.0 * deviation + 1.0, "{what}: {seen} of {DRAWS}, expected {expected:.0}");
}

fn count(draws: impl Iterator<Item = u64>, of: usize) -> Vec<u64> {
    let mut seen = vec![0; of];
    draws.for_each(|draw| seen[usize::try_from(draw).unwrap()] += 1);
    seen
}

fn operations(text: &str, seed: u64) -> impl Iterator<Item = synod_workload::Operation> {
    let mut operations = Operations::new(&Workload::parse(text).unwrap(), seed);
    std::iter::repeat_with(move || operations.draw())
}

#[test]
fn every_rank_comes_as_often_as_zipfs_formula_says() {
    for exponent in [0.5, 0.99, 1.0, 1.5] {
        let (mut zipf, mut random) = (Zipf::new(100, exponent), Random::new(1));
        let seen = count((0..DRAWS).map(|_| zipf.draw(&mut random) - 1), 100);
        let weight = |rank: usize| (rank as f64).powf(-exponent);
        let total: f64 = (1..=100).map(weight).sum();
        for rank in 1..=100 {
            let what = format!("exponent {exponent}, rank {rank}");
            assert_frequency(seen[rank - 1], weight(rank) / total, &what);
        }
    }
}

#[test]
fn uniform_keys_come_alike() {
    let drawn = operations("keys = 50\nmix = { read = 1 }", 2).take(DRAWS as usize);
    for (key, seen) in count(drawn.map(|it| it.key), 50).into_iter().enumerate() {
        assert_frequency(seen, 1.0 / 50.0, &format!("key {key}"));
    }
}

#[test]
fn kinds_come_as_their_weights_say() {
    let drawn = operations("mix = { read = 7, scan = 2, lock = 1 }", 3).take(DRAWS as usize);
    let seen = count(drawn.map(|it| it.kind as u64), Kind::ALL.len());
    for (kind, chance) in [(Kind::Read, 0.7), (Kind::Scan, 0.2), (Kind::Lock, 0.1)] {
        assert_frequency(seen[kind as usize], chance, kind.name());
    }
}

#[test]
fn the_latest_keys_are_those_inserted_last() {
    let text = "keys = 1_000\ndistribution = 'latest'\nmix = { read = 9, insert = 1 }";
    let (mut newest, mut reads, mut reads_of_newest) = (999, 0, 0);
    for operation in operations(text, 4).take(20_000) {
        match operation.kind {
            Kind::Insert => {
                assert_eq!(operation.key, newest + 1, "inserts follow each other");
                newest = operation.key;
            }
            _ => {
                assert!(operation.key <= newest, "only what exists is read");
                reads += 1;
                reads_of_newest += u64::from(operation.key > newest - 10);
            }
        }
    }
    assert!(reads_of_newest * 4 > reads, "{reads_of_newest} of {reads} reads are of ten keys");
}

#[test]
fn sequential_keys_follow_each_other_and_begin_again() {
    let drawn = operations("keys = 3\ndistribution = 'sequential'\nmix = { read = 1 }", 5);
    assert_eq!(drawn.map(|it| it.key).take(7).collect::<Vec<_>>(), [0, 1, 2, 0, 1, 2, 0]);
}

#[test]
fn poisson_gaps_have_the_mean_and_the_spread_of_their_formula() {
    let times: Vec<f64> = Arrivals::new(Spacing::Poisson, 1_000.0, 6)
        .take(DRAWS as usize)
        .map(|at| at.as_secs_f64() * 1_000.0)
        .collect();
    let gaps: Vec<f64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
    let longer = |than: f64| gaps.iter().filter(|gap| **gap > than).count() as u64;
    for than in [0.1, 0.5, 1.0, 2.0, 4.0] {
        assert_frequency(longer(than), (-than).exp(), &format!("gaps longer than {than} means"));
    }
}

proptest! {
    #[test]
    fn constant_arrivals_never_drift(per_second in 0.1..1e6, at in 1usize..1_000_000) {
        let mut arrivals = Arrivals::new(Spacing::Constant, per_second, 0);
        let first = arrivals.next().unwrap().as_secs_f64();
        let last = arrivals.nth(at - 1).unwrap();
        let expected = Duration::from_secs_f64((at + 1) as f64 / per_second);
        prop_assert!(last.abs_diff(expected) <= Duration::from_nanos(1));
        prop_assert!((first * per_second - 1.0).abs() < 1e-3);
    }

    #[test]
    fn arrivals_are_in_order(seed: u64, per_second in 0.1..1e6) {
        let arrivals = Arrivals::new(Spacing::Poisson, per_second, seed);
        prop_assert!(arrivals.take(1_000).is_sorted());
    }

    #[test]
    fn a_workload_and_a_seed_name_their_operations(seed: u64, preset in 0..presets::ALL.len()) {
        let workload = presets::ALL[preset].workload();
        let draw = || {
            let mut operations = Operations::new(&workload, seed);
            std::iter::repeat_with(move || operations.draw()).take(200).collect::<Vec<_>>()
        };
        let drawn = draw();
        prop_assert_eq!(&drawn, &draw());
        for one in drawn {
            let written = one.value_bytes <= workload.value_bytes.longest();
            prop_assert!(written && one.keys >= 1);
            prop_assert!(one.kind != Kind::Transaction || one.key + one.keys <= workload.keys);
        }
    }
}
