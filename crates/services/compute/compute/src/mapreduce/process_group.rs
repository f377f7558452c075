//! A child process and everything that it starts.

use std::io;
use std::process::ExitStatus;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use tokio::process::Child;
use tokio::signal::unix::{self, SignalKind};

/// A child process that leads a process group, which is killed when the child ends.
pub(super) struct GroupChild {
    child: Child,
    group: Pid,
    /// Arrives when any child of this process ends.
    child_signal: unix::Signal,
    ended: bool,
    reaped: bool,
}

impl GroupChild {
    pub(super) fn new(child: Child) -> io::Result<Self> {
        let number = child.id().expect("nobody has waited for it yet");
        let group = Pid::from_raw(number.cast_signed()).expect("a child's id is not zero");
        let child_signal = unix::signal(SignalKind::child())?;
        Ok(Self { child, group, child_signal, ended: false, reaped: false })
    }

    /// Waits until the child has ended, and kills the rest of its process group. That is safe only
    /// until the child is reaped, because its process id can then be reused.
    pub(super) async fn wait_end(&mut self) -> io::Result<()> {
        if !self.ended {
            while !self.is_zombie()? {
                let arrived = self.child_signal.recv().await;
                arrived.ok_or_else(|| io::Error::other("the runtime is stopping"))?;
            }
            self.ended = true;
            self.kill_group();
        }
        Ok(())
    }

    /// Whether the child has ended. Does not reap it.
    fn is_zombie(&self) -> io::Result<bool> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        Ok(waitid(WaitId::Pid(self.group), options)?.is_some())
    }

    pub(super) async fn reap(&mut self) -> io::Result<ExitStatus> {
        self.wait_end().await?;
        let status = self.child.wait().await?;
        self.reaped = true;
        Ok(status)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended
    }

    pub(super) fn kill_group(&self) {
        if !self.reaped {
            // Fails only if the group has no processes left.
            let _nobody_left = kill_process_group(self.group, Signal::KILL);
        }
    }
}

impl Drop for GroupChild {
    fn drop(&mut self) {
        self.kill_group();
    }
}
