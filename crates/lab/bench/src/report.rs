//! Formats measurements for people and programs.

mod html;
mod json;
mod plot;
mod summary;

pub use html::{capacity_html, html, threshold_html};
pub use json::json;
pub(crate) use json::{FORMAT, micros, times as latency_json};
pub(crate) use summary::{heading as latency_heading, milliseconds, row as latency_row};
pub use summary::{number, summary};

use crate::{Machine, Measurement, Settings, Target};

/// A measurement with everything that influences it.
#[derive(Clone, Debug)]
pub struct Report {
    /// The time of the run, in seconds since 1970.
    pub at: u64,
    /// The machine that the generator ran on.
    pub machine: Machine,
    /// The cluster under test.
    pub target: Target,
    /// The name of the workload, or its file.
    pub workload: String,
    /// The settings of the run.
    pub settings: Settings,
    /// The result.
    pub measurement: Measurement,
}

/// The reported percentiles and their names.
const PERCENTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999)];
