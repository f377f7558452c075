//! A child process and everything that it starts.

use std::io;
use std::os::fd::OwnedFd;
use std::process::ExitStatus;

use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use tokio::io::unix::AsyncFd;
use tokio::process::Child;

#[expect(
    deprecated,
    reason = "its replacement is unsafe, but an OwnedFd never changes its descriptor"
)]
fn watch(end: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::new(end)
}

/// A child process that leads a process group, which is killed when the child ends.
pub(super) struct GroupChild {
    child: Child,
    group: Pid,
    /// Readable once the child has ended, whether or not its status was read.
    end: AsyncFd<OwnedFd>,
    ended: bool,
    reaped: bool,
}

impl GroupChild {
    pub(super) fn new(child: Child) -> io::Result<Self> {
        let number = child.id().expect("nobody has waited for it yet");
        let group = Pid::from_raw(number.cast_signed()).expect("a child's id is not zero");
        let end = watch(pidfd_open(group, PidfdFlags::NONBLOCK)?)?;
        Ok(Self { child, group, end, ended: false, reaped: false })
    }

    /// Waits until the child has ended, and kills the rest of its process group. That is safe only
    /// until the child is reaped, because its process id can then be reused.
    pub(super) async fn wait_end(&mut self) -> io::Result<()> {
        if !self.ended {
            let _ready = self.end.readable().await?;
            self.ended = true;
            self.kill_group();
        }
        Ok(())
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
