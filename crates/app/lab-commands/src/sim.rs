//! `synod sim`: simulates clusters under faults and reports the first violation of each run.

mod total;

use clap::Args;
use parking_lot::Mutex;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use synod_consensus::Protocol;
use synod_sim::{FilesScenario, Scenario, SetupFault};
use synod_workload::{Kind, Workload};
use total::Total;

/// Notes for the help of `synod sim`.
pub const HELP: &str = "\
On the same commit, a seed repeats a run byte for byte.

Examples:
  synod sim                                      both protocols, 100 seeds each
  synod sim --consensus paxos --stores 5 --seeds 0..10000
  synod sim --minutes 60                         new seeds for an hour
  synod sim --consensus raft --seed 98           repeat one run
  synod sim --canary                             test the checks: every run must report a violation
  synod sim --transactions --seeds 0..1000       clients commit over several key spaces
  synod sim --locks --seeds 0..1000              clients use locks in every run
  synod sim --users --seeds 0..1000              users write while their rights change
  synod sim --zookeeper --seeds 0..1000          clients use ZooKeeper's protocol
  synod sim --groups --seeds 0..1000             groups are created, moved and deleted
  synod sim --streams --seeds 0..1000            clients produce, and consume in a group
  synod sim --busy-groups --seeds 0..1000        many key spaces are busy, and some entries take seconds
  synod sim --files --seeds 0..1000              clients store files while rows and members change
  synod sim --workload ycsb-a                    clients send a workload of `synod bench`

Exit codes:
  0  no violation
  1  a guarantee was violated: the output says which, and how to repeat the run
  2  the command line is wrong";

/// Flags of `synod sim`.
#[derive(Args, Debug)]
pub struct SimFlags {
    /// Consensus protocol, raft or paxos [default: both]
    #[arg(long, value_name = "PROTOCOL")]
    consensus: Option<Protocol>,
    /// Number of nodes at the start of each run, 1 to 7 [default: 3 to 7, drawn by the seed]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=7))]
    stores: Option<u64>,
    /// Give clients wrong responses, which every run must report as a violation
    #[arg(long)]
    canary: bool,
    /// Let clients also commit transactions over several key spaces
    #[arg(long)]
    transactions: bool,
    /// Let those commits append messages, and run change feeds
    #[arg(long, requires = "transactions")]
    messages: bool,
    /// Let clients use locks in every run, not just in one of eight
    #[arg(long, conflicts_with = "transactions")]
    locks: bool,
    /// Let users write and read while their rights are granted and withdrawn
    #[arg(long, conflicts_with_all = ["transactions", "locks"])]
    users: bool,
    /// Let clients use ZooKeeper's protocol
    #[arg(long, conflicts_with_all = ["transactions", "locks", "users"])]
    zookeeper: bool,
    /// Create, move and delete groups while clients use them
    #[arg(long, conflicts_with_all = ["transactions", "locks", "users", "zookeeper"])]
    groups: bool,
    /// Run idempotent producers and a consumer group, also while groups move
    #[arg(long, conflicts_with_all = ["transactions", "locks", "users", "zookeeper", "groups", "busy_groups", "files", "workload"])]
    streams: bool,
    /// Keep six to eight key spaces busy, and let some entries take seconds to apply
    #[arg(long, conflicts_with_all = ["transactions", "locks", "users", "zookeeper", "groups", "files", "workload"])]
    busy_groups: bool,
    /// Store files while rows move and members change; these runs have no consensus protocol
    #[arg(long, conflicts_with_all = ["transactions", "locks", "users", "zookeeper", "groups", "workload", "consensus", "canary"])]
    files: bool,
    /// Workload of the clients: a preset of `synod bench`, or a TOML file
    #[arg(long, value_name = "NAME|FILE", value_parser = workload, conflicts_with_all = ["transactions", "locks", "users", "zookeeper", "groups"])]
    workload: Option<NamedWorkload>,
    /// Run this seed only
    #[arg(long, conflicts_with_all = ["seeds", "minutes"])]
    seed: Option<u64>,
    /// Run the seeds from FROM up to, but not including, TO [default: 0..100]
    #[arg(long, value_name = "FROM..TO", value_parser = parse_seeds, conflicts_with = "minutes")]
    seeds: Option<Range<u64>>,
    /// Run new seeds for this many minutes
    #[arg(long)]
    minutes: Option<u64>,
}

/// Seeds that are run without flags.
const SEEDS_DEFAULT: Range<u64> = 0..100;

fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let numbers = text
        .split_once("..")
        .and_then(|(from, to)| Some(Range { start: from.parse().ok()?, end: to.parse().ok()? }));
    match numbers {
        Some(range) if range.start < range.end => Ok(range),
        _ => Err(format!("'{text}' is not FROM..TO with FROM below TO, like 0..1000")),
    }
}

/// A workload and its name on the command line.
#[derive(Clone, Debug)]
struct NamedWorkload {
    name: String,
    workload: Workload,
}

/// Parses `--workload`. Rejects workloads that only read: without commits nothing is checked.
fn workload(name: &str) -> Result<NamedWorkload, String> {
    let workload = crate::workload::find(name)?;
    let reads = [Kind::Read, Kind::StaleRead, Kind::Scan];
    if workload.mix.iter().all(|(kind, weight)| *weight == 0 || reads.contains(kind)) {
        return Err("it only reads, so no write can be lost: add writes".into());
    }
    Ok(NamedWorkload { name: name.into(), workload })
}

