//! Simulated machines and their processes, and the faults that a test can cause there.

use crate::call::{CURRENT, Call, Caller};
use crate::connection::Connection;
use crate::kernel::{
    DiskImage, DiskState, Hardware, Link, MachineId, MachineState, PowerLoss, ProcessId, Stalls,
    Usage, Wait, network,
};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::thread;

/// A machine with an address, a disk and clocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Machine(MachineId);

impl Machine {
    /// Adds a machine with an empty disk. Its name resolves to its address.
    #[must_use]
    pub fn new(name: &str, hardware: Hardware) -> Self {
        Self(Call::begin().add_machine(name, hardware))
    }

    /// The machine of the calling thread.
    #[must_use]
    pub fn current() -> Self {
        Self(Call::begin().caller.machine)
    }

    /// Its address beside that of loopback.
    #[must_use]
    pub fn address(self) -> Ipv4Addr {
        network::address_of(self.0)
    }

    fn with<T>(self, work: impl FnOnce(&mut MachineState) -> T) -> T {
        work(&mut Call::begin().machines[self.0.0])
    }

    /// Starts a process, and first the machine if it has no power. When `main` returns, the process ends with all its threads.
    pub fn spawn<T: Send + 'static>(self, main: impl FnOnce() -> T + Send + 'static) -> Process<T> {
        let id = {
            let mut call = Call::begin();
            call.network.switch_on(self.0);
            call.scheduler.add_process(self.0)
        };
        let result = Arc::new(Mutex::new(None));
        let process = Process { id, result: Arc::clone(&result) };
        let run = move || {
            let returned = main();
            *result.lock().expect("no holder panics") = Some(returned);
            let mut call = Call::begin();
            let thread = call.caller.thread;
            // This thread still has to end by itself.
            call.scheduler.thread(thread).process = ProcessId(0);
            call.kill(id);
        };
        let thread = thread::Builder::new().name("main".to_owned());
        let started = as_caller(
            |caller| Caller { process: id, machine: self.0, ..caller },
            || thread.spawn(run),
        );
        started.expect("the real system has a thread");
        process
    }

    /// Runs `work` on the calling thread with the files and the clocks of this machine, whatever the state of its disk.
    pub fn visit<T>(self, work: impl FnOnce() -> T) -> T {
        as_caller(|caller| Caller { machine: self.0, is_visitor: true, ..caller }, work)
    }

    /// Ends its processes, and loses unsynced changes of files. It is silent until it starts another process.
    pub fn cut_power(self, loss: PowerLoss) {
        Call::begin().cut_power(self.0, loss);
    }

    /// Changes how its disk behaves.
    pub fn set_disk(self, disk: DiskState) {
        let mut call = Call::begin();
        call.machines[self.0.0].files.disk = disk;
        call.scheduler.wake_all(Wait::Disk(self.0));
    }

    /// Lets another program fill its disk until at most so much is free. `None` removes that program's files.
    pub fn fill_disk(self, free_bytes: Option<u64>) {
        self.with(|machine| {
            machine.files.foreign_bytes = 0;
            let now_free = machine.files.free_bytes();
            machine.files.foreign_bytes = now_free.saturating_sub(free_bytes.unwrap_or(u64::MAX));
        });
    }

    /// Copies its files, including unsynced changes.
    #[must_use]
    pub fn copy_disk(self) -> DiskImage {
        self.with(|machine| machine.files.image())
    }

    /// Replaces its files. It must have no process.
    pub fn restore_disk(self, image: DiskImage) {
        self.with(|machine| machine.files.restore(image));
    }

    /// Sets by how much its wall clock is ahead.
    pub fn set_wall_offset_ms(self, offset_ms: i64) {
        self.with(|machine| machine.clock.wall_offset_ms = offset_ms);
    }

    /// Lets its threads stall, or no longer.
    pub fn set_stalls(self, stalls: Option<Stalls>) {
        self.with(|machine| machine.stalls = stalls);
    }

    /// Changes the path from this machine to another one.
    pub fn set_link(self, to: Self, link: Link) {
        Call::begin().network.set_link(self.0, to.0, link);
    }

    /// What its processes have asked of it so far.
    #[must_use]
    pub fn usage(self) -> Usage {
        self.with(|machine| machine.usage)
    }

    /// Its established connections.
    #[must_use]
    pub fn connections(self) -> Vec<Connection> {
        let call = Call::begin();
        let streams = call.network.streams_of(self.0);
        streams.map(|(socket, local, remote)| Connection { socket, local, remote }).collect()
    }
}

fn as_caller<T>(change: impl FnOnce(Caller) -> Caller, work: impl FnOnce() -> T) -> T {
    let caller = Call::begin().caller;
    CURRENT.set(Some(change(caller)));
    let result = work();
    CURRENT.set(Some(caller));
    result
}

/// A process whose main function returns a `T`. Dropping this does not end it.
#[derive(Debug)]
pub struct Process<T> {
    id: ProcessId,
    result: Arc<Mutex<Option<T>>>,
}

impl<T> Process<T> {
    /// Ends it as `kill -9` does: its sockets close, and its unsynced writes stay in the page cache.
    pub fn kill(&self) {
        Call::begin().kill(self.id);
    }

    /// Stops it as `SIGSTOP` does. Its machine still accepts connections and bytes for it.
    pub fn pause(&self) {
        Call::begin().scheduler.pause(self.id, None);
    }

    /// Stops only its threads with this name, of which Linux keeps 15 bytes.
    pub fn pause_threads(&self, name: &str) {
        Call::begin().scheduler.pause(self.id, Some(name.into()));
    }

    /// Lets it continue after a pause.
    pub fn resume(&self) {
        Call::begin().scheduler.resume(self.id);
    }

    /// Whether it has returned, was killed, or has lost its power.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        Call::begin().scheduler.process(self.id).has_ended
    }

    /// What its main function has returned, once.
    pub fn take_result(&self) -> Option<T> {
        self.result.lock().expect("no holder panics").take()
    }
}
