//! Lines over time, as paths of SVG in a square of [`SIDE`], which the browser stretches.

use crate::text;
use std::fmt::Write;
use std::ops::RangeInclusive;

const SIDE: f64 = 1000.0;

/// The time that a plot shows. It is less than an hour only if no value is older.
pub(crate) const SPAN_SECONDS: RangeInclusive<u64> = 300..=3_600;

pub(crate) struct Plot {
    pub(crate) title: &'static str,
    /// The values at the top, in the middle and at the bottom.
    pub(crate) values: [String; 3],
    /// The times on the left, in the middle and on the right.
    pub(crate) times: [String; 3],
    pub(crate) lines: Vec<Line>,
}

pub(crate) struct Line {
    /// Empty for the only line of a plot.
    pub(crate) name: String,
    /// Its colour and dashes.
    pub(crate) style: usize,
    pub(crate) path: String,
}

/// The name and style of a line, and a value for each step. It has a gap where there is none.
pub(crate) type Series = (String, usize, Vec<Option<f64>>);

impl Plot {
    /// Draws series whose first and last values are those of the given seconds since 1970.
    pub(crate) fn new(
        title: &'static str,
        (first, last): (u64, u64),
        series: Vec<Series>,
        label: fn(f64) -> String,
    ) -> Self {
        let highest = series.iter().flat_map(|it| it.2.iter().flatten()).fold(1.0, |a, b| b.max(a));
        let top = round_up(highest);
        let is_short = last.saturating_sub(first) <= *SPAN_SECONDS.end();
        let time = if is_short { text::time_of_day } else { text::time };
        let line = |(name, style, values): Series| Line { name, style, path: path(&values, top) };
        Self {
            title,
            values: [label(top), label(top / 2.0), "0".to_owned()],
            times: [first, first.midpoint(last), last].map(|it| time(it.saturating_mul(1_000))),
            lines: series.into_iter().map(line).collect(),
        }
    }
}

/// The next round number whose half is round, too.
fn round_up(value: f64) -> f64 {
    let magnitude = 10_f64.powf(value.log10().floor());
    let mut round = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().map(|it| it * magnitude);
    round.find(|it| *it >= value).unwrap_or(10.0 * magnitude)
}

fn path(values: &[Option<f64>], top: f64) -> String {
    let (mut path, mut is_drawing) = (String::new(), false);
    for (at, value) in values.iter().enumerate() {
        if let Some(value) = value {
            let x = SIDE * at as f64 / (values.len() - 1).max(1) as f64;
            let y = SIDE * (1.0 - value / top);
            // A line of no length draws a value between two gaps as a dot.
            let (verb, dot) = if is_drawing { ('L', "") } else { ('M', "h0") };
            let _ = write!(path, "{verb}{x:.0} {y:.0}{dot}");
        }
        is_drawing = value.is_some();
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_scaled_to_a_round_number_and_keeps_its_gaps() {
        let values = vec![Some(0.0), Some(300.0), None, None, Some(100.0)];
        let plot = Plot::new("", (0, 3_600), vec![("etcd".into(), 0, values)], |it| it.to_string());
        assert_eq!(plot.values, ["400", "200", "0"]);
        assert_eq!(plot.times, ["00:00 UTC", "00:30 UTC", "01:00 UTC"]);
        assert_eq!(plot.lines[0].path, "M0 1000h0L250 250M1000 750h0");
    }
}
