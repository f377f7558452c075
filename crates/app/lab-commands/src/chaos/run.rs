//! Starts the cluster, the load and the command, and injects and heals the faults of the schedule.

use super::command::UserCommand;
use super::files;
use super::flags::ChaosFlags;
use crate::dev::Failed;
use crate::scratch::{ScratchCluster, ScratchDirectory};
use rustix::process::Signal;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::{Duration, Instant};
use synod_chaos::report::Report;
use synod_chaos::{
    Fault, FaultKind, History, Load, Network, PlannedFault, Rule, Schedule, Topology, Violation,
    check, find_leader,
};
use synod_cli::exit::Exit;
use synod_cli::output::Format;
use synod_cli::process::raise_open_files;
use synod_text::quote;
use tokio::runtime::{Builder, Runtime};

/// Interval at which the nodes and the command are checked for their end.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// New seeds are below this, so that they are easy to type.
const SEEDS: u64 = 1_000_000;

/// Runs the cluster. `print` gets the report before files are written, which may fail.
pub(super) fn run(
    flags: &ChaosFlags,
    format: Format,
    print: impl FnOnce(&Report),
) -> Result<Report, Failed> {
    let topology = flags.scratch.topology()?;
    let (kinds, period) = (flags.kinds(&topology)?, flags.fault_period()?);
    files::check(flags)?;
    let seed = flags.seed.unwrap_or_else(|| RandomState::new().hash_one(()) % SEEDS);
    let directory = ScratchDirectory::claim(flags.scratch.dir.as_deref())?;
    let (mut run, load) = Run::start(flags, &directory, topology, seed, format)?;
    let schedule = Schedule::new(seed, topology, &kinds, flags.fault_duration);
    for planned in schedule.take_while(|it| it.begins + it.lasts <= period) {
        if !run.wait_until(planned.begins) {
            break;
        }
        run.inject_and_heal(&planned)?;
    }
    run.wait_until(if flags.command.is_empty() { period } else { Duration::MAX });
    let report = run.finish(load, flags, seed);
    print(&report);
    files::save(flags, &report, &run.cluster)?;
    Ok(report)
}

struct Run<'a> {
    directory: &'a ScratchDirectory,
    /// Runs the load on a thread of its own, while this one blocks.
    runtime: Runtime,
    cluster: ScratchCluster,
    topology: Topology,
    command: Option<UserCommand>,
    began: Instant,
    faults: Vec<(Range<Duration>, Fault)>,
    ended_nodes: Vec<Violation>,
}

impl<'a> Run<'a> {
    fn start(
        flags: &ChaosFlags,
        directory: &'a ScratchDirectory,
        topology: Topology,
        seed: u64,
        format: Format,
    ) -> Result<(Self, Option<Load>), Failed> {
        let cannot_start = |why| Failed::new(Exit::CannotStart, format!("cannot start: {why}"));
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| cannot_start(error.to_string()))?;
        raise_open_files();
        let cluster =
            ScratchCluster::start_relayed(directory, &topology, flags.consensus, &flags.node_flag)?;
        cluster.wait_for_files()?;
        eprintln!("seed {seed}, endpoints {}", cluster.endpoints().join(","));
        let endpoints =
            if flags.through.is_empty() { &cluster.endpoints() } else { &flags.through };
        let load =
            (flags.rate > 0).then(|| runtime.block_on(Load::start(endpoints, flags.rate, seed)));
        let load = load.transpose().map_err(cannot_start)?;
        let began = load.as_ref().map_or_else(Instant::now, Load::began);
        let start_command = |words| UserCommand::start(words, directory, &cluster, format);
        let command = flags.command.split_first().map(start_command);
        let (faults, ended_nodes) = (Vec::new(), Vec::new());
        Ok((
            Self { directory, runtime, cluster, topology, command, began, faults, ended_nodes },
            load,
        ))
    }

    /// Waits until this time of the run. Returns `false` as soon as the command has ended.
    fn wait_until(&mut self, time: Duration) -> bool {
        loop {
            self.note_ended_nodes();
            if self.command_exit_code().is_some() {
                return false;
            }
            match time.checked_sub(self.began.elapsed()) {
                Some(left) => std::thread::sleep(left.min(POLL_INTERVAL)),
                None => return true,
            }
        }
    }

    fn command_exit_code(&mut self) -> Option<u8> {
        self.command.as_mut()?.poll(self.directory)
    }

    fn note_ended_nodes(&mut self) {
        while let Some((node, status)) = self.cluster.take_ended() {
            let (name, log) = (Topology::node_name(node), self.cluster.end_of_log(node));
            let at = self.began.elapsed().as_secs_f64();
            eprintln!("{at:6.1} s  {name} has ended by itself");
            let evidence = format!("{name} ended at {at:.1} s ({status}). Its log ends:\n{log}");
            self.ended_nodes.push(Rule::NodeEnded.broken(evidence));
        }
    }

    fn inject_and_heal(&mut self, planned: &PlannedFault) -> Result<(), Failed> {
        let leader = self.runtime.block_on(find_leader(&self.cluster.endpoints()));
        let fault = planned.resolve(&self.topology, leader);
        let injected = self.began.elapsed();
        self.inject(&fault);
        eprintln!("{:6.1} s  {fault}", injected.as_secs_f64());
        self.wait_until(injected + planned.lasts);
        let healed = self.began.elapsed();
        eprintln!("{:6.1} s  healed", healed.as_secs_f64());
        self.heal(&fault)?;
        self.faults.push((injected..healed, fault));
        Ok(())
    }

    fn inject(&mut self, fault: &Fault) {
        self.cluster.set_network(fault.network(&self.topology));
        if fault.kind.kills() {
            // All at the same moment, before any is waited for.
            fault.nodes.iter().for_each(|node| self.cluster.signal(*node, Signal::KILL));
            fault.nodes.iter().for_each(|node| self.cluster.kill(*node));
        } else if fault.kind == FaultKind::Pause {
            fault.nodes.iter().for_each(|node| self.cluster.signal(*node, Signal::STOP));
        }
    }

    fn heal(&mut self, fault: &Fault) -> Result<(), Failed> {
        self.cluster.set_network(Network::healthy(&self.topology));
        if fault.kind == FaultKind::Pause {
            fault.nodes.iter().for_each(|node| self.cluster.signal(*node, Signal::CONT));
        }
        fault.nodes.iter().try_for_each(|node| self.cluster.restart(*node))
    }

    fn finish(&mut self, load: Option<Load>, flags: &ChaosFlags, seed: u64) -> Report {
        let finish = |load: Load| self.runtime.block_on(load.finish());
        let (history, late): (History, _) = load.map(finish).unwrap_or_default();
        self.note_ended_nodes();
        let words: Vec<_> = flags.command.iter().map(|it| quote(&it.to_string_lossy())).collect();
        Report {
            seed,
            consensus: flags.consensus.to_string(),
            topology: self.topology,
            lasted: self.began.elapsed(),
            faults: std::mem::take(&mut self.faults),
            violations: [check(&history), std::mem::take(&mut self.ended_nodes), late].concat(),
            history,
            command: self.command_exit_code().map(|code| (words.join(" "), code)),
        }
    }
}
