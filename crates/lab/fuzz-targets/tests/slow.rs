//! Fuzzes every target for a moment, with mutations that a seed determines. `SYNOD_SEARCH=whole` tries
//! ten times as many.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, panic, thread};
use synod_fuzz_targets::{TARGETS, Target};
use synod_random::SplitMix64;
use synod_testkit::budget;

/// Mutations for each target: about a second of each kind.
const FAST_INPUTS: usize = 5000;
const SLOW_INPUTS: usize = 300;

/// What lengths, counts and numbers get wrong most often, in binary formats and in text.
const EXTREMES: [&[u8]; 10] = [
    &[0; 4],
    &[0xff; 4],
    &[0xff; 8],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0x80, 0, 0, 0],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
    b"18446744073709551615",
    b"-9223372036854775808",
    "é".as_bytes(),
];

/// Whether the current target has panicked, even if a runtime has caught that.
static HAS_PANICKED: AtomicBool = AtomicBool::new(false);

fn below(random: &mut SplitMix64, bound: usize) -> usize {
    usize::try_from(random.below(bound.max(1) as u64)).unwrap()
}

fn mutate(input: &mut Vec<u8>, other: &[u8], random: &mut SplitMix64) {
    // Pages are mostly unused zeros, so prefer what is not.
    let places = [(); 8].map(|()| below(random, input.len()));
    let at = places.into_iter().find(|at| input.get(*at) != Some(&0)).unwrap_or(places[0]);
    let at = if random.one_in(3) { at.saturating_sub(below(random, 4)) } else { at };
    let byte = random.draw().to_le_bytes()[0];
    let old = input.get(at).copied().unwrap_or_default();
    let extreme = EXTREMES[below(random, EXTREMES.len())];
    let (removed, inserted) = match random.below(8) {
        0 => (1, vec![byte]),
        1 => (1, vec![old ^ 1 << (byte % 8)]),
        2 => (1, vec![byte % 16]),
        3 => (extreme.len(), extreme.to_vec()),
        4 => (below(random, 2), extreme.to_vec()),
        5 => (below(random, 16), Vec::new()),
        6 => (
            0,
            other
                .iter()
                .copied()
                .skip(below(random, other.len()))
                .take(below(random, 32))
                .collect(),
        ),
        _ => (input.len(), Vec::new()),
    };
    input.splice(at..input.len().min(at + removed), inserted);
}

/// Runs one input. If that panics, saves the input for `cargo fuzz run NAME FILE`.
fn run(target: &Target, input: &[u8]) -> bool {
    let accepted = panic::catch_unwind(|| (target.run)(input));
    if HAS_PANICKED.load(Ordering::SeqCst) {
        let file =
            std::env::current_exe().unwrap().with_file_name(format!("{}.input", target.name));
        fs::write(&file, input).unwrap();
        panic!("{} fails on the input in {}", target.name, file.display());
    }
    accepted.unwrap()
}

fn fuzz(target: &Target) {
    let seeds = (target.seeds)();
    let mut accepted = seeds.iter().filter(|seed| run(target, seed)).count();
    // Otherwise the mutations would not get past the parser's first check.
    assert!(5 * accepted >= seeds.len().max(1), "the seeds of {} are out of date", target.name);
    let mut random = SplitMix64::new(1);
    let inputs = if target.is_slow { SLOW_INPUTS } else { FAST_INPUTS };
    for _ in 0..budget(inputs, 10 * inputs) {
        let [seed, other] = [(); 2].map(|()| &seeds[below(&mut random, seeds.len())]);
        let mut input = seed.clone();
        (0..=random.below(3)).for_each(|_| mutate(&mut input, other, &mut random));
        accepted += usize::from(run(target, &input));
    }
    println!("{}: {} seeds, {accepted} inputs accepted", target.name, seeds.len());
}

#[test]
fn no_input_makes_a_parser_panic() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        HAS_PANICKED.store(true, Ordering::SeqCst);
        report(panic);
    }));
    let fails = |target: &&'static Target| {
        let target = **target;
        HAS_PANICKED.store(false, Ordering::SeqCst);
        thread::Builder::new()
            .name(target.name.into())
            .spawn(move || fuzz(&target))
            .unwrap()
            .join()
            .is_err()
    };
    let failed: Vec<_> = TARGETS.iter().filter(fails).map(|target| target.name).collect();
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn libfuzzer_has_every_target() {
    let fuzz = Path::new("../../../fuzz");
    let manifest = fs::read_to_string(fuzz.join("Cargo.toml")).unwrap();
    for Target { name, .. } in TARGETS {
        let path = format!("fuzz_targets/{name}.rs");
        let program = fs::read_to_string(fuzz.join(&path)).unwrap_or_default();
        assert!(manifest.contains(&path) && program.contains(&format!("\"{name}\"")), "{path}");
    }
}