/// Runs `synod sim`, and returns its exit code.
pub fn run(flags: &SimFlags) -> ExitCode {
    // The simulator reports panics as violations, in one line each; omit their default output.
    std::panic::set_hook(Box::new(|_| {}));
    let plan = Plan::new(flags);
    let total = Mutex::new(Total::default());
    let next = AtomicU64::new(plan.seeds.start);
    let workers = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| plan.work(&next, &total));
        }
    });
    let total = total.into_inner();
    println!("{}", total.summary(plan.started.elapsed()));
    ExitCode::from(u8::from(total.broken > 0))
}

/// The runs that the flags select.
struct Plan {
    protocols: Vec<Protocol>,
    stores: Option<usize>,
    transactions: bool,
    messages: bool,
    locks: bool,
    users: bool,
    zookeeper: bool,
    groups: bool,
    streams: bool,
    busy_groups: bool,
    files: bool,
    workload: Option<NamedWorkload>,
    canary: bool,
    seeds: Range<u64>,
    until: Option<Instant>,
    started: Instant,
}

impl Plan {
    fn new(flags: &SimFlags) -> Self {
        let started = Instant::now();
        let minutes = flags.minutes.map(|minutes| Duration::from_secs(60 * minutes));
        let seeds = match (flags.seed, &flags.seeds, minutes) {
            (Some(seed), _, _) => seed..seed + 1,
            (None, Some(seeds), _) => seeds.clone(),
            // Seeds from the current time, which no earlier call has run.
            (None, None, Some(_)) => fresh_seed()..u64::MAX,
            (None, None, None) => SEEDS_DEFAULT,
        };
        Self {
            protocols: flags.consensus.map_or(vec![Protocol::Raft, Protocol::Paxos], |it| vec![it]),
            stores: flags.stores.map(|it| usize::try_from(it).expect("it is at most seven")),
            transactions: flags.transactions,
            messages: flags.messages,
            locks: flags.locks,
            users: flags.users,
            zookeeper: flags.zookeeper,
            groups: flags.groups,
            streams: flags.streams,
            busy_groups: flags.busy_groups,
            files: flags.files,
            workload: flags.workload.clone(),
            canary: flags.canary,
            seeds,
            until: minutes.map(|minutes| started + minutes),
            started,
        }
    }

    fn stores(&self, seed: u64) -> usize {
        self.stores.unwrap_or_else(|| Scenario::stores_of(seed))
    }

    fn scenario(&self, seed: u64, protocol: Protocol) -> Scenario {
        let stores = self.stores(seed);
        let scenario = if self.messages {
            Scenario::with_messages(seed, protocol, stores)
        } else if self.transactions {
            Scenario::transactional(seed, protocol, stores)
        } else if self.locks {
            Scenario::locking(seed, protocol, stores)
        } else if self.users {
            Scenario::with_users(seed, protocol, stores)
        } else if self.zookeeper {
            Scenario::with_tree(seed, protocol, stores)
        } else if self.groups {
            Scenario::with_groups(seed, protocol, stores)
        } else if self.streams {
            Scenario::with_streams(seed, protocol, stores)
        } else if self.busy_groups {
            Scenario::busy_groups(seed, protocol, stores)
        } else {
            Scenario::draw(seed, protocol, stores)
        };
        let setup_fault = if self.canary { SetupFault::Canary } else { scenario.setup_fault };
        let workload = self.workload.as_ref().map(|given| given.workload.clone());
        Scenario { setup_fault, workload, ..scenario }
    }

    /// Returns the flags that, with a protocol and a seed, repeat one of these runs.
    fn flags(&self) -> String {
        let stores = self.stores.map_or(String::new(), |stores| format!(" --stores {stores}"));
        let transactions = if self.transactions { " --transactions" } else { "" };
        let messages = if self.messages { " --messages" } else { "" };
        let locks = if self.locks { " --locks" } else { "" };
        let users = if self.users { " --users" } else { "" };
        let zookeeper = if self.zookeeper { " --zookeeper" } else { "" };
        let groups = if self.groups { " --groups" } else { "" };
        let streams = if self.streams { " --streams" } else { "" };
        let busy = if self.busy_groups { " --busy-groups" } else { "" };
        let files = if self.files { " --files" } else { "" };
        let named = |given: &NamedWorkload| format!(" --workload {}", given.name);
        let workload = self.workload.as_ref().map_or(String::new(), named);
        let canary = if self.canary { " --canary" } else { "" };
        format!(
            "{transactions}{messages}{locks}{users}{zookeeper}{groups}{streams}{busy}{files}{workload}{canary}{stores}"
        )
    }

    fn work(&self, next: &AtomicU64, total: &Mutex<Total>) {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= self.seeds.end || self.until.is_some_and(|until| Instant::now() >= until) {
                return;
            }
            let add = |report, protocol| {
                let mut total = total.lock();
                total.add(&report, protocol, &self.flags());
            };
            if self.files {
                let scenario = FilesScenario { seed, stores: self.stores(seed), fault: None };
                add(synod_sim::run_files(scenario), None);
                continue;
            }
            for protocol in &self.protocols {
                add(synod_sim::run(self.scenario(seed, *protocol)), Some(*protocol));
            }
        }
    }
}

fn fresh_seed() -> u64 {
    synod_clock::machine_time().as_secs() << 20
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_must_write() {
        assert_eq!(workload("ycsb-a").unwrap().workload.mix.len(), 2);
        assert!(workload("reads").unwrap_err().contains("add writes"));
        assert!(workload("no-such-file").unwrap_err().contains("is neither a workload"));
    }

    #[test]
    fn seeds_are_a_range_that_is_not_empty() {
        assert_eq!(parse_seeds("3..9"), Ok(3..9));
        for wrong in ["", "3", "9..3", "3..3", "a..b", "-1..4"] {
            assert!(parse_seeds(wrong).is_err(), "{wrong}");
        }
    }
}
