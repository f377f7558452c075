//! Compares two clusters: measures them in turn (A, B, B, A) and repeats that.

use super::Failed;
use super::flags::CompareFlags;
use super::interrupt::Interrupt;
use super::runner::{Runner, SATURATING_PACE, describe, half};
use serde_json::json;
use std::time::Duration;
use synod_bench::compare::{self, Block, Figures, figures};
use synod_bench::{Bench, Pace, report};
use synod_cli::Global;
use synod_cli::output::{Format, print_best_effort};
use synod_workload::Spacing;

/// Default duration of a run.
const RUN_DURATION: Duration = Duration::from_secs(2);

/// Compares the clusters. Returns whether every run was valid.
pub(super) async fn run(flags: CompareFlags, global: &Global) -> Result<bool, Failed> {
    let mut runner = Runner::new(flags.load.clone(), &flags.s3, &flags.kafka, global)?;
    let a = runner.connect(&flags.a, &[]).await?;
    let b = runner.connect(&flags.b, &[]).await?;
    let (mut interrupt, workload) = (Interrupt::listen()?, runner.workload.clone());
    let benches = [&a, &b];
    interrupt.fill(&mut runner, &benches, false).await?;
    if global.output != Format::Json {
        let load = runner.describe_load(a.target());
        let (a, b) = (describe(a.target()), describe(b.target()));
        print_best_effort(&format!("A: {a}\nB: {b}\n{load}\n\n"));
    }
    let lasts = flags.load.seconds.unwrap_or(RUN_DURATION);
    let mut turns = Turns { runner, format: global.output, lasts, paces: Vec::new(), invalid: 0 };
    let compared = interrupt.cancels(turns.compare(&a, &b, &flags)).await;
    interrupt.clean(&benches, &workload).await?;
    let (compared, invalid) = (compared?, turns.invalid);
    match global.output {
        Format::Json => {
            print_best_effort(&format!(
                "{}\n",
                json!({ "compared": compare::json(&compared, invalid) })
            ));
        }
        _ => print_best_effort(&compare::text(&compared, invalid)),
    }
    Ok(invalid == 0)
}

struct Turns<'a> {
    runner: Runner<'a>,
    format: Format,
    lasts: Duration,
    /// The loads of each turn.
    paces: Vec<Pace>,
    /// Number of invalid runs.
    invalid: usize,
}

impl Turns<'_> {
    async fn compare(
        &mut self,
        a: &Bench,
        b: &Bench,
        flags: &CompareFlags,
    ) -> Result<Vec<compare::Compared>, Failed> {
        self.paces = match flags.load.pace() {
            Some(pace) => vec![pace],
            None => self.paces_for_both(a, b).await?,
        };
        let mut blocks = Vec::new();
        for number in 1..=flags.blocks {
            let what = format!("block {number} of {}", flags.blocks);
            let first = self.turn(a, &format!("{what}, A")).await?;
            let b = [
                self.turn(b, &format!("{what}, B")).await?,
                self.turn(b, &format!("{what}, B")).await?,
            ];
            let a = [first, self.turn(a, &format!("{what}, A")).await?];
            blocks.push(Block { a, b });
        }
        Ok(compare::compare(&blocks))
    }

    /// Returns the default loads: maximum throughput, and half of the slower cluster's, so that
    /// latencies are measured at the same rate.
    async fn paces_for_both(&mut self, a: &Bench, b: &Bench) -> Result<Vec<Pace>, Failed> {
        let mut weaker = f64::INFINITY;
        for bench in [a, b] {
            let report =
                self.runner.run(bench, SATURATING_PACE, self.lasts, "maximum throughput").await?;
            weaker = weaker.min(report.measurement.throughput());
        }
        Ok(vec![
            SATURATING_PACE,
            Pace::Open { per_second: half(weaker), spacing: Spacing::Constant },
        ])
    }

    async fn turn(&mut self, bench: &Bench, what: &str) -> Result<Figures, Failed> {
        let mut runs = Vec::new();
        for pace in self.paces.clone() {
            let report = self.runner.run(bench, pace, self.lasts, what).await?;
            self.invalid += usize::from(!report.measurement.invalid_reasons.is_empty());
            if self.format == Format::Json {
                print_best_effort(&format!("{}\n", report::json(&report)));
            }
            runs.push((pace, report.measurement));
        }
        Ok(figures(runs.iter().map(|(pace, run)| (*pace, run))))
    }
}
