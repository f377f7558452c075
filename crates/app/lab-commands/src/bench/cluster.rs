//! Measures one cluster: with the given load, by a search, or else its maximum throughput and then
//! the latency at half of that.

use super::flags::ClusterFlags;
use super::interrupt::Interrupt;
use super::runner::{Runner, SATURATING_PACE, describe, half};
use super::{Failed, capacity};
use crate::workload;
use serde_json::Value;
use std::time::Duration;
use synod_bench::capacity::Threshold;
use synod_bench::merge::save;
use synod_bench::report::{Report, html, json, summary, threshold_html};
use synod_bench::{Bench, Pace};
use synod_cli::Global;
use synod_cli::output::{Format, print_best_effort, write};
use synod_workload::Spacing;

/// Default duration of a run with a given load.
const RUN_DURATION: Duration = Duration::from_secs(10);
/// Default duration of each of the two runs without one.
const SHORT_RUN_DURATION: Duration = Duration::from_secs(4);

/// The result of the command.
pub(super) struct Measured {
    pub(super) is_success: bool,
    /// The content of `--html`.
    pub(super) page: String,
    /// The content of `--save`.
    pub(super) saved: Option<String>,
}

impl Measured {
    pub(super) fn of(reports: &[Report]) -> Self {
        let is_success = reports.iter().all(|report| report.measurement.invalid_reasons.is_empty());
        Self { is_success, page: html(reports), saved: None }
    }
}

/// Measures the cluster. Returns whether every run was valid, or the latency limit was kept.
pub(super) async fn run(flags: ClusterFlags, global: &Global) -> Result<bool, Failed> {
    if flags.show_workload {
        let text = workload::text(&flags.load.workload).map_err(Failed::usage)?;
        return Ok(write(text.as_bytes()).is_ok());
    }
    check(&flags, global)?;
    let mut runner = Runner::new(flags.load.clone(), &flags.s3, &flags.kafka, global)?;
    let mut bench = runner.connect(&global.endpoints, &flags.pids).await?;
    let mut interrupt = Interrupt::listen()?;
    interrupt.fill(&mut runner, &[&bench], flags.keep_keys).await?;
    if global.output != Format::Json {
        let workload = runner.describe_load(bench.target());
        print_best_effort(&format!("{}\n{workload}\n", describe(bench.target())));
    }
    let measured = interrupt.cancels(measure(&mut runner, &mut bench, &flags, global.output)).await;
    if !flags.keep_keys {
        interrupt.clean(&[&bench], &runner.workload).await?;
    }
    let Measured { is_success, page, saved } = measured?;
    for (file, content) in [flags.html.zip(Some(page)), flags.save.zip(saved)].iter().flatten() {
        let written = std::fs::write(file, content);
        written
            .map_err(|error| Failed::usage(format!("cannot write {}: {error}", file.display())))?;
    }
    Ok(is_success)
}

fn check(flags: &ClusterFlags, global: &Global) -> Result<(), Failed> {
    if flags.save.is_some() && flags.load.pace().is_none() {
        return Err(Failed::usage("--save needs --rate or --clients"));
    }
    for file in flags.html.iter().chain(&flags.save) {
        let refused = |error| Failed::usage(format!("cannot write {}: {error}", file.display()));
        crate::result_file::check_file(file).map_err(refused)?;
    }
    if flags.max_p99.is_some_and(|limit| limit >= global.timeout) {
        let seconds = global.timeout.as_secs_f64();
        return Err(Failed::usage(format!(
            "operations fail after {seconds} s, so --max-p99 must be less; or raise --timeout"
        )));
    }
    Ok(())
}

async fn measure(
    runner: &mut Runner<'_>,
    bench: &mut Bench,
    flags: &ClusterFlags,
    format: Format,
) -> Result<Measured, Failed> {
    match (flags.load.pace(), flags.max_p99) {
        (Some(pace), _) => given_load(runner, bench, pace, flags, format).await,
        (None, Some(limit)) => capacity::search(runner, bench, &flags.load, limit, format).await,
        (None, None) => first_look(runner, bench, flags, format).await,
    }
}

async fn given_load(
    runner: &mut Runner<'_>,
    bench: &Bench,
    pace: Pace,
    flags: &ClusterFlags,
    format: Format,
) -> Result<Measured, Failed> {
    let lasts = flags.load.seconds.unwrap_or(RUN_DURATION);
    let report = runner.run(bench, pace, lasts, "measuring").await?;
    let saved = flags.save.as_ref().map(|_| save(&report));
    let Some(limit) = flags.max_p99 else {
        print(&report, format);
        return Ok(Measured { saved, ..Measured::of(&[report]) });
    };
    let threshold = Threshold::of(&report.measurement, limit);
    print_judged(json(&report), &format!("\n{}", summary(&report)), Some(threshold), format);
    let page = threshold_html(&report, &threshold);
    Ok(Measured { is_success: threshold.has_passed(), page, saved })
}

async fn first_look(
    runner: &mut Runner<'_>,
    bench: &Bench,
    flags: &ClusterFlags,
    format: Format,
) -> Result<Measured, Failed> {
    let lasts = flags.load.seconds.unwrap_or(SHORT_RUN_DURATION);
    let capacity = runner.run(bench, SATURATING_PACE, lasts, "1 of 2, maximum throughput").await?;
    print(&capacity, format);
    let per_second = half(capacity.measurement.throughput());
    let open = Pace::Open { per_second, spacing: Spacing::Constant };
    let latency = runner.run(bench, open, lasts, "2 of 2, latency at half of it").await?;
    print(&latency, format);
    Ok(Measured::of(&[capacity, latency]))
}

/// Prints a result, with the verdict on its latency limit if it has one.
pub(super) fn print_judged(
    mut json: Value,
    text: &str,
    threshold: Option<Threshold>,
    format: Format,
) {
    if format != Format::Json {
        let verdict = threshold.map(|threshold| threshold.text()).unwrap_or_default();
        return print_best_effort(&format!("{text}{verdict}"));
    }
    if let Some(threshold) = threshold {
        json["threshold"] = threshold.json();
    }
    print_best_effort(&format!("{json}\n"));
}

pub(super) fn print(report: &Report, format: Format) {
    match format {
        Format::Json => print_best_effort(&format!("{}\n", json(report))),
        _ => print_best_effort(&format!("\n{}", summary(report))),
    }
}
