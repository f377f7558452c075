//! Processes and threads: which of them can run, and what the others wait for.

use super::{MachineId, Object, ProcessId, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;
use synod_random::SplitMix64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct ThreadId(pub(crate) u64);

/// Single threads of a machine stop in the middle of their work, while the others go on.
#[derive(Clone, Copy, Debug)]
pub struct Stalls {
    /// One in so many system calls is followed by a stall.
    pub one_in: u64,
    /// The longest stall. Most are much shorter.
    pub longest: Duration,
}

/// What a thread waits for, beside its timer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Wait {
    /// The futex at this address.
    Futex(usize),
    Object(Object),
    End(ThreadId),
    Disk(MachineId),
}

/// The permission of a real thread to run.
#[derive(Default)]
pub(crate) struct Turn {
    is_given: Mutex<bool>,
    given: Condvar,
}

impl Turn {
    pub(crate) fn give(&self) {
        *self.is_given.lock().expect("no holder panics") = true;
        self.given.notify_one();
    }

    pub(crate) fn take(&self) {
        let is_given = self.is_given.lock().expect("no holder panics");
        *self.given.wait_while(is_given, |is_given| !*is_given).expect("no holder panics") = false;
    }
}

pub(crate) struct Thread {
    pub(crate) process: ProcessId,
    pub(crate) turn: Arc<Turn>,
    /// Its `pthread_t`, by which others join it.
    pub(crate) handle: Option<libc::pthread_t>,
    /// Whether its timer has ended its last wait.
    pub(crate) has_timed_out: bool,
    pub(crate) name: Vec<u8>,
    wait: Option<Wait>,
    timer: Option<Time>,
}

pub(crate) struct ProcessState {
    pub(crate) machine: MachineId,
    pub(crate) has_ended: bool,
    pause: Option<Pause>,
}

struct Pause {
    /// The name of the threads that are paused, unless all are.
    only: Option<Vec<u8>>,
    /// Those that would run.
    ready: Vec<ThreadId>,
}

impl Pause {
    fn holds(&self, thread: &Thread) -> bool {
        self.only.as_ref().is_none_or(|name| *name == thread.name)
    }
}

#[derive(Default)]
pub(crate) struct Scheduler {
    processes: Vec<ProcessState>,
    threads: BTreeMap<ThreadId, Thread>,
    threads_started: u64,
    ready: Vec<ThreadId>,
    /// Nothing iterates over it, because addresses determine its order.
    waiting: BTreeMap<Wait, VecDeque<ThreadId>>,
    timers: BTreeSet<(Time, ThreadId)>,
}

impl Scheduler {
    pub(crate) fn add_process(&mut self, machine: MachineId) -> ProcessId {
        self.processes.push(ProcessState { machine, has_ended: false, pause: None });
        ProcessId(self.processes.len() - 1)
    }

    pub(crate) fn process(&self, process: ProcessId) -> &ProcessState {
        &self.processes[process.0]
    }

    pub(crate) fn processes_on(&self, machine: MachineId) -> Vec<ProcessId> {
        let all = (0..self.processes.len()).map(ProcessId);
        all.filter(|process| self.process(*process).machine == machine).collect()
    }

    /// Adds a thread that neither is ready nor waits.
    pub(crate) fn add_thread(&mut self, process: ProcessId) -> ThreadId {
        self.threads_started += 1;
        let id = ThreadId(self.threads_started);
        let turn = Arc::default();
        let thread = Thread {
            process,
            turn,
            handle: None,
            has_timed_out: false,
            name: Vec::new(),
            wait: None,
            timer: None,
        };
        self.threads.insert(id, thread);
        id
    }

    pub(crate) fn thread(&mut self, id: ThreadId) -> &mut Thread {
        self.threads.get_mut(&id).expect("nothing refers to a thread that has ended")
    }

    pub(crate) fn thread_with_handle(&self, handle: libc::pthread_t) -> Option<ThreadId> {
        self.threads.iter().find(|(_, thread)| thread.handle == Some(handle)).map(|(id, _)| *id)
    }

