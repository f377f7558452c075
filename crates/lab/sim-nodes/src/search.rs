//! The command line: runs one seed, or many, each in a process of its own.

use crate::log::FAILED;
use crate::{Plan, run};
use clap::builder::PossibleValuesParser;
use clap::{Parser, value_parser};
use std::io::Read;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use synod_sim_os::bind_to_core;
use tracing::level_filters::LevelFilter;

/// A run takes seconds. One that takes this long in real time has a thread that spins.
const RUN_TIMEOUT: Duration = Duration::from_mins(3);

/// One thread runs at a time, so one heap serves all. In huge pages, it makes a run about 8% faster.
const HEAP_SETTINGS: &str =
    "glibc.malloc.arena_max=1:glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864";

/// This program, also once a build has replaced its file.
const OWN_PROGRAM: &str = "/proc/self/exe";

/// Search for faults of real nodes in the simulator. Exits with 1 if a run has failed.
#[derive(Parser)]
struct Arguments {
    /// Run this seed only, and print its plan
    #[arg(long, conflicts_with_all = ["seeds", "minutes", "failures", "jobs", "twice"])]
    seed: Option<u64>,
    /// Run the seeds from FROM up to, but not including, TO
    #[arg(long, value_name = "FROM..TO", default_value = "0..100", value_parser = parse_range)]
    seeds: Range<u64>,
    /// Begin no seed after this time
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    minutes: Option<u64>,
    /// Begin no seed after so many have failed
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = value_parser!(u64).range(1..))]
    failures: u64,
    /// Runs at a time; each uses one core
    #[arg(long, default_value = "1")]
    jobs: NonZeroUsize,
    /// Run each seed twice, and fail if the traces differ
    #[arg(long)]
    twice: bool,
    /// Add these workloads, faults or procedures to each plan
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = part_names())]
    with: Vec<String>,
    /// Leave these out
    #[arg(long, value_name = "PARTS", value_delimiter = ',', value_parser = part_names())]
    without: Vec<String>,
    /// With --seed: print the log of all machines to stderr, up to warn, info or debug
    #[arg(
        long,
        value_name = "LEVEL",
        default_value = "off",
        requires = "seed",
        conflicts_with = "seeds"
    )]
    log: LevelFilter,
}

fn part_names() -> PossibleValuesParser {
    PossibleValuesParser::new(Plan::part_names())
}

fn parse_range(text: &str) -> Result<Range<u64>, &'static str> {
    let bounds: Option<Range<u64>> =
        text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    bounds.filter(|seeds| !seeds.is_empty()).ok_or("write a range with seeds in it, such as 0..100")
}

/// The program.
#[must_use]
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let Some(seed) = arguments.seed else { return search(&arguments) };
    let mut plan = Plan::draw(seed);
    arguments.with.iter().for_each(|name| plan.add(name));
    arguments.without.iter().for_each(|name| plan.remove(name));
    println!("{plan}");
    println!("{}", run(&plan, arguments.log));
    ExitCode::SUCCESS
}

fn search(arguments: &Arguments) -> ExitCode {
    let begun = Instant::now();
    let limit = arguments.minutes.map_or(Duration::MAX, Duration::from_mins);
    let (next, runs, failures) =
        (AtomicU64::new(arguments.seeds.start), AtomicU64::new(0), AtomicU64::new(0));
    let work = |job| {
        bind_to_core(Some(job));
        while begun.elapsed() < limit && failures.load(Ordering::Relaxed) < arguments.failures {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= arguments.seeds.end {
                return;
            }
            runs.fetch_add(1, Ordering::Relaxed);
            match try_seed(arguments, seed) {
                Ok(summary) => println!("seed {seed}: {summary}"),
                Err(failure) => {
                    failures.fetch_add(1, Ordering::Relaxed);
                    println!("seed {seed}: {failure}");
                }
            }
        }
    };
    thread::scope(|scope| {
        (0..arguments.jobs.get()).for_each(|job| drop(scope.spawn(move || work(job))))
    });
    let (runs, failures) = (runs.into_inner(), failures.into_inner());
    let per_hour = runs as f64 * 3600.0 / begun.elapsed().as_secs_f64();
    println!("{failures} of {runs} seeds have failed; {per_hour:.0} seeds an hour");
    if failures == 0 {
        return ExitCode::SUCCESS;
    }
    println!("repeat one with: --seed SEED --log info {}", part_flags(arguments).join(" "));
    ExitCode::FAILURE
}

fn part_flags(arguments: &Arguments) -> Vec<String> {
    let with = arguments.with.iter().map(|name| format!("--with={name}"));
    with.chain(arguments.without.iter().map(|name| format!("--without={name}"))).collect()
}

/// Returns the summary of the run, or why it has failed.
fn try_seed(arguments: &Arguments, seed: u64) -> Result<String, String> {
    let first = run_in_child(arguments, seed);
    if arguments.twice {
        let second = run_in_child(arguments, seed);
        if first != second {
            return Err(format!("{FAILED}: two runs differ: {first:?} and {second:?}"));
        }
    }
    first
}

fn run_in_child(arguments: &Arguments, seed: u64) -> Result<String, String> {
    let mut command = Command::new(OWN_PROGRAM);
    command
        .arg(format!("--seed={seed}"))
        .args(part_flags(arguments))
        .env("GLIBC_TUNABLES", HEAP_SETTINGS)
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut child = command.spawn().expect("the program can start itself");
    let mut stdout = child.stdout.take().expect("it is piped");
    let (sender, printed) = mpsc::channel();
    thread::spawn(move || {
        let mut text = String::new();
        sender.send(stdout.read_to_string(&mut text).map(|_| text).unwrap_or_default())
    });
    let printed = printed.recv_timeout(RUN_TIMEOUT);
    if printed.is_err() {
        child.kill().expect("it has not been waited for");
    }
    let status = child.wait().expect("it was started");
    let printed = printed.map_err(|_| format!("{FAILED}: it has not ended in {RUN_TIMEOUT:?}"))?;
    match printed.find(FAILED) {
        Some(start) => Err(printed[start..].trim_end().to_owned()),
        None if status.success() => Ok(printed.lines().last().unwrap_or_default().to_owned()),
        None => Err(format!("{FAILED}: {status}")),
    }
}
