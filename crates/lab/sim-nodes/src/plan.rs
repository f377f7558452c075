//! What a seed draws.

use crate::chance::Chance;
use crate::faults::{CANARIES, FAULTS, Fault, LEAK};
use crate::procedures::{PROCEDURES, Procedure};
use crate::workloads::{WORKLOADS, WorkloadKind};
use std::fmt;
use std::time::Duration;
use synod_sim_os::Stalls;

/// A run has about half of these lines, with one flag of each. Small limits make rare work frequent.
const LIMITS: &[&[&str]] = &[
    &["--flush-bytes=65536", "--flush-bytes=1048576"],
    &["--cache-bytes=1048576"],
    &["--batch-bytes=16384"],
    &["--compression=lz4"],
    &["--auto-compaction-retention=5s", "--auto-compaction-retention=30s"],
    &["--table-split-bytes=65536"],
    &["--files-keep-deleted=10s"],
    &["--repair-after=10s"],
    &["--apply-threads=1", "--apply-threads=2"],
];

/// How busy the machines are, all the time. Computing takes no time here, so without stalls many races would always end alike.
const LOADS: [Option<Stalls>; 4] = [
    None,
    Some(Stalls { one_in: 20, longest: Duration::from_millis(2) }),
    Some(Stalls { one_in: 100, longest: Duration::from_millis(100) }),
    Some(Stalls { one_in: 200, longest: Duration::from_millis(300) }),
];

const SERVICES_MIN: usize = 3;
const EPISODES: usize = 12;
/// A fault lasts between one of these and twice that.
const FAULT_MILLISECONDS: [u64; 5] = [50, 400, 1_500, 2_500, 8_000];
/// From this length on, clients must succeed during a fault that leaves a majority able.
pub(crate) const LONG_FAULT: Duration = Duration::from_secs(5);

/// One in so many episodes has nothing but such a fault.
const LONE_FAULT_ODDS: usize = 4;

/// One in so many runs ends with the check for leaks.
const LEAK_CHECK_ODDS: usize = 4;

const DELAY_MAX: Duration = Duration::from_secs(3);

/// The cluster of a run.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    pub(crate) size: usize,
    pub(crate) cores: usize,
    pub(crate) flags: Vec<String>,
    /// Those of each machine while no fault changes them.
    pub(crate) stalls: Option<Stalls>,
}

/// A fault or a procedure at its time.
#[derive(Clone, Copy)]
pub(crate) struct Step<T> {
    pub(crate) part: T,
    /// Chooses its members, connections and the like.
    pub(crate) seed: u64,
    /// From the start of its episode.
    pub(crate) delay: Duration,
    /// A fault lasts at least so long.
    pub(crate) duration: Duration,
}

/// Steps that overlap.
#[derive(Clone)]
pub(crate) struct Episode {
    /// Whether it waits for a healthy cluster.
    pub(crate) awaits_health: bool,
    pub(crate) faults: Vec<Step<Fault>>,
    pub(crate) procedure: Option<Step<Procedure>>,
}

/// A cluster, its workloads, and its episodes.
#[derive(Clone)]
pub struct Plan {
    pub(crate) seed: u64,
    pub(crate) shape: Shape,
    pub(crate) workloads: Vec<WorkloadKind>,
    pub(crate) episodes: Vec<Episode>,
    /// Whether the run ends by deleting all data, instead of losing a member.
    pub(crate) checks_leaks: bool,
}

impl Plan {
    /// Draws the plan of a seed. It has only a few kinds of faults, because one kind can hide a bug that another reveals.
    #[must_use]
    pub fn draw(seed: u64) -> Self {
        let chance = Chance::new(seed);
        let shape = draw_shape(&chance);
        let workloads = draw_workloads(&chance);
        let faults = chance.sample(FAULTS, 2 + chance.below(4));
        let procedures = chance.sample(PROCEDURES, 1 + chance.below(2));
        let episodes = (0..EPISODES).map(|_| draw_episode(&chance, &faults, &procedures)).collect();
        Self { seed, shape, workloads, episodes, checks_leaks: chance.one_in(LEAK_CHECK_ODDS) }
    }

