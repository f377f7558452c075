//! Runs two worker processes that increment one number, and counts lost updates.

use super::printer::Printer;
use super::{Failed, lock_file, shared_work};
use clap::{Args, ValueEnum};
use rustix::process::{Pid, Signal, kill_process_group};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use synod_cli::exit::Exit;
use tokio::io::AsyncReadExt;
use tokio::process::{Child, Command};
use tokio::task::{JoinError, JoinSet};

const WORKERS: u32 = 2;
/// Number of increments of each worker.
pub(super) const TURNS: u32 = 60;
/// Interval at which the progress line is redrawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// Time limit for one increment. Longer than a lock's session lives and an election takes.
const TURN_TIMEOUT: Duration = Duration::from_secs(60);

/// Flags of a worker process. Only `synod demo` starts it.
#[derive(Args, Clone, Debug)]
pub struct WorkFlags {
    /// What the worker does
    #[arg(value_enum)]
    kind: Kind,
    /// The file that holds the number
    number: PathBuf,
    /// lock-file: number of increments; add-one: number of this increment
    turns: u32,
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    /// Increments the number repeatedly, each time under a lock file
    LockFile,
    /// Increments the number once; the caller holds the lock
    AddOne,
}

/// Runs a worker.
pub fn run(flags: &WorkFlags) -> ExitCode {
    let done = match flags.kind {
        Kind::LockFile => lock_file::work(&flags.number, flags.turns),
        Kind::AddOne => shared_work::add_one(&flags.number, flags.turns),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => synod_cli::exit::fail(Exit::Other, &format!("a worker failed: {error}")),
    }
}

/// The result of all workers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tally {
    /// Number of increments.
    pub(super) added: u64,
    /// Final value of the number.
    pub(super) number: u64,
}

impl Tally {
    pub(super) fn lost(self) -> u64 {
        self.added - self.number
    }
}

/// Runs workers that use a lock file.
pub(super) async fn with_lock_file(
    directory: &Path,
    printer: &mut Printer,
) -> Result<Tally, Failed> {
    let number = fresh_number(directory, "lock-file")?;
    let worker = || {
        let mut command = program()?;
        command.args(["demo-work", "lock-file"]).arg(&number).arg(TURNS.to_string());
        spawn(&mut command)
    };
    let workers = (0..WORKERS).map(|_| worker()).collect::<Result<Vec<_>, _>>()?;
    all_end(workers, &number, printer).await
}

/// Runs workers that make each increment under `synod lock`.
pub(super) async fn with_synod_lock(
    directory: &Path,
    endpoints: &str,
    printer: &mut Printer,
) -> Result<Tally, Failed> {
    let number = fresh_number(directory, "synod-lock")?;
    let own = std::env::current_exe().map_err(cannot_start)?;
    let own = own.to_string_lossy().into_owned();
    let file = number.to_string_lossy().into_owned();
    // A shell loop, as a user would write it.
    let text = "for turn in $(seq \"$3\"); do \
                \"$1\" --endpoints \"$4\" --timeout 30 lock demo/number -- \
                \"$1\" demo-work add-one \"$2\" \"$turn\" || exit 1; done";
    let worker = || {
        let mut command = Command::new("sh");
        command.args(["-c", text, "worker", &own, &file, &TURNS.to_string(), endpoints]);
        spawn(&mut command)
    };
    let workers = (0..WORKERS).map(|_| worker()).collect::<Result<Vec<_>, _>>()?;
    all_end(workers, &number, printer).await
}

fn fresh_number(directory: &Path, name: &str) -> Result<PathBuf, Failed> {
    let path = directory.join(name);
    fs::write(&path, "0\n").map_err(cannot_start)?;
    Ok(path)
}

pub(super) fn program() -> Result<Command, Failed> {
    Ok(Command::new(std::env::current_exe().map_err(cannot_start)?))
}

fn spawn(command: &mut Command) -> Result<Worker, Failed> {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    // A process group of its own can be killed as a whole.
    quiet.process_group(0).spawn().map_err(cannot_start).map(Worker)
}

/// A worker's process and its children. All are killed when it is dropped.
struct Worker(Child);

impl Worker {
    /// Waits until the worker has ended. Returns its status and what it wrote to stderr.
    async fn output(mut self) -> std::io::Result<(ExitStatus, String)> {
        let mut log = String::new();
        if let Some(mut stderr) = self.0.stderr.take() {
            stderr.read_to_string(&mut log).await?;
        }
        Ok((self.0.wait().await?, log))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let group = self.0.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        if let Some(group) = group {
            // This fails if the group has just ended.
            let _ended = kill_process_group(group, Signal::KILL);
        }
    }
}

fn cannot_start(error: std::io::Error) -> Failed {
    Failed::new(Exit::Other, format!("cannot start a worker: {error}"))
}

async fn all_end(
    workers: Vec<Worker>,
    number: &Path,
    printer: &mut Printer,
) -> Result<Tally, Failed> {
    let added = u64::from(WORKERS * TURNS);
    let mut ends = JoinSet::new();
    for worker in workers {
        ends.spawn(worker.output());
    }
    let mut draw = tokio::time::interval(REDRAW_INTERVAL);
    let (mut seen, mut changed_at) = (0, Instant::now());
    loop {
        tokio::select! {
            ended = ends.join_next() => match ended {
                Some(ended) => succeeded(ended)?,
                None => break,
            },
            _ = draw.tick() => {
                let so_far = usize::try_from(read(number)).unwrap_or(usize::MAX);
                if so_far != seen {
                    (seen, changed_at) = (so_far, Instant::now());
                } else if changed_at.elapsed() > TURN_TIMEOUT {
                    return Err(failed(&format!("the number stays at {so_far}")));
                }
                let all = usize::try_from(added).unwrap_or(usize::MAX);
                printer.progress(&format!("{so_far} of {all}"), so_far, all);
            }
        }
    }
    Ok(Tally { added, number: read(number) })
}

fn succeeded(
    ended: Result<std::io::Result<(ExitStatus, String)>, JoinError>,
) -> Result<(), Failed> {
    let output = ended.map_err(|error| failed(&error.to_string()))?;
    let (status, log) = output.map_err(|error| failed(&error.to_string()))?;
    match status.success() {
        true => Ok(()),
        false => Err(failed(&format!("{status}: {}", log.trim()))),
    }
}

pub(super) fn failed(why: &str) -> Failed {
    Failed::new(Exit::Other, format!("a worker failed: {why}"))
}

/// Returns the number in a file, or 0 if it cannot be read.
fn read(number: &Path) -> u64 {
    fs::read_to_string(number).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}
