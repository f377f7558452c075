//! `synod bench`: the command line of `synod-bench`.

mod capacity;
mod cluster;
mod compare;
mod flags;
mod interrupt;
mod kafka;
mod merge;
mod null;
mod progress;
mod runner;
mod s3;

pub use flags::BenchFlags;
pub(crate) use flags::rate;
pub(crate) use progress::ProgressLine;
pub(crate) use runner::{SATURATING_PACE, describe_workload};

use flags::BenchCommand;
use std::process::ExitCode;
use synod_cli::Global;
use synod_cli::output::Format;

/// Notes for the help of `synod bench`.
pub const HELP: &str = "\
Examples:
  synod bench                           maximum throughput, then latency at half of it
  synod bench --rate 2000 --seconds 60  2,000 operations per second for one minute
  synod bench --clients 64              64 clients, each with one operation at a time
  synod bench --max-p99 20ms            the highest rate whose p99 is at most 20 ms
  synod bench --max-p99 20ms --rate 500 a threshold for CI: exits with 1 if the p99 is higher
  synod bench --workload ycsb-b         the operations of YCSB's workload B
  synod bench --html page.html          also plot latency by percentile and over time
  synod bench -o json >> results.jsonl  one line per run, with all settings
  synod bench --protocol s3 --endpoints 127.0.0.1:9000 --object-size 1MiB --clients 32
                                        puts and gets of objects, with the access key in AWS_...
  synod bench --protocol kafka --endpoints 127.0.0.1:9092 --batch-messages 64 --consumers 2
                                        producers and consumers, with end-to-end latency

With --rate, each operation has an intended time, and its latency counts from then: a stall of the
server delays every operation that was due meanwhile. With --clients, a client sends nothing while
it waits, so a stall hardly shows (coordinated omission). docs/guides/bench.md compares both.

The benchmark writes keys below `synod-bench/` and deletes them at the end, also after Ctrl-C.
--timeout limits each operation; one that times out counts with that latency.

Exit codes:
  0  the measurement is valid; with --max-p99, a rate was found or the threshold passed
  1  the measurement is INVALID: the load generator was too slow, or no operation succeeded; with
     --max-p99, the limit was not kept or the result is inconclusive
  2  the command line or the workload file is wrong
  3  the cluster is unreachable, or does not accept writes
130  interrupted by Ctrl-C";

/// An error that prevents a result, with its exit code.
pub(crate) struct Failed {
    code: u8,
    text: String,
}

impl Failed {
    pub(crate) fn usage(text: impl ToString) -> Self {
        Self { code: 2, text: text.to_string() }
    }

    pub(crate) fn cluster(text: impl ToString) -> Self {
        Self { code: 3, text: text.to_string() }
    }

    fn interrupted(text: impl ToString) -> Self {
        Self { code: 130, text: text.to_string() }
    }
}

/// Runs the benchmark in one thread, because the members may share the machine with it.
pub fn run(flags: BenchFlags, global: &Global) -> ExitCode {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let outcome = match runtime {
        Ok(runtime) => runtime.block_on(dispatch(flags, global)),
        Err(error) => Err(Failed::usage(format!("cannot start: {error}"))),
    };
    match outcome {
        Ok(valid) => ExitCode::from(u8::from(!valid)),
        Err(failed) => print(&failed, global.output),
    }
}

/// Runs the subcommand. Returns whether the exit code is 0.
async fn dispatch(flags: BenchFlags, global: &Global) -> Result<bool, Failed> {
    match flags.command {
        None => cluster::run(flags.cluster, global).await,
        Some(BenchCommand::Compare(flags)) => compare::run(*flags, global).await,
        Some(BenchCommand::Merge(flags)) => merge::run(&flags, global.output),
        Some(BenchCommand::Null(flags)) => null::run(&flags).await,
    }
}

pub(crate) fn print(failed: &Failed, format: Format) -> ExitCode {
    match format {
        Format::Json => eprintln!("{}", serde_json::json!({ "error": failed.text })),
        _ => eprintln!("synod: {}", failed.text),
    }
    ExitCode::from(failed.code)
}
