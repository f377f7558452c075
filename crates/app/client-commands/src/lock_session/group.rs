//! Sends signals to a command: to its process group or, with `--foreground`, to the command alone.

use rustix::process::{
    Pid, Signal, kill_process, kill_process_group, test_kill_process, test_kill_process_group,
};
use tokio::process::Child;

/// A command and its process group.
pub(crate) struct Group {
    pub(super) leader: Option<Pid>,
    pub(super) foreground: bool,
}

impl Group {
    pub(crate) fn of(child: &Child, foreground: bool) -> Self {
        let leader = child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        Self { leader, foreground }
    }

    /// Forwards a signal, unless the terminal has sent it to the foreground command, too.
    pub(crate) fn forward(&self, signal: Signal) {
        let from_terminal = signal == Signal::INT || signal == Signal::QUIT;
        if !(self.foreground && from_terminal) {
            self.send(signal);
        }
    }

    /// Sends a signal to the command alone.
    pub(crate) fn send_to_leader(&self, signal: Signal) {
        Self { leader: self.leader, foreground: true }.send(signal);
    }

    pub(super) fn send(&self, signal: Signal) {
        let Some(leader) = self.leader else { return };
        // This fails if the processes have ended already.
        let _ = match self.foreground {
            true => kill_process(leader, signal),
            false => kill_process_group(leader, signal),
        };
    }

    /// Returns whether any of the processes is alive.
    pub(super) fn lives(&self) -> bool {
        let Some(leader) = self.leader else { return false };
        match self.foreground {
            true => test_kill_process(leader).is_ok(),
            false => test_kill_process_group(leader).is_ok(),
        }
    }
}
