//! What nodes and proxies measure with, and how they report it.
//!
//! [`Durations`] counts latencies, [`stages`] finds out where the time of a request went, and [`Text`] is a page for Prometheus.
//! The counters belong to the code that they describe, which reads them when a page is requested.
//!
//! # Invariants
//! Measuring takes no lock, allocates nothing, and needs no timer.
//!
//! # Tests
//! Modules are tested beside their code.

mod durations;
pub mod process;
pub mod stages;
mod text;

pub use durations::{Durations, Histogram, REQUEST_BOUNDS, doubling, microseconds};
pub use stages::Stages;
pub use text::{CONTENT_TYPE, Labels, Number, Text};
