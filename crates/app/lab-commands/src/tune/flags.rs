//! The flags of `synod tune`.

use crate::bench::{SATURATING_PACE, rate};
use crate::scratch::ScratchFlags;
use clap::{Args, ValueEnum, value_parser};
use std::time::Duration;
use synod_bench::Pace;
use synod_cli::duration::{parse_duration, seconds};
use synod_tune::{Goal, Options};
use synod_workload::Spacing;

/// The longest budget. A search has a limited number of runs, and a longer one is a typing error.
const BUDGET_MAX: Duration = Duration::from_secs(7 * 24 * 3600);

/// Flags of `synod tune`.
#[derive(Args, Clone, Debug)]
pub struct TuneFlags {
    /// Operations to send: a preset of `synod bench`, or a TOML file
    #[arg(long, default_value = "mixed", value_name = "NAME|FILE")]
    pub(super) workload: String,

    /// Time for everything, such as 90s or 1h
    #[arg(long, default_value = "10m", value_name = "DURATION", value_parser = budget)]
    budget: Duration,

    /// Figure to improve [default: throughput, or p99 with --rate; cpu if the load generator is too
    /// slow for those]
    #[arg(long, value_enum)]
    goal: Option<GoalFlag>,

    /// Vary only this setting, with the usual values or with those given; can be repeated [default:
    /// all]
    #[arg(long, value_name = "SETTING[=VALUE,...]")]
    pub(super) vary: Vec<String>,

    /// Closed loop: number of clients [default: 64]
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=100_000))]
    clients: Option<u32>,

    /// Open loop: operations per second
    #[arg(long, value_name = "PER_SECOND", value_parser = rate, conflicts_with = "clients")]
    rate: Option<f64>,

    /// Number of connections to each node
    #[arg(long, default_value_t = 2, value_name = "COUNT", value_parser = value_parser!(u16).range(1..))]
    pub(super) connections: u16,

    /// Client protocol
    #[arg(long, value_enum, default_value_t = ProtocolFlag::Etcd)]
    pub(super) protocol: ProtocolFlag,

    /// Duration of each run in seconds, after one second of warm-up [default: 1/200 of the budget,
    /// from 0.5 to 60]
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    pub(super) seconds: Option<Duration>,

    /// Seed for the order of the trials and for the operations
    #[arg(long, default_value_t = 1)]
    seed: u64,

    #[command(flatten)]
    pub(super) scratch: ScratchFlags,

    /// Starting settings, as flags of `synod start` [default: its defaults]
    #[arg(last = true, value_name = "NODE_FLAGS")]
    pub(super) start: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
enum GoalFlag {
    /// Operations per second
    Throughput,
    /// Median latency
    P50,
    /// 99th percentile of latency
    P99,
    /// CPU time of all nodes per request
    Cpu,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum ProtocolFlag {
    Etcd,
    Zookeeper,
}

impl TuneFlags {
    pub(super) fn pace(&self) -> Pace {
        let open =
            self.rate.map(|per_second| Pace::Open { per_second, spacing: Spacing::Constant });
        let closed = self.clients.map(|clients| Pace::Closed { clients: clients as usize });
        open.or(closed).unwrap_or(SATURATING_PACE)
    }

    /// Checks that the flags agree.
    pub(super) fn options(&self) -> Result<Options, String> {
        let goal = match (self.goal, self.rate) {
            (Some(GoalFlag::Throughput), Some(_)) => {
                return Err("--rate fixes the throughput: choose another --goal".into());
            }
            (Some(GoalFlag::Throughput) | None, None) => Goal::Throughput,
            (Some(GoalFlag::P99), _) | (None, Some(_)) => Goal::P99,
            (Some(GoalFlag::P50), _) => Goal::P50,
            (Some(GoalFlag::Cpu), _) => Goal::Cpu,
        };
        if self.seconds.is_some_and(|seconds| seconds > self.budget) {
            return Err(
                "--seconds is the duration of one of many runs, and exceeds --budget".into()
            );
        }
        Ok(Options { budget: self.budget, goal, may_use_cpu: self.goal.is_none(), seed: self.seed })
    }
}

fn budget(text: &str) -> Result<Duration, String> {
    let budget = parse_duration(text)?;
    if budget.is_zero() || budget > BUDGET_MAX {
        return Err(format!("a budget is above 0, and at most {}h", BUDGET_MAX.as_secs() / 3600));
    }
    Ok(budget)
}
