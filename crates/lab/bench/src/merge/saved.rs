//! The file of one generator: the JSON of its run, with the histograms of its timeline.

use crate::record::{Times, WINDOWS, Window};
use crate::report::{self, FORMAT, Report, micros};
use serde_json::{Value, json};
use std::time::{Duration, UNIX_EPOCH};

/// Returns the content of the file.
#[must_use]
pub fn save(report: &Report) -> String {
    let measurement = &report.measurement;
    let timeline = &measurement.record.timeline;
    let window = |window: &Window| {
        let buckets = window.times.buckets().map(|(time, count)| [micros(time), count]);
        let buckets: Vec<_> = buckets.collect();
        json!({ "answered": window.answered, "failed": window.failed, "latencies": buckets })
    };
    let mut saved = report::json(report);
    saved["timeline"] = json!({
        "begins_micros": micros(measurement.began.duration_since(UNIX_EPOCH).unwrap_or_default()),
        "lasts_micros": micros(report.settings.lasts),
        "width_nanos": u64::try_from(timeline.width.as_nanos()).unwrap_or(u64::MAX),
        "windows": timeline.windows.iter().map(window).collect::<Vec<_>>(),
    });
    format!("{saved}\n")
}

/// What a merge needs of a file.
#[derive(Clone, PartialEq, Debug)]
pub struct Saved {
    /// The start of the measurement, since 1970.
    pub(super) begins: Duration,
    pub(super) lasts: Duration,
    /// The duration of each window.
    pub(super) width: Duration,
    pub(super) windows: Vec<Window>,
    pub(super) doubts: Vec<String>,
    pub(super) is_open: bool,
}

impl Saved {
    /// The largest file: 200 windows of up to 3,400 buckets.
    pub const BYTES_MAX: u64 = 16 << 20;

    /// Reads what [`save`] has returned.
    ///
    /// # Errors
    /// The bytes are something else.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let saved = serde_json::from_slice(bytes).ok().and_then(|file| Self::of(&file));
        saved.ok_or_else(|| "it is not a file of `synod bench --save`".to_owned())
    }

    fn of(file: &Value) -> Option<Self> {
        let timeline = Some(&file["timeline"]).filter(|_| file["format"] == FORMAT)?;
        let width = Duration::from_nanos(timeline["width_nanos"].as_u64().filter(|it| *it > 0)?);
        // Rounding the width down can add a window.
        let windows =
            timeline["windows"].as_array().filter(|it| it.len() <= WINDOWS as usize + 1)?;
        let windows = windows.iter().zip(0..).map(|(it, at)| window(it, width * at));
        let doubts = file["doubts"].as_array()?.iter().map(|it| it.as_str().map(str::to_owned));
        Some(Self {
            begins: Duration::from_micros(timeline["begins_micros"].as_u64()?),
            lasts: Duration::from_micros(timeline["lasts_micros"].as_u64()?),
            width,
            windows: windows.collect::<Option<_>>()?,
            doubts: doubts.collect::<Option<_>>()?,
            is_open: file["settings"]["pace"]["loop"].as_str()? == "open",
        })
    }
}

fn window(window: &Value, begins: Duration) -> Option<Window> {
    let mut times = Times::coarse();
    for bucket in window["latencies"].as_array()? {
        times.add_many(Duration::from_micros(bucket[0].as_u64()?), count(&bucket[1])?);
    }
    let (answered, failed) = (count(&window["answered"])?, count(&window["failed"])?);
    Some(Window { begins, times, answered, failed })
}

/// Reads a count that is small enough for sums not to overflow.
fn count(value: &Value) -> Option<u64> {
    value.as_u64().filter(|count| u32::try_from(*count).is_ok())
}