    /// The names of all workloads, faults and procedures.
    pub fn part_names() -> impl Iterator<Item = &'static str> {
        let workloads = WORKLOADS.iter().map(|workload| workload.name);
        let faults = FAULTS.iter().chain(CANARIES).map(|fault| fault.name);
        workloads.chain(faults).chain(PROCEDURES.iter().map(|procedure| procedure.name))
    }

    /// Adds a workload, or a fault or a procedure to every third episode.
    pub fn add(&mut self, name: &str) {
        let chance = Chance::new(self.seed ^ name.len() as u64);
        self.checks_leaks |= name == LEAK.name;
        self.workloads.retain(|workload| workload.name != name);
        self.workloads.extend(WORKLOADS.iter().filter(|workload| workload.name == name));
        for episode in self.episodes.iter_mut().step_by(3) {
            match FAULTS.iter().chain(CANARIES).find(|fault| fault.name == name) {
                Some(fault) if chance.one_in(2) => {
                    *episode = Episode::of_lone_fault(&chance, *fault)
                }
                Some(fault) => episode.faults.push(draw_step(&chance, *fault)),
                None => {}
            }
            if let Some(procedure) = PROCEDURES.iter().find(|procedure| procedure.name == name) {
                episode.procedure = Some(draw_step(&chance, *procedure));
            }
        }
    }

    /// Leaves out a workload, a fault or a procedure.
    pub fn remove(&mut self, name: &str) {
        self.workloads.retain(|workload| workload.name != name);
        for episode in &mut self.episodes {
            episode.faults.retain(|fault| fault.part.name != name);
            episode.procedure.take_if(|procedure| procedure.part.name == name);
        }
    }
}

fn draw_shape(chance: &Chance) -> Shape {
    let consensus = chance.choose(&["--consensus=raft", "--consensus=paxos"]);
    let memory = chance.choose(&["--memory-bytes=256MiB", "--memory-bytes=4GiB"]);
    let mut flags = vec!["--test-cluster", "--bcrypt-cost=4", consensus, memory];
    flags.extend(LIMITS.iter().filter(|_| chance.one_in(2)).map(|line| chance.choose(line)));
    Shape {
        // Five nodes take more than twice the time of three.
        size: if chance.one_in(5) { chance.choose(&[1, 1, 5]) } else { 3 },
        cores: chance.choose(&[2, 2, 4]),
        flags: flags.into_iter().map(str::to_owned).collect(),
        stalls: chance.choose(&LOADS),
    }
}

fn draw_workloads(chance: &Chance) -> Vec<WorkloadKind> {
    loop {
        let workloads = chance.sample(WORKLOADS, SERVICES_MIN + chance.below(3));
        let mut services: Vec<_> = workloads.iter().map(|workload| workload.service).collect();
        services.sort_unstable();
        services.dedup();
        if services.len() >= SERVICES_MIN {
            return workloads;
        }
    }
}

fn draw_step<T>(chance: &Chance, part: T) -> Step<T> {
    let shortest = Duration::from_millis(chance.choose(&FAULT_MILLISECONDS));
    let duration = shortest + chance.up_to(shortest);
    Step { part, seed: chance.draw(), delay: chance.up_to(DELAY_MAX), duration }
}

fn draw_episode(chance: &Chance, faults: &[Fault], procedures: &[Procedure]) -> Episode {
    if chance.one_in(LONE_FAULT_ODDS) {
        return Episode::of_lone_fault(chance, chance.choose(faults));
    }
    let faults = chance.sample(faults, 1 + chance.below(2));
    Episode {
        awaits_health: chance.one_in(2),
        faults: faults.into_iter().map(|fault| draw_step(chance, fault)).collect(),
        procedure: chance.one_in(3).then(|| draw_step(chance, chance.choose(procedures))),
    }
}

impl Episode {
    /// A long fault of a healthy cluster, during which clients must succeed.
    fn of_lone_fault(chance: &Chance, fault: Fault) -> Self {
        let step = Step { duration: LONG_FAULT, ..draw_step(chance, fault) };
        Self { awaits_health: true, faults: vec![step], procedure: None }
    }
}

impl fmt::Display for Episode {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut steps = Vec::from_iter(self.awaits_health.then(|| "once healthy".to_owned()));
        for Step { part, delay, duration, .. } in &self.faults {
            steps.push(format!("{} after {delay:.1?} for {duration:.1?}", part.name));
        }
        steps.extend(
            self.procedure.map(|step| format!("{} after {:.1?}", step.part.name, step.delay)),
        );
        formatter.write_str(&steps.join(", "))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shape { size, cores, flags, stalls } = &self.shape;
        let (seed, flags) = (self.seed, flags.join(" "));
        let load =
            stalls.map_or("idle".to_owned(), |it| format!("stalls of up to {:?}", it.longest));
        writeln!(formatter, "seed {seed}: {size} nodes with {cores} cores, {load}, {flags}")?;
        let workloads: Vec<_> = self.workloads.iter().map(|workload| workload.name).collect();
        write!(formatter, "workloads: {}", workloads.join(", "))?;
        for (number, episode) in (1..).zip(&self.episodes) {
            write!(formatter, "\nepisode {number}: {episode}")?;
        }
        if self.checks_leaks {
            write!(formatter, "\nat the end, all data is deleted")?;
        }
        Ok(())
    }
}
