//! Search for better settings within a time budget, with a confirmed verdict. No I/O.
//!
//! A [`Tuner`] names one [`Trial`] after the other. Its host measures each on a new cluster, and
//! returns a [`Sample`]. The tuner first varies all [`Setting`]s at once, and estimates the effect
//! of each value by regression. Then it compares the best candidate with the starting settings in
//! interleaved runs. [`report`] formats the [`Conclusion`].
//!
//! # Invariants
//! - A gain rests only on runs that began after the candidate was chosen, so luck in the search
//!   cannot become a gain.
//! - There is one significance test. Its metric and its number of runs depend on the runs' validity
//!   and duration, never on their figures.
//! - A run that the benchmark calls invalid never supports a claim about throughput or latency.
//! - A candidate under which an operation failed in the confirmation never wins.
//! - A trial begins only if it is expected to end within the budget.
//!
//! # Tests
//! `tests/slow/` runs the tuner against seeded models of noisy machines, and counts false winners,
//! regained losses and exceeded budgets. `docs/guides/tuning.md` explains the method.

mod goal;
mod model;
pub mod report;
mod sample;
mod search;
mod setting;
mod tuner;
mod verdict;

pub use goal::Goal;
pub use sample::Sample;
pub use search::Effect;
pub use setting::{Choice, Setting};
pub use tuner::{Conclusion, Options, Phase, Trial, Tuner, run_duration};
pub use verdict::{Doubt, Verdict};
