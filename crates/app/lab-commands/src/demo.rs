//! `synod demo`: shows, with real processes on this machine, why a lock needs a sequencer, what
//! happens when a leader is killed, and how one commit changes keys, a znode and a file.
//!
//! # Invariants
//! Every figure that it prints was measured in that run. It leaves no process and no file behind,
//! however it ends.

mod cluster;
mod lock_file;
mod paused;
mod printer;
mod shared_work;
mod shop;
mod story;
mod workers;
mod writers;

pub use workers::{WorkFlags, run as work};

use crate::dev::Failed;
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use std::{fs, io, thread};
use synod_cli::exit::{Exit, fail};
use synod_cli::signals::StopRequests;
use tempfile::TempDir;
use tokio::runtime::Builder;

/// Notes for the help of `synod demo`.
pub const HELP: &str = "\
Starts three clusters of three nodes, one after the other, on free ports of loopback, with their data
in a temporary directory, and removes everything at the end. Takes less than a minute.

Exit codes:
  0    the results are as described
  1    they are not, or an error occurred
  130  stopped with Ctrl-C";

/// Exit code after SIGINT, as in shells.
const INTERRUPTED: u8 = 130;

/// The flags of `synod demo`: none.
#[derive(Args, Clone, Debug)]
pub struct DemoFlags {}

/// Number of attempts to remove the directory: a killed node may still use it for a moment.
const REMOVE_ATTEMPTS_MAX: u32 = 200;
/// Pause between these attempts.
const REMOVE_PAUSE: Duration = Duration::from_millis(5);

/// Runs the demonstration.
pub fn run(_: &DemoFlags) -> ExitCode {
    match in_a_directory() {
        Ok(code) => code,
        Err(Failed { exit, text }) => fail(exit, &text),
    }
}

fn in_a_directory() -> Result<ExitCode, Failed> {
    let cannot = |error: io::Error| Failed::new(Exit::Other, format!("cannot start: {error}"));
    let directory = TempDir::with_prefix("synod-demo-").map_err(cannot)?;
    let runtime = Builder::new_multi_thread().enable_all().build().map_err(cannot)?;
    let outcome = runtime.block_on(until_asked_to_stop(directory.path()));
    // This also ends all child processes.
    drop(runtime);
    remove(directory.keep());
    outcome
}

fn remove(directory: PathBuf) {
    for _ in 0..REMOVE_ATTEMPTS_MAX {
        match fs::remove_dir_all(&directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => thread::sleep(REMOVE_PAUSE),
            _ => return,
        }
    }
    eprintln!("{} could not be removed", directory.display());
}

async fn until_asked_to_stop(directory: &Path) -> Result<ExitCode, Failed> {
    let mut requests = StopRequests::listen(false)
        .map_err(|error| Failed::new(Exit::Other, format!("signals: {error}")))?;
    tokio::select! {
        result = story::run(directory) => {
            result.map(|as_expected| ExitCode::from(u8::from(!as_expected)))
        }
        // This drops the demonstration's future, which ends its child processes.
        () = requests.next() => {
            eprintln!("stopped");
            Ok(ExitCode::from(INTERRUPTED))
        }
    }
}
