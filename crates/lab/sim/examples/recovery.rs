//! Prints how long a group is unavailable: when its leader fails, when only some links work, when
//! an operator acts, when a leader fails in front of a long tail of proposals, and when a rule of
//! elections is disabled.
//!
//! `cargo run --release -p synod-sim --example recovery [RUNS] [PART]`
//!
//! RUNS is the number of runs per row, 1,000 by default. PART is `losses`, `links`, `operations`,
//! `tails` or `rules`, and all of them by default. The last three take a tenth of the runs. Waits
//! are in election timeouts, those of operations in milliseconds.
#![allow(clippy::disallowed_macros, reason = "an example prints")]

use std::ops::Range;
use synod_sim::recovery::{Trial, report};

type Part = (&'static str, &'static str, fn(&Range<u64>) -> String, u64);

/// Name, title and function of each part, and the divisor of the number of its runs.
const PARTS: [Part; 5] = [
    ("losses", "Until the next answer, when the leader is lost", report::losses, 1),
    ("links", "The longest pause, when links are cut", report::topologies, 1),
    ("operations", "The longest pause, when an operator acts", report::operations, 10),
    ("tails", "Until the next answer, in front of a long tail", report::tails, 10),
    ("rules", "The longest pause, when links are cut and a rule is missing", report::rules, 10),
];

fn main() {
    let mut arguments = std::env::args().skip(1);
    let runs: u64 = arguments.next().map_or(1_000, |it| it.parse().expect("RUNS is a number"));
    let wanted = arguments.next();
    println!("One election timeout is {:?}.\n", Trial::election_timeout());
    for (name, title, make, share) in PARTS {
        if wanted.as_ref().is_none_or(|it| it == name) {
            let runs = runs.div_ceil(share);
            println!("{title} ({runs} runs a line):\n\n{}", make(&(0..runs)));
        }
    }
}
