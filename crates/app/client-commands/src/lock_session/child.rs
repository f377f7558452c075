//! Runs a command while a lock is held.
//!
//! # Invariants
//! The command is paused while it is unknown whether the lock is held. After a loss of the lock,
//! the command and its process group end before this process does. If this process is killed, they
//! end soon after it.

use super::group::Group;
use super::signals::{Signals, exit_code};
use super::watchdog::Watchdog;
use super::{EXIT_LOST, HoldRequest, print_change};
use rustix::process::Signal;
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use synod_client::{Guard, Hold};
use tokio::process::{Child, Command};

/// Exit code, as in shells: the command cannot be run.
const EXIT_CANNOT_RUN: u8 = 126;
/// Exit code, as in shells: the command does not exist.
const EXIT_NOT_FOUND: u8 = 127;

/// Runs the command to its end. Returns the exit code.
pub(super) async fn run(guard: &Guard, request: &HoldRequest, signals: &mut Signals) -> u8 {
    let program = &request.command[0];
    let mut child = match spawn(guard, request) {
        Ok(child) => child,
        Err(error) => return report_unstarted(program, &error),
    };
    let group = Group::of(&child, request.flags.foreground);
    // Ends the command only if this process is killed first.
    let _watchdog = Watchdog::start(&group, request.flags.kill_after);
    let mut hold = Hold::Held;
    loop {
        tokio::select! {
            status = child.wait() => return code_of(status),
            signal = signals.next() => {
                group.forward(signal);
                continue;
            }
            now = guard.changed(hold) => hold = now,
        }
        print_change(hold);
        match hold {
            Hold::Held => group.send(Signal::CONT),
            Hold::Jeopardy if request.flags.keep_running => {}
            Hold::Jeopardy => group.send(Signal::STOP),
            Hold::Lost(_) => {
                end(&mut child, &group, request).await;
                return EXIT_LOST;
            }
        }
    }
}

/// Says why a command did not start, and returns the exit code that shells use for it.
pub fn report_unstarted(program: &OsStr, error: &std::io::Error) -> u8 {
    eprintln!("synod: cannot run `{}`: {error}", program.to_string_lossy());
    if error.kind() == ErrorKind::NotFound { EXIT_NOT_FOUND } else { EXIT_CANNOT_RUN }
}

fn spawn(guard: &Guard, request: &HoldRequest) -> std::io::Result<Child> {
    let sequencer = guard.sequencer();
    let text = |text: String| OsString::from(text);
    let mut command = Command::new(&request.command[0]);
    command.args(&request.command[1..]).kill_on_drop(true);
    command.env("SYNOD_SEQUENCER", text(sequencer.to_string()));
    command.env("SYNOD_LOCK_NAME", OsStr::from_bytes(&request.name));
    command.env("SYNOD_LOCK_KEY", OsStr::from_bytes(sequencer.claim()));
    command.env("SYNOD_LOCK_GENERATION", text(sequencer.generation().to_string()));
    if !request.flags.foreground {
        command.process_group(0);
    }
    command.spawn()
}

/// Ends the command with SIGTERM, and after `--kill-after` its whole process group with SIGKILL.
async fn end(child: &mut Child, group: &Group, request: &HoldRequest) {
    group.send(Signal::TERM);
    // A paused process handles SIGTERM only after SIGCONT.
    group.send(Signal::CONT);
    let graceful = tokio::time::timeout(request.flags.kill_after, child.wait()).await;
    group.send(Signal::KILL);
    if graceful.is_err() {
        // This cannot hang: the process was killed.
        let _ = child.wait().await;
    }
}

/// Returns the command's exit code or, if a signal ended it, 128 plus its number, as shells do.
pub fn code_of(status: std::io::Result<ExitStatus>) -> u8 {
    let Ok(status) = status else { return EXIT_CANNOT_RUN };
    let own = status.code().and_then(|code| u8::try_from(code).ok());
    let signal = status.signal().and_then(Signal::from_named_raw);
    own.unwrap_or_else(|| signal.map_or(EXIT_CANNOT_RUN, exit_code))
}
