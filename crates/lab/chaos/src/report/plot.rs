//! Plots the latency of every request over the time at which it began, with faults and outages, as SVG.

use super::text::whole_milliseconds;
use super::{Impact, Report, length, milliseconds};
use crate::{Fault, Operation};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// The edges of the plotted area, and the height of the image, in pixels.
const LEFT: f64 = 60.0;
const TOP: f64 = 50.0;
const BOTTOM: f64 = 350.0;
const HEIGHT: f64 = 425.0;

/// The least width of the plotted area. Runs with many faults are wider, so that their labels fit.
const WIDTH_MIN: f64 = 1000.0;
const WIDTH_PER_FAULT: f64 = 100.0;

/// The vertical axis is logarithmic, with a power of ten between two labels.
const LATENCY_LABELS: [&str; 6] = ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s"];
const LATENCY_MS_MIN: f64 = 0.1;

/// The classes of marks, with their names in the legend.
const MARKS: [(&str, &str); 4] = [
    ("read", "read"),
    ("write", "write"),
    ("failed", "refused or unknown"),
    ("outage", "outage of writes"),
];

struct Scale {
    width: f64,
    lasted: Duration,
}

impl Scale {
    fn x(&self, time: Duration) -> f64 {
        (LEFT + self.width * time.div_duration_f64(self.lasted).min(1.0)).round()
    }
}

fn y(latency: Duration) -> f64 {
    let decades = (milliseconds(latency) / LATENCY_MS_MIN).log10();
    y_of_decades(decades.clamp(0.0, (LATENCY_LABELS.len() - 1) as f64))
}

fn y_of_decades(decades: f64) -> f64 {
    (BOTTOM - (BOTTOM - TOP) * decades / (LATENCY_LABELS.len() - 1) as f64).round()
}

pub(super) fn plot(report: &Report, impacts: &[Impact]) -> String {
    let width = WIDTH_MIN.max(WIDTH_PER_FAULT * report.faults.len() as f64);
    let scale = Scale { width, lasted: report.lasted.max(Duration::from_millis(1)) };
    let faults = report.faults.iter().zip(impacts).map(|(it, impact)| fault(it, impact, &scale));
    let dots = MARKS.map(|(class, _)| dots(&report.history.operations, class, &scale));
    format!(
        r#"<svg width="{}" height="{HEIGHT}" role="img" aria-label="latency over time">{}{}{}{}</svg>"#,
        LEFT + width + 30.0,
        legend(),
        grid(&scale),
        faults.collect::<String>(),
        dots.concat()
    )
}

fn legend() -> String {
    let entry = |(index, (class, name)): (usize, &(&str, &str))| {
        let x = LEFT + 170.0 * index as f64;
        line(class, (x, 10.0), (x + 10.0, 10.0)) + &label((x + 18.0, 14.0), "start", name)
    };
    MARKS.iter().enumerate().map(entry).collect()
}

fn grid(scale: &Scale) -> String {
    let horizontal = |(decades, text): (usize, &&str)| {
        let y = y_of_decades(decades as f64);
        line("grid", (LEFT, y), (LEFT + scale.width, y))
            + &label((LEFT - 8.0, y + 4.0), "end", text)
    };
    let vertical = |second: u64| {
        let x = scale.x(Duration::from_secs(second));
        let text = format!("{second} s");
        line("grid", (x, BOTTOM), (x, BOTTOM + 6.0)) + &label((x, BOTTOM + 20.0), "middle", &text)
    };
    let step = (scale.lasted.as_secs_f64() * 80.0 / scale.width).ceil() as usize;
    let step = if step > 2 { step.next_multiple_of(5) } else { step };
    let seconds = (0..=scale.lasted.as_secs()).step_by(step);
    LATENCY_LABELS.iter().enumerate().map(horizontal).chain(seconds.map(vertical)).collect()
}

fn fault((during, fault): &(Range<Duration>, Fault), impact: &Impact, scale: &Scale) -> String {
    let (left, right) = (scale.x(during.start), scale.x(during.end));
    let mut drawn = format!(
        r#"<rect class="fault" x="{left}" y="{TOP}" width="{}" height="{}"><title>{fault}</title></rect>"#,
        right - left,
        BOTTOM - TOP
    );
    drawn += &label(((left + right) / 2.0, TOP - 8.0), "middle", fault.kind.name());
    if let Some(outage) = &impact.outage {
        let (from, y) = (scale.x(outage.start), BOTTOM + 38.0);
        let to = scale.x(outage.end).max(from + 1.0);
        drawn += &line("outage", (from, y), (to, y));
        drawn +=
            &label(((left + right) / 2.0, y + 20.0), "middle", &whole_milliseconds(length(outage)));
    }
    drawn
}

/// Draws at most one dot for each pixel, which bounds the size of the page.
fn dots(operations: &[Operation], class: &str, scale: &Scale) -> String {
    let pixel = |it: &Operation| (scale.x(it.began) as u32, y(it.latency()) as u32);
    let pixels: BTreeSet<_> =
        operations.iter().filter(|it| class_of(it) == class).map(pixel).collect();
    let path: String = pixels.iter().map(|(x, y)| format!("M{x} {y}h0")).collect();
    format!(r#"<path class="{class}" d="{path}"/>"#)
}

fn class_of(operation: &Operation) -> &'static str {
    match (operation.outcome.revision(), operation.request.write()) {
        (None, _) => "failed",
        (Some(_), Some(_)) => "write",
        (Some(_), None) => "read",
    }
}

fn line(class: &str, from: (f64, f64), to: (f64, f64)) -> String {
    format!(r#"<path class="{class}" d="M{} {}L{} {}"/>"#, from.0, from.1, to.0, to.1)
}

fn label((x, y): (f64, f64), anchor: &str, text: &str) -> String {
    format!(r#"<text x="{x}" y="{y}" text-anchor="{anchor}">{text}</text>"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_lie_at_their_labels_or_at_the_edges() {
        let ys = [0, 100, 10_000, 10_000_000, 99_000_000].map(Duration::from_micros).map(y);
        assert_eq!(ys, [BOTTOM, BOTTOM, y_of_decades(2.0), TOP, TOP]);
    }
}