    /// Removes the running thread.
    pub(crate) fn end_thread(&mut self, id: ThreadId) {
        self.threads.remove(&id);
        self.wake_all(Wait::End(id));
    }

    pub(crate) fn make_ready(&mut self, id: ThreadId) {
        let thread = &self.threads[&id];
        match &mut self.processes[thread.process.0].pause {
            Some(pause) if pause.holds(thread) => pause.ready.push(id),
            _ => self.ready.push(id),
        }
    }

    /// Lets the running thread wait. Without `wait` and `timer`, it never runs again.
    pub(crate) fn block(&mut self, id: ThreadId, wait: Option<Wait>, timer: Option<Time>) {
        let thread = self.thread(id);
        thread.wait = wait;
        thread.timer = timer;
        thread.has_timed_out = false;
        if let Some(wait) = wait {
            self.waiting.entry(wait).or_default().push_back(id);
        }
        if let Some(timer) = timer {
            self.timers.insert((timer, id));
        }
    }

    fn end_wait(&mut self, id: ThreadId) {
        if let Some(timer) = self.thread(id).timer.take() {
            self.timers.remove(&(timer, id));
        }
        if let Some(wait) = self.thread(id).wait.take() {
            let waiters = self.waiting.get_mut(&wait).expect("a thread that waits is listed");
            waiters.retain(|other| *other != id);
            if waiters.is_empty() {
                self.waiting.remove(&wait);
            }
        }
    }

    /// Wakes the thread that has waited longest.
    pub(crate) fn wake_one(&mut self, wait: Wait) -> Option<ThreadId> {
        let id = *self.waiting.get(&wait)?.front()?;
        self.end_wait(id);
        self.make_ready(id);
        Some(id)
    }

    pub(crate) fn wake_all(&mut self, wait: Wait) {
        while self.wake_one(wait).is_some() {}
    }

    pub(crate) fn next_timer(&self) -> Option<Time> {
        self.timers.first().map(|(timer, _)| *timer)
    }

    pub(crate) fn expire_timers(&mut self, now: Time) {
        while let Some(&(timer, id)) = self.timers.first()
            && timer <= now
        {
            self.end_wait(id);
            self.thread(id).has_timed_out = true;
            self.make_ready(id);
        }
    }

    /// Takes any thread that can run.
    pub(crate) fn take_ready(&mut self, random: &mut SplitMix64) -> Option<ThreadId> {
        if self.ready.is_empty() {
            return None;
        }
        let index = random.below(self.ready.len() as u64) as usize;
        Some(self.ready.swap_remove(index))
    }

    /// Takes this thread. Returns `false` if it cannot run.
    pub(crate) fn take(&mut self, id: ThreadId) -> bool {
        let index = self.ready.iter().rposition(|other| *other == id);
        index.map(|index| self.ready.swap_remove(index)).is_some()
    }

    /// Replaces an earlier pause.
    pub(crate) fn pause(&mut self, process: ProcessId, only: Option<Vec<u8>>) {
        self.resume(process);
        let mut pause = Pause { only, ready: Vec::new() };
        let is_held = |id: &mut ThreadId| {
            let thread = &self.threads[id];
            thread.process == process && pause.holds(thread)
        };
        pause.ready = self.ready.extract_if(.., is_held).collect();
        self.processes[process.0].pause = Some(pause);
    }

    pub(crate) fn resume(&mut self, process: ProcessId) {
        let pause = self.processes[process.0].pause.take();
        self.ready.extend(pause.into_iter().flat_map(|pause| pause.ready));
    }

    /// Forgets all threads of a process. The running thread must not be among them.
    pub(crate) fn kill(&mut self, process: ProcessId) {
        self.pause(process, None);
        self.processes[process.0].pause = None;
        self.processes[process.0].has_ended = true;
        let own = self.threads.iter().filter(|(_, thread)| thread.process == process);
        for id in own.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end_wait(id);
            self.threads.remove(&id);
        }
    }
}
