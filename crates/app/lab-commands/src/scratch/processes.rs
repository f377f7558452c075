//! The child processes of a scratch directory.
//!
//! Each leads a process group. So a terminal's Ctrl-C reaches this process alone, and if this process
//! is killed, the system sends SIGHUP and SIGCONT to a paused child, which ends it.

use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, ExitStatus};
use std::time::{Duration, Instant};

/// Interval at which a process is checked for its end.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Processes that were not yet waited for, so their ids are not reused. Each has the time that it
/// gets between SIGTERM and SIGKILL.
#[derive(Default, Debug)]
pub(crate) struct Processes(BTreeMap<u32, (Child, Duration)>);

impl Processes {
    /// Starts a process. Returns its id, and its stdout if that is a pipe.
    pub(crate) fn spawn(
        &mut self,
        command: &mut Command,
        grace: Duration,
    ) -> io::Result<(u32, Option<ChildStdout>)> {
        let mut child = command.process_group(0).spawn()?;
        let (id, stdout) = (child.id(), child.stdout.take());
        self.0.insert(id, (child, grace));
        Ok((id, stdout))
    }

    /// Sends a signal to a process and its group.
    pub(crate) fn signal(&self, id: u32, signal: Signal) {
        let known = i32::try_from(id).ok().filter(|_| self.0.contains_key(&id));
        if let Some(group) = known.and_then(Pid::from_raw) {
            // This fails if the processes have just ended.
            let _ = kill_process_group(group, signal);
        }
    }

    /// If the process has ended, kills the rest of its group and returns its status, once.
    pub(crate) fn take_status(&mut self, id: u32) -> Option<ExitStatus> {
        let status = self.0.get_mut(&id)?.0.try_wait().ok()??;
        self.signal(id, Signal::KILL);
        self.0.remove(&id);
        Some(status)
    }

    /// Ends a process and its group, even if they are paused, and waits for the process.
    pub(crate) fn end(&mut self, id: u32) {
        let Some(&(_, grace)) = self.0.get(&id) else { return };
        if !grace.is_zero() {
            self.signal(id, Signal::TERM);
            let asked_at = Instant::now();
            while asked_at.elapsed() < grace && self.take_status(id).is_none() {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        self.signal(id, Signal::KILL);
        if let Some((mut child, _)) = self.0.remove(&id) {
            // This fails only if it was waited for before.
            let _ = child.wait();
        }
    }

    /// Ends all processes, those with a grace period first: they may need the others for it.
    pub(super) fn end_all(&mut self) {
        let mut ids: Vec<u32> = self.0.keys().copied().collect();
        ids.sort_by_key(|id| self.0[id].1.is_zero());
        ids.into_iter().for_each(|id| self.end(id));
    }
}
