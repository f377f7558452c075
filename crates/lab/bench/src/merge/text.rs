//! Formats merged results as text and as JSON.

use super::{Merged, Part};
use crate::report::{latency_heading, latency_json, latency_row, number};
use serde_json::{Value, json};

impl Merged {
    /// Formats a table with a row for all generators, and one for each.
    #[must_use]
    pub fn text(&self) -> String {
        let (count, seconds) = (self.parts.len(), self.overlap.as_secs_f64());
        let throughput = number(self.throughput());
        let mut out =
            format!("{count} generators, together for {seconds:.1} s: {throughput} answers/s\n");
        out += &latency_heading();
        out += &latency_row("all", &self.latencies);
        for part in &self.parts {
            out += &latency_row(&format!("- {}", part.name), &part.latencies);
        }
        if self.failed() > 0 {
            out += &format!("  {} failed or were never sent\n", number(self.failed() as f64));
        }
        for part in &self.parts {
            out.extend(part.doubts.iter().map(|it| format!("  INVALID: {}: {it}.\n", part.name)));
        }
        out
    }

    /// Returns an object. `docs/guides/bench.md` describes the fields.
    #[must_use]
    pub fn json(&self) -> Value {
        let part = |part: &Part| {
            json!({
                "file": part.name,
                "doubts": part.doubts,
                "per_second": part.throughput,
                "failed": part.failed,
                "from_intended_time_micros": latency_json(&part.latencies),
            })
        };
        json!({
            "valid": self.is_valid(),
            "seconds": self.overlap.as_secs_f64(),
            "per_second": self.throughput(),
            "failed": self.failed(),
            "from_intended_time_micros": latency_json(&self.latencies),
            "generators": self.parts.iter().map(part).collect::<Vec<_>>(),
        })
    }
}
