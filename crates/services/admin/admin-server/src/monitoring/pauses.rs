//! Measures for how long this process cannot run.
//!
//! A thread that only sleeps wakes late if the process is stopped, throttled or swapped out. It hardly notices competition for CPUs,
//! since schedulers prefer threads that have slept: the kernel's count of the core thread's time in the run queue shows that.

use super::measurements::Process;
use std::fs::{read_dir, read_to_string};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// How long the thread sleeps at a time.
const SLEEP: Duration = Duration::from_millis(10);

/// From this delay on it is a pause. A busy scheduler delays by less, and a CPU quota of a container by up to 100 ms.
const PAUSE_MIN: Duration = Duration::from_millis(40);

/// From this mean wait on, the time in the run queue counts. A node that shares its cores and serves well waits for half of the time, too,
/// but for only 0.2 ms each time: it uses spare CPU time for smaller batches.
const MEAN_WAIT_MIN: Duration = Duration::from_millis(1);

/// The name of the thread that runs consensus, as `/proc` has it.
const CORE_THREAD: &str = "synod-core\n";

/// Measures until it is stopped or dropped.
pub(super) struct PauseProbe {
    running: mpsc::Sender<()>,
    result: oneshot::Receiver<Process>,
}

impl PauseProbe {
    pub(super) fn start() -> Self {
        let ((running, stopped), (done, result)) = (mpsc::channel(), oneshot::channel());
        let thread = std::thread::Builder::new().name("synod-pauses".to_owned());
        // Without a thread, the result says that there were no pauses.
        let _ = thread.spawn(move || done.send(probe(&stopped)));
        Self { running, result }
    }

    pub(super) async fn stop(self) -> Process {
        drop(self.running);
        self.result.await.unwrap_or_default()
    }
}

fn probe(stopped: &mpsc::Receiver<()>) -> Process {
    let (mut process, queued_before) = (Process::default(), Waits::read());
    let (mut woken, mut is_running) = (Instant::now(), true);
    while is_running {
        is_running = stopped.recv_timeout(SLEEP) == Err(RecvTimeoutError::Timeout);
        let asleep = std::mem::replace(&mut woken, Instant::now());
        let delay = (woken - asleep).saturating_sub(SLEEP);
        if delay >= PAUSE_MIN {
            let delay = delay.as_millis() as u64;
            process.pauses += 1;
            process.paused_milliseconds += delay;
            process.longest_pause_milliseconds = process.longest_pause_milliseconds.max(delay);
        }
    }
    let queued = Waits::read().zip(queued_before).map(|(now, then)| now.long_since(then));
    Process { run_queue_milliseconds: queued.unwrap_or_default().as_millis() as u64, ..process }
}

/// The core thread's time in the run queue, and how often it got a CPU.
#[derive(Clone, Copy)]
struct Waits {
    nanoseconds: u64,
    count: u64,
}

impl Waits {
    /// `None` if the system has no `schedstat`.
    fn read() -> Option<Self> {
        let mut threads = read_dir("/proc/self/task").ok()?.flatten().map(|entry| entry.path());
        let core =
            threads.find(|it| read_to_string(it.join("comm")).is_ok_and(|it| it == CORE_THREAD))?;
        Self::parse(&read_to_string(core.join("schedstat")).ok()?)
    }

    fn parse(schedstat: &str) -> Option<Self> {
        let mut fields = schedstat.split_whitespace().skip(1).map(|it| it.parse().ok());
        Some(Self { nanoseconds: fields.next()??, count: fields.next()?? })
    }

    /// The time waited since `earlier`, or zero if the waits were short.
    fn long_since(self, earlier: Self) -> Duration {
        let waited = self.nanoseconds.saturating_sub(earlier.nanoseconds);
        let mean = waited / self.count.saturating_sub(earlier.count).max(1);
        let is_long = Duration::from_nanos(mean) >= MEAN_WAIT_MIN;
        if is_long { Duration::from_nanos(waited) } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_waits_for_a_cpu_count() {
        let earlier = Waits::parse("7 1000000000 100\n").unwrap();
        let waited = |schedstat| Waits::parse(schedstat).unwrap().long_since(earlier);
        assert_eq!(waited("9 7000000000 30100\n"), Duration::ZERO);
        assert_eq!(waited("9 7000000000 6100\n"), Duration::from_secs(6));
        assert_eq!(waited("9 1000000000 100\n"), Duration::ZERO);
    }
}
