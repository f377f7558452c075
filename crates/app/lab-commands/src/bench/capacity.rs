//! Runs the loads that a search for the highest rate asks for.

use super::Failed;
use super::cluster::{Measured, print};
use super::flags::LoadFlags;
use super::runner::{Runner, SATURATING_PACE};
use serde_json::json;
use std::time::Duration;
use synod_bench::Bench;
use synod_bench::capacity::{self, HEADING, Search, Step, Trial};
use synod_bench::report::{self, Report, capacity_html, number};
use synod_cli::output::{Format, print_best_effort};

/// Searches the highest rate whose p99 is within `limit`.
pub(super) async fn search(
    runner: &mut Runner<'_>,
    bench: &mut Bench,
    flags: &LoadFlags,
    limit: Duration,
    format: Format,
) -> Result<Measured, Failed> {
    let lasts = flags.seconds.unwrap_or(Search::default_duration(limit));
    let mut last = runner.run(bench, SATURATING_PACE, lasts, "maximum throughput").await?;
    if last.measurement.record.answered == 0 {
        print(&last, format);
        return Ok(Measured::of(&[last]));
    }
    let throughput = last.measurement.throughput();
    let mut table = format!("64 clients get {} answers/s\n{HEADING}", number(throughput));
    print_run(&last, &format!("\n{table}"), format);
    let mut search = Search::new(limit, lasts, throughput);
    let verdict = loop {
        let plan = match search.next() {
            Step::Run(plan) => plan,
            Step::Done(verdict) => break verdict,
        };
        bench.advance_inserts();
        let (pace, before) = (flags.open_loop(plan.per_second), bench.counters());
        let what = format!("run {} at {}/s", search.trials().len() + 1, number(plan.per_second));
        last = runner.run(bench, pace, plan.lasts, &what).await?;
        let utilization = bench.counters().since(&before);
        let trial = Trial::of(plan.per_second, &last.measurement, utilization, limit);
        let row = capacity::row(plan.purpose, &trial);
        print_run(&last, &row, format);
        table += &row;
        search.record(trial);
    };
    print_best_effort(&match format {
        Format::Json => format!("{}\n", json!({ "capacity": capacity::json(&search, &verdict) })),
        _ => format!("\n{}", capacity::text(&search, &verdict)),
    });
    let page = capacity_html(&search, &verdict, &table, &last);
    Ok(Measured { is_success: verdict.is_success(), page, saved: None })
}

fn print_run(report: &Report, text: &str, format: Format) {
    match format {
        Format::Json => print_best_effort(&format!("{}\n", report::json(report))),
        _ => print_best_effort(text),
    }
}
