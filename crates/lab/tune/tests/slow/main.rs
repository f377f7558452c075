//! Runs the tuner against seeded models of noisy machines.

mod budget;
mod machine;
mod report;
mod search;
mod verdict;
