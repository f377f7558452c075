//! The state of all simulated machines. Nothing here blocks or does I/O: [`Call`](crate::call::Call) lets threads wait.

mod clock;
mod descriptors;
pub(crate) mod files;
pub(crate) mod network;
mod polling;
mod scheduler;
mod trace;

pub(crate) use clock::Clock;
pub(crate) use descriptors::{Descriptors, FIRST_DESCRIPTOR, Object};
pub use files::{DiskImage, DiskState, PowerLoss};
pub use network::Link;
pub(crate) use polling::Polling;
pub use scheduler::Stalls;
pub(crate) use scheduler::{Scheduler, ThreadId, Turn, Wait};
pub use trace::Trace;

use files::FileSystem;
use network::Network;
use std::net::Ipv4Addr;
use std::time::Duration;
use synod_random::SplitMix64;

/// The number of an error, as in `errno`.
pub(crate) type Errno = i32;
pub(crate) type Result<T> = std::result::Result<T, Errno>;

/// The true time since the start of the simulation.
pub(crate) type Time = Duration;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct MachineId(pub(crate) usize);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ProcessId(pub(crate) usize);

/// What a machine is made of.
#[derive(Clone, Copy, Debug)]
pub struct Hardware {
    /// What `available_parallelism` returns.
    pub cores: usize,
    /// The size of its one file system.
    pub disk_bytes: u64,
    /// How much faster than true time its clocks run, in millionths.
    pub clock_drift_ppm: i64,
}

impl Default for Hardware {
    fn default() -> Self {
        Self { cores: 2, disk_bytes: 100 << 30, clock_drift_ppm: 0 }
    }
}

/// Counts of system calls.
#[derive(Clone, Copy, Default, Debug)]
pub struct Usage {
    /// Writes to sockets.
    pub sends: u64,
    /// Syncs of files and directories.
    pub syncs: u64,
}

pub(crate) struct MachineState {
    pub(crate) name: String,
    pub(crate) cores: usize,
    pub(crate) clock: Clock,
    pub(crate) files: FileSystem,
    pub(crate) stalls: Option<Stalls>,
    pub(crate) usage: Usage,
}

/// A switch between threads takes up to so long.
const SWITCH_NANOSECONDS_MAX: u64 = 10_000;

pub(crate) struct Kernel {
    pub(crate) now: Time,
    pub(crate) random: SplitMix64,
    pub(crate) trace: Trace,
    pub(crate) scheduler: Scheduler,
    pub(crate) machines: Vec<MachineState>,
    pub(crate) network: Network,
    pub(crate) descriptors: Descriptors,
    pub(crate) polling: Polling,
}

impl Kernel {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = SplitMix64::new(synod_random::mix(seed));
        Self {
            now: Time::ZERO,
            network: Network::new(random.draw()),
            random,
            trace: Trace::default(),
            scheduler: Scheduler::default(),
            machines: Vec::new(),
            descriptors: Descriptors::default(),
            polling: Polling::default(),
        }
    }

    pub(crate) fn add_machine(&mut self, name: &str, hardware: Hardware) -> MachineId {
        assert!(self.address_of_name(name).is_none(), "two machines are called {name}");
        self.machines.push(MachineState {
            name: name.to_owned(),
            cores: hardware.cores,
            clock: Clock::new(hardware.clock_drift_ppm),
            files: FileSystem::new(hardware.disk_bytes),
            stalls: None,
            usage: Usage::default(),
        });
        MachineId(self.machines.len() - 1)
    }

    pub(crate) fn address_of_name(&self, name: &str) -> Option<Ipv4Addr> {
        let index = self.machines.iter().position(|machine| machine.name == name)?;
        Some(network::address_of(MachineId(index)))
    }

    /// Chooses the thread that runs next, and lets time pass until there is one.
    ///
    /// # Panics
    /// If all threads wait, and nothing will ever wake one.
    pub(crate) fn choose_thread(&mut self) -> ThreadId {
        self.now += Duration::from_nanos(self.random.below(SWITCH_NANOSECONDS_MAX));
        loop {
            self.network.deliver(self.now);
            self.announce_sockets();
            self.scheduler.expire_timers(self.now);
            if let Some(thread) = self.scheduler.take_ready(&mut self.random) {
                return thread;
            }
            let timers = [self.scheduler.next_timer(), self.network.next_timer()];
            self.now = timers.into_iter().flatten().min().expect("deadlock: all threads wait");
        }
    }

    /// Wakes the threads that wait for the sockets whose readiness has changed.
    pub(crate) fn announce_sockets(&mut self) {
        for socket in self.network.take_changed() {
            self.announce(Object::Socket(socket));
        }
    }

    /// Wakes the threads that wait for an object, directly or through epoll.
    pub(crate) fn announce(&mut self, object: Object) {
        self.scheduler.wake_all(Wait::Object(object));
        for epoll in self.polling.mark(object) {
            self.scheduler.wake_all(Wait::Object(epoll));
        }
    }

    pub(crate) fn close(&mut self, descriptor: i32) -> Result<()> {
        if let Some(unused) = self.descriptors.remove(descriptor)? {
            self.release(unused);
        }
        Ok(())
    }

    fn release(&mut self, object: Object) {
        self.polling.forget(object);
        match object {
            Object::Socket(socket) => self.network.close(socket, self.now),
            Object::File(machine, file) => self.machines[machine.0].files.close(file),
            Object::Epoll(_) | Object::Counter(_) | Object::Inert => {}
        }
    }

    /// Ends a process as `kill -9` does.
    pub(crate) fn kill(&mut self, process: ProcessId) {
        self.scheduler.kill(process);
        for unused in self.descriptors.remove_all_of(process) {
            self.release(unused);
        }
    }

    /// Ends all processes of a machine without a word to their peers.
    pub(crate) fn cut_power(&mut self, machine: MachineId, loss: PowerLoss) {
        self.network.switch_off(machine);
        for process in self.scheduler.processes_on(machine) {
            self.kill(process);
        }
        self.machines[machine.0].files.cut_power(loss, &mut self.random);
    }
}
