//! Finds the highest open-loop rate whose p99 stays within a limit. Pure.
//!
//! The caller runs what [`Search::next`] asks for, and passes each result as a [`Trial`] to
//! [`Search::record`], until there is a [`Verdict`]. [`Threshold`] judges a single run.

mod bottleneck;
mod search;
mod text;
mod trial;

pub use bottleneck::Bottleneck;
pub use search::{Doubt, Plan, Purpose, Search, Step, Verdict};
pub use text::{HEADING, json, row, text};
pub use trial::{Outcome, Threshold, Trial};

#[cfg(test)]
mod tests;
