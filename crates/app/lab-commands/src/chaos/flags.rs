//! The flags of `synod chaos`.

use crate::dev::Failed;
use crate::scratch::ScratchFlags;
use clap::Args;
use clap::builder::PossibleValuesParser;
use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;
use synod_chaos::{FaultKind, OPERATIONS_MAX, Topology};
use synod_cli::duration::parse_duration;
use synod_cli::exit::Exit;
use synod_consensus::Protocol;

/// Notes for the help of `synod chaos`.
pub const HELP: &str = "\
Starts a new cluster on free loopback ports, and deletes it at the end. It never touches a running
one, and needs no privileges. Its clients use keys below `synod-chaos/`.

Examples:
  synod chaos                                        30 s of all faults on three nodes
  synod chaos --seed 7 --html chaos.html             the same faults as before, with a latency plot
  synod chaos --faults kill,pause -- pytest          your tests, while nodes fail
  synod chaos --nodes 5 --zones 3 --zone-delay 30ms  three data centres, one of which is lost
  synod chaos -o json >> runs.jsonl                  one line for each run

COMMAND finds the cluster in SYNOD_ENDPOINTS, ETCDCTL_ENDPOINTS, ZOOKEEPER_HOSTS and the variables
of the AWS SDKs. docs/guides/chaos.md describes the faults and the checks.

Exit codes:
  0    no guarantee was violated
  1    one was, or an error occurred
  2    the command line is wrong, or --dir is not empty
  6    the cluster did not start
  130  stopped with Ctrl-C
Without a violation, the exit code of COMMAND takes the place of 0.";

/// The duration of a run without a command.
const SECONDS_DEFAULT: u64 = 30;

/// A week: longer than any test, and far from any overflow.
const SECONDS_MAX: u64 = 7 * 24 * 3600;

/// The load's timer ticks once a millisecond.
const RATE_MAX: i64 = 1000;

/// Shorter faults end before they are injected. Longer ones show nothing new.
const FAULT_DURATIONS: RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(600);

/// The value of `--faults` for a healthy cluster.
const NO_FAULTS: &str = "none";

/// Flags of `synod chaos`.
#[derive(Args, Debug)]
pub struct ChaosFlags {
    /// Time in which faults occur, in seconds [default: 30, or until COMMAND ends]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=SECONDS_MAX))]
    seconds: Option<u64>,

    /// Seed of the faults; it repeats their order and times, not the timing of the nodes [default:
    /// a new one]
    #[arg(long, value_name = "NUMBER")]
    pub(super) seed: Option<u64>,

    /// Kinds of faults, separated by commas [default: all that the cluster allows]
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = fault_names())]
    faults: Vec<String>,

    /// Mean duration of a fault, and of the pause before the next
    #[arg(long, default_value = "2s", value_name = "DURATION", value_parser = fault_duration)]
    pub(super) fault_duration: Duration,

    /// Requests per second of the clients whose results are checked, up to 1000. With 0, only COMMAND
    /// uses the cluster
    #[arg(long, default_value_t = 200, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=RATE_MAX))]
    pub(super) rate: u32,

    /// Consensus protocol, raft or paxos
    #[arg(long, default_value = "raft", value_name = "PROTOCOL")]
    pub(super) consensus: Protocol,

    #[command(flatten)]
    pub(super) scratch: ScratchFlags,

    /// Flag of `synod start` for every node, as in --node-flag=--election-timeout=1000; can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    pub(super) node_flag: Vec<String>,

    /// Write the report to this file, with a plot of latency, faults and outages
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,

    /// Save the clients' history and the nodes' logs in this directory, which must be empty or absent
    #[arg(long, value_name = "DIRECTORY")]
    pub(super) evidence: Option<PathBuf>,

    /// Addresses to which the clients connect instead, one for each node: for tests of the checker
    #[arg(long, hide = true, value_delimiter = ',')]
    pub(super) through: Vec<String>,

    /// Program to run against the cluster, with its arguments
    #[arg(last = true)]
    pub(super) command: Vec<OsString>,
}

fn fault_names() -> PossibleValuesParser {
    PossibleValuesParser::new(FaultKind::ALL.map(FaultKind::name).into_iter().chain([NO_FAULTS]))
}

fn fault_duration(text: &str) -> Result<Duration, String> {
    let duration = Some(parse_duration(text)?).filter(|it| FAULT_DURATIONS.contains(it));
    let (shortest, longest) = FAULT_DURATIONS.into_inner();
    duration.ok_or_else(|| format!("it must be between {shortest:?} and {longest:?}"))
}

impl ChaosFlags {
    /// Returns the kinds of faults to inject.
    pub(super) fn kinds(&self, topology: &Topology) -> Result<Vec<FaultKind>, Failed> {
        let all = FaultKind::ALL.into_iter();
        if self.faults.is_empty() {
            return Ok(all.filter(|kind| kind.fits(topology)).collect());
        }
        let is_named = |name: &str| self.faults.iter().any(|it| it == name);
        let kinds: Vec<FaultKind> = all.filter(|kind| is_named(kind.name())).collect();
        if is_named(NO_FAULTS) && !kinds.is_empty() {
            return Err(usage(format!("--faults {NO_FAULTS} cannot be combined with other kinds")));
        }
        match kinds.iter().find(|kind| !kind.fits(topology)) {
            None => Ok(kinds),
            Some(kind) => {
                let flag = if kind.needs_zones() { "--zones" } else { "--nodes" };
                Err(usage(format!("the fault {} needs {flag} 2 or more", kind.name())))
            }
        }
    }

    /// Returns the time after which no fault lasts. With a command, that is at the latest when the
    /// history is full.
    pub(super) fn fault_period(&self) -> Result<Duration, Failed> {
        let seconds_max = OPERATIONS_MAX.checked_div(self.rate.into()).unwrap_or(SECONDS_MAX);
        let default = if self.command.is_empty() { SECONDS_DEFAULT } else { seconds_max };
        match self.seconds.unwrap_or(default) {
            _ if self.rate == 0 && self.command.is_empty() => {
                Err(usage("--rate 0 checks nothing: name a command after --".to_owned()))
            }
            seconds if seconds > seconds_max => Err(usage(format!(
                "a run can check {OPERATIONS_MAX} requests: lower --rate, or --seconds to {seconds_max}"
            ))),
            seconds => Ok(Duration::from_secs(seconds)),
        }
    }
}

pub(super) fn usage(text: String) -> Failed {
    Failed::new(Exit::Usage, text)
}
