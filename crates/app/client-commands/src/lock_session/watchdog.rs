//! A watchdog process that ends a command if its lock's holder was killed.
//!
//! A process that gets SIGKILL cannot end its command. So a second process reads from a pipe that
//! the holder keeps open. When the pipe closes, the holder is gone, and the watchdog ends the
//! command as the holder would have.

use super::group::Group;
use crate::lock::seconds_or_zero;
use clap::Args;
use rustix::process::{Pid, Signal};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

/// Interval at which the watchdog checks whether the command has ended. It is not the command's
/// parent, so it cannot wait for it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Arguments of the watchdog process.
#[derive(Args, Clone, Debug)]
pub struct EndOrphan {
    /// Process id of the command, which leads a process group
    process: i32,
    /// Seconds between SIGTERM and SIGKILL
    #[arg(value_parser = seconds_or_zero)]
    kill_after: Duration,
    /// Signal the process alone, not its group
    #[arg(long)]
    alone: bool,
}

impl EndOrphan {
    /// Waits until the holder has gone, and ends the command.
    pub fn run(&self) -> ExitCode {
        let group = Group { leader: Pid::from_raw(self.process), foreground: self.alone };
        // The holder writes nothing, so this returns when the pipe closes.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        group.send(Signal::TERM);
        // A paused process handles SIGTERM only after SIGCONT.
        group.send(Signal::CONT);
        let terminated_at = Instant::now();
        while group.lives() && terminated_at.elapsed() < self.kill_after {
            std::thread::sleep(POLL_INTERVAL);
        }
        group.send(Signal::KILL);
        ExitCode::SUCCESS
    }
}

/// The holder's handle of the watchdog process, which is killed when this is dropped.
pub(crate) struct Watchdog(Child);

impl Watchdog {
    /// Starts a watchdog. Returns `None` on failure: the command can run without one, and resources
    /// that check the sequencer stay protected.
    pub(crate) fn start(group: &Group, kill_after: Duration) -> Option<Self> {
        let process = group.leader?.as_raw_nonzero().to_string();
        let mut command = Command::new(std::env::current_exe().ok()?);
        command.args(["end-orphan", &process, &kill_after.as_secs_f64().to_string()]);
        if group.foreground {
            command.arg("--alone");
        }
        // A process group of its own, so that signals to this process's group do not end it.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        match command.spawn() {
            Ok(child) => Some(Self(child)),
            Err(error) => {
                eprintln!("synod: the command will not end if this process is killed: {error}");
                None
            }
        }
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // Before the pipe closes, which would end the command.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
