//! Names what saturated in a run that missed the limit, from what a client can see.

use super::trial::{Outcome, Trial};
use crate::MemberUtilization;

/// From this utilization on, a CPU or a thread counts as saturated: queues grow steeply there.
const SATURATED: f64 = 0.85;

/// From this share of the machine's CPUs on, a group of processes delays the others.
const CONTENDING: f64 = 0.25;

/// From this share of steal time on, the hypervisor affects more than 1% of the operations.
const STEAL_SHARE: f64 = 0.02;

/// From this share of the time on, waiting for a CPU or a disk counts as the cause.
const WAITING: f64 = 0.5;

/// Below this share of the offered rate, responses have fallen behind. A latency at the limit
/// alone lowers the throughput of a run of the default duration by up to 5%.
const KEEPING_UP: f64 = 0.95;

/// What limits the rate. Shares are between 0 and 1.
#[derive(Clone, PartialEq, Debug)]
pub enum Bottleneck {
    /// The one thread of the generator.
    Generator,
    /// The CPUs that the members share with the generator.
    Cpus {
        /// The members' share of all CPUs.
        members: f64,
        /// The generator's.
        generator: f64,
    },
    /// One thread of a member.
    Thread(MemberUtilization),
    /// A member that waits for a CPU, although the machine has idle ones.
    Starved(MemberUtilization),
    /// The disk, for which processes waited for this share of the time.
    Disk(f64),
    /// Operations fail for this reason.
    Failures(String),
    /// The delivery of events to watchers.
    Watchers,
    /// Something in the cluster or the network, which limits the throughput to this.
    Throughput(f64),
    /// Nothing: the cluster keeps up, but too many operations are slow.
    Latency,
    /// Noise: other processes use this share of the machine's CPUs.
    OtherProcesses(f64),
    /// Noise: the hypervisor withholds this share of them.
    Hypervisor(f64),
    /// Noise: the generator is late for no visible reason.
    Lag,
}

impl Bottleneck {
    /// Returns the cause of a run that missed the limit.
    #[must_use]
    pub fn of(trial: &Trial) -> Self {
        Self::of_machine(trial)
            .or_else(|| Self::of_members(&trial.utilization.members))
            .unwrap_or_else(|| Self::of_cluster(trial))
    }

    /// Returns whether the cause does not depend on the load.
    #[must_use]
    pub fn is_noise(&self) -> bool {
        matches!(self, Self::OtherProcesses(_) | Self::Hypervisor(_) | Self::Lag)
    }

    fn of_machine(trial: &Trial) -> Option<Self> {
        let used = &trial.utilization;
        let share = |cores: f64| cores / used.cpus.max(1) as f64;
        let members = share(used.members.iter().map(|member| member.busy).sum());
        let (generator, steal) = (share(used.generator), share(used.steal));
        let others = share(used.busy) - members - generator;
        let is_late = trial.outcome == Outcome::Late;
        let is_full = share(used.busy + used.steal) >= SATURATED;
        // Without members, the machine matters only if it delays the generator.
        let is_short_of_cpus = is_late || (is_full && !used.members.is_empty());
        if used.generator >= SATURATED || (trial.busy >= SATURATED && !is_full) {
            Some(Self::Generator)
        } else if !is_short_of_cpus {
            None
        } else if others >= CONTENDING {
            Some(Self::OtherProcesses(others))
        } else if members >= CONTENDING && steal < CONTENDING {
            Some(Self::Cpus { members, generator })
        } else if steal >= STEAL_SHARE {
            Some(Self::Hypervisor(steal))
        } else {
            is_late.then_some(Self::Lag)
        }
    }

    fn of_members(members: &[MemberUtilization]) -> Option<Self> {
        let highest = |figure: fn(&MemberUtilization) -> f64| {
            members.iter().max_by(|a, b| figure(a).total_cmp(&figure(b))).cloned()
        };
        let busiest =
            highest(|it| it.busiest_thread.1).filter(|it| it.busiest_thread.1 >= SATURATED);
        let starved = highest(|it| it.waiting).filter(|it| it.waiting >= WAITING.max(it.busy));
        busiest.map(Self::Thread).or(starved.map(Self::Starved))
    }

    fn of_cluster(trial: &Trial) -> Self {
        let used = &trial.utilization;
        if let Some(failure) = &trial.failure {
            Self::Failures(failure.clone())
        } else if trial.outcome == Outcome::WatchersBehind {
            Self::Watchers
        } else if used.io_wait >= WAITING && !used.members.is_empty() {
            Self::Disk(used.io_wait)
        } else if trial.throughput < trial.per_second * KEEPING_UP {
            Self::Throughput(trial.throughput)
        } else {
            Self::Latency
        }
    }
}
