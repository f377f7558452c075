//! Formats runs as a self-contained HTML page: the summary, and latency by percentile, over time
//! and over the rate.

use super::plot::{HorizontalAxis, Series, plot, scatter};
use super::{Report, json, milliseconds, number, summary};
use crate::capacity::{self, Search, Threshold, Trial, Verdict};
use crate::record::{Record, Times, Window};
use std::time::Duration;

const STYLE: &str = "\
:root{color-scheme:light dark;--a:#1f6fb2;--b:#d9730d;--c:#8a8f98}\
@media(prefers-color-scheme:dark){:root{--a:#6cb2f0;--b:#f0a35e;--c:#8a8f98}}\
body{font:15px/1.5 system-ui,sans-serif;max-width:900px;margin:2em auto;padding:0 1em}\
pre{overflow-x:auto;font-size:13px}svg{width:100%;height:auto}\
svg text{font-size:12px;fill:currentColor}.grid{stroke:currentColor;opacity:.15;fill:none}\
.line{fill:none;stroke-width:2}.c0{stroke:var(--a)}.c1{stroke:var(--b)}.c2{stroke:var(--c)}\
.dot{fill:Canvas;stroke-width:2}.verdict{font-weight:600;white-space:pre-line}\
.invalid{border:2px solid #c0392b;padding:0 1em}";

/// Returns a page with a section for each run.
#[must_use]
pub fn html(reports: &[Report]) -> String {
    page(&reports.iter().map(section).collect::<String>())
}

/// Returns the page of a run with a latency limit.
#[must_use]
pub fn threshold_html(report: &Report, threshold: &Threshold) -> String {
    page(&(paragraph(&threshold.text()) + &section(report)))
}

/// Returns the page of a search. `table` has its runs as text. `last` is its last run, whose
/// details are shown.
#[must_use]
pub fn capacity_html(search: &Search, verdict: &Verdict, table: &str, last: &Report) -> String {
    let verdict_text = paragraph(&capacity::text(search, verdict));
    let (plot, table) = (over_rate(search, verdict), escape(table));
    page(&format!(
        "{verdict_text}<h2>Over the rate</h2>\n{plot}\n<pre>{table}</pre>\n\
         <details><summary>The last run</summary>\n{}</details>\n",
        section(last)
    ))
}

fn paragraph(verdict: &str) -> String {
    format!("<p class=\"verdict\">{}</p>\n", escape(verdict.trim_end()))
}

fn page(sections: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>synod bench</title>\n\
         <style>{STYLE}</style>\n<h1>synod bench</h1>\n{sections}</html>\n"
    )
}

fn section(report: &Report) -> String {
    let record = &report.measurement.record;
    let class =
        if report.measurement.invalid_reasons.is_empty() { "" } else { " class=\"invalid\"" };
    let settings = serde_json::to_string_pretty(&json(report)).expect("it is plain data");
    format!(
        "<section{class}>\n<pre>{}</pre>\n<h2>By percentile</h2>\n{}\n<h2>Over time</h2>\n{}\n\
         <details><summary>Everything that the figures depend on</summary><pre>{}</pre></details>\n\
         </section>\n",
        escape(&summary(report)),
        by_percentile(record),
        over_time(record, report.settings.lasts),
        escape(&settings)
    )
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Plots the latency of each run of a search by its rate.
fn over_rate(search: &Search, verdict: &Verdict) -> String {
    let dots = |name, latency: fn(&Trial) -> Duration| {
        let point = |trial: &Trial| (trial.per_second, milliseconds(latency(trial)));
        Series { name, points: search.trials().iter().map(point).collect() }
    };
    let dots = [dots("p50", |trial| trial.p50), dots("p99", |trial| trial.p99)];
    let highest = search.trials().iter().map(|trial| trial.per_second).fold(1.0, f64::max);
    let found = match verdict {
        Verdict::Found { per_second, .. } => Some(*per_second),
        Verdict::NoRate | Verdict::Inconclusive(_) => None,
    };
    scatter(&rate_axis(highest), &dots, milliseconds(search.limit()), found)
}

/// Returns an axis with round ticks that ends a little above `highest`.
fn rate_axis(highest: f64) -> HorizontalAxis {
    const TICKS_MAX: f64 = 10.0;
    let end = highest * 1.05;
    let power = 10f64.powf((end / TICKS_MAX).log10().floor());
    let step =
        [1.0, 2.0, 5.0].map(|it| it * power).into_iter().find(|step| end / step <= TICKS_MAX);
    let step = step.unwrap_or(power * 10.0);
    // The text of a tick at the very end would not fit.
    let ticks = (0..).map(|at| f64::from(at) * step).take_while(|at| *at < end * 0.99);
    HorizontalAxis {
        title: "operations per second",
        end,
        ticks: ticks.map(|at| (at, number(at))).collect(),
    }
}

/// Plots latency by percentile. The axis is logarithmic in the number of nines, to show the tail.
fn by_percentile(record: &Record) -> String {
    const STEPS_PER_NINE: usize = 20;
    let nines = (record.from_due.count().max(10) as f64).log10();
    let steps = (nines * STEPS_PER_NINE as f64) as usize;
    let line = |name, times: &Times| {
        let point = |step| {
            let at = step as f64 / STEPS_PER_NINE as f64;
            (at, milliseconds(times.at(1.0 - 10f64.powf(-at))))
        };
        Series { name, points: (0..=steps).map(point).collect() }
    };
    let lines = [
        line("from the intended time", &record.from_due),
        line("from sending", &record.from_sending),
        line("the generator's own lag", &record.lag),
    ];
    plot(
        &HorizontalAxis { title: "percentile", end: nines, ticks: percentile_ticks(nines) },
        &lines,
    )
}

fn percentile_ticks(nines: f64) -> Vec<(f64, String)> {
    let shares = [
        (0.5, "50"),
        (0.9, "90"),
        (0.99, "99"),
        (0.999, "99.9"),
        (0.9999, "99.99"),
        (0.99999, "99.999"),
    ];
    let ticks = shares.map(|(share, text)| (-(1.0_f64 - share).log10(), text.to_owned()));
    ticks.into_iter().filter(|(at, _)| *at <= nines).collect()
}

/// Plots latency by the intended time of operations, so that a stall shows all operations that it
/// delayed.
fn over_time(record: &Record, lasts: Duration) -> String {
    let windows: Vec<&Window> =
        record.timeline.windows.iter().filter(|it| it.times.count() > 0).collect();
    let line = |name, share| {
        let point =
            |window: &&Window| (window.begins.as_secs_f64(), milliseconds(window.times.at(share)));
        Series { name, points: windows.iter().map(point).collect() }
    };
    let lines = [line("p50", 0.5), line("p99", 0.99), line("max", 1.0)];
    let end = lasts.as_secs_f64();
    let ticks =
        (0..=10).map(|tenth| end * f64::from(tenth) / 10.0).map(|at| (at, format!("{at:.1}")));
    plot(&HorizontalAxis { title: "seconds", end, ticks: ticks.collect() }, &lines)
}
