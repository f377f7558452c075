//! Measures one cluster: with the given load, or else its maximum throughput and then the latency
//! at half of that.

use super::Failed;
use super::flags::ClusterFlags;
use super::runner::{Runner, SATURATING_PACE, describe, describe_workload, half};
use crate::client::Global;
use crate::client::output::{Format, print_best_effort, write};
use crate::workload;
use std::time::Duration;
use synod_bench::report::{Report, html, json, summary};
use synod_bench::{Bench, Pace};
use synod_workload::Spacing;

/// Default duration of a run with a given load.
const RUN_DURATION: Duration = Duration::from_secs(10);
/// Default duration of each of the two runs without one.
const SHORT_RUN_DURATION: Duration = Duration::from_secs(4);

/// Measures the cluster. Returns whether every run was valid.
pub(super) async fn run(flags: ClusterFlags, global: &Global) -> Result<bool, Failed> {
    if flags.show_workload {
        let text = workload::text(&flags.load.workload).map_err(Failed::usage)?;
        return Ok(write(text.as_bytes()).is_ok());
    }
    let mut runner = Runner::new(flags.load.clone(), &flags.s3, global)?;
    let bench = runner.connect(&global.endpoints, &flags.pids).await?;
    if global.output != Format::Json {
        let workload = describe_workload(&runner.workload);
        print_best_effort(&format!("{}\n{workload}\n", describe(bench.target())));
    }
    let reports = measure(&mut runner, &bench, &flags, global.output).await;
    if !flags.keep_keys {
        bench.clean(&runner.workload).await.map_err(Failed::cluster)?;
    }
    let reports = reports?;
    if let Some(file) = &flags.html {
        let written = std::fs::write(file, html(&reports));
        written
            .map_err(|error| Failed::usage(format!("cannot write {}: {error}", file.display())))?;
    }
    Ok(reports.iter().all(|report| report.measurement.invalid_reasons.is_empty()))
}

async fn measure(
    runner: &mut Runner<'_>,
    bench: &Bench,
    flags: &ClusterFlags,
    format: Format,
) -> Result<Vec<Report>, Failed> {
    if let Some(pace) = flags.load.pace() {
        let lasts = flags.load.seconds.unwrap_or(RUN_DURATION);
        let report = runner.run(bench, pace, lasts, "measuring").await?;
        print(&report, format);
        return Ok(vec![report]);
    }
    let lasts = flags.load.seconds.unwrap_or(SHORT_RUN_DURATION);
    let capacity = runner.run(bench, SATURATING_PACE, lasts, "1 of 2, maximum throughput").await?;
    print(&capacity, format);
    let per_second = half(capacity.measurement.throughput());
    let open = Pace::Open { per_second, spacing: Spacing::Constant };
    let latency = runner.run(bench, open, lasts, "2 of 2, latency at half of it").await?;
    print(&latency, format);
    Ok(vec![capacity, latency])
}

fn print(report: &Report, format: Format) {
    match format {
        Format::Json => print_best_effort(&format!("{}\n", json(report))),
        _ => print_best_effort(&format!("\n{}", summary(report))),
    }
}
