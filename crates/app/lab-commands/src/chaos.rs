//! `synod chaos`: injects faults into a scratch cluster, checks what clients saw, and runs the user's
//! command meanwhile. `synod-chaos` has the schedule, the load, the checker and the reports.

mod command;
mod files;
mod flags;
mod run;

pub use flags::{ChaosFlags, HELP};

use crate::dev::Failed;
use std::process::ExitCode;
use synod_chaos::report::{Report, json, text};
use synod_chaos::{KEY_PREFIX, Rule};
use synod_cli::exit::{Exit, fail};
use synod_cli::output::{Format, print_best_effort};

/// Runs the cluster, prints the report, and returns the exit code.
pub fn run(flags: &ChaosFlags, format: Format) -> ExitCode {
    match run::run(flags, format, |report| print(report, flags, format)) {
        Ok(report) if !report.violations.is_empty() => Exit::Other.into(),
        Ok(report) => report.command.map_or(0, |(_, code)| code).into(),
        Err(Failed { exit, text }) => fail(exit, &text),
    }
}

fn print(report: &Report, flags: &ChaosFlags, format: Format) {
    match format {
        Format::Json => print_best_effort(&format!("{}\n", json(report))),
        Format::Plain | Format::Table | Format::Csv => print_best_effort(&text(report)),
    }
    if report.faults.is_empty()
        && flags.kinds(&report.topology).is_ok_and(|kinds| !kinds.is_empty())
    {
        eprintln!(
            "synod: WARNING: the run ended before its first fault, so it shows nothing about faults: \
             let it last longer, or shorten --fault-duration"
        );
    }
    let is_foreign = report.violations.iter().any(|it| it.rule == Rule::ForeignChange);
    if is_foreign && report.command.is_some() {
        eprintln!(
            "synod: if the command changes or deletes keys below {KEY_PREFIX}, the cluster is not \
             at fault: run it with --rate 0"
        );
    }
}
