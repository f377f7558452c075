//! Shared code of `synod lock` and `synod elect`: opens a session, takes the lock, and holds it or
//! runs a command under it. `synod service` runs its command in the same way.
//!
//! # Invariants
//! The session is closed at the end, so that nobody waits for it to expire. Only after a loss of
//! the lock or a kill of this process does the cluster end it.

mod child;
mod group;
mod signals;
mod watchdog;

pub use child::{code_of, report_unstarted};
pub(crate) use group::Group;
pub use signals::{Signals, exit_code as signal_exit_code};
pub use watchdog::EndOrphan;
pub(crate) use watchdog::Watchdog;

use crate::lock::seconds_or_zero;
use clap::Args;
use serde_json::json;
use std::ffi::OsString;
use std::time::Duration;
use synod_cli::Global;
use synod_cli::connection::connect;
use synod_cli::output::{Format, Report, write};
use synod_cli::problem::Problem;
use synod_client::{Error, Guard, Hold, Session, SessionOptions};

/// Exit code: the lock was lost.
const EXIT_LOST: u8 = 122;
/// Exit code: the lock was not granted in time.
const EXIT_NOT_GRANTED: u8 = 123;
/// Exit code with a command: the cluster was unavailable, or refused.
const EXIT_NOT_ASKED: u8 = 125;

/// Flags of the session and its command.
#[derive(Args, Clone, Debug)]
pub(crate) struct SessionFlags {
    /// Seconds after which the cluster releases the lock if this process does not renew it
    #[arg(long, default_value_t = 15, value_name = "SECONDS", value_parser = clap::value_parser!(i64).range(2..=86_400))]
    ttl: i64,
    /// Seconds for which nobody else gets the lock after this process failed to renew it, 0 to 60;
    /// not with etcd
    #[arg(long, default_value_t = 0, value_name = "SECONDS", value_parser = clap::value_parser!(u32).range(0..=60))]
    lock_delay: u32,
    /// When the lock is lost: seconds between SIGTERM and SIGKILL to the command
    #[arg(long, default_value = "10", value_name = "SECONDS", value_parser = seconds_or_zero)]
    kill_after: Duration,
    /// Do not pause the command while it is unknown whether the lock is still held
    #[arg(long)]
    keep_running: bool,
    /// Let the command read the terminal; signals then go to the command alone, not to its process
    /// group
    #[arg(long)]
    foreground: bool,
}

/// What to hold, and how.
pub(crate) struct HoldRequest {
    pub(crate) name: Vec<u8>,
    pub(crate) flags: SessionFlags,
    pub(crate) command: Vec<OsString>,
}

/// Opens a session and takes the lock with `claim`. Then runs the command, or holds the lock until
/// asked to stop.
pub(crate) async fn run(
    request: HoldRequest,
    global: &Global,
    claim: impl AsyncFnOnce(Session) -> Result<Option<Guard>, Error>,
) -> Result<Report, Problem> {
    let with_command = !request.command.is_empty();
    match hold(request, global, claim).await {
        // The usual exit codes could be mistaken for the command's.
        Err(problem) if with_command => {
            let _ = problem.print(global.output);
            Ok(exit_with(EXIT_NOT_ASKED))
        }
        outcome => outcome,
    }
}

async fn hold(
    request: HoldRequest,
    global: &Global,
    claim: impl AsyncFnOnce(Session) -> Result<Option<Guard>, Error>,
) -> Result<Report, Problem> {
    let mut signals = Signals::listen()
        .map_err(|error| Problem::Usage(format!("cannot listen for signals: {error}")))?;
    let flags = &request.flags;
    let options = SessionOptions {
        ttl_seconds: flags.ttl,
        grace: Duration::from_secs(flags.ttl.unsigned_abs()),
        lock_delay_seconds: flags.lock_delay,
    };
    let session = connect(global)?.session(options).await?;
    let granted = tokio::select! {
        granted = claim(session.clone()) => granted,
        signal = signals.next() => {
            close(&session).await;
            return Ok(exit_with(signals::exit_code(signal)));
        }
    };
    let code = match granted {
        Ok(Some(guard)) if request.command.is_empty() => {
            print_sequencer(&guard, global.output);
            wait(&guard, &mut signals).await
        }
        Ok(Some(guard)) => child::run(&guard, &request, &mut signals).await,
        Ok(None) => {
            eprintln!("synod: the lock was not granted in time");
            EXIT_NOT_GRANTED
        }
        Err(error) => {
            close(&session).await;
            return Err(error.into());
        }
    };
    close(&session).await;
    Ok(exit_with(code))
}

/// Holds the lock until a signal arrives or the lock is lost. Returns the exit code.
async fn wait(guard: &Guard, signals: &mut Signals) -> u8 {
    let mut hold = Hold::Held;
    loop {
        tokio::select! {
            _ = signals.next() => return 0,
            now = guard.changed(hold) => hold = now,
        }
        print_change(hold);
        if let Hold::Lost(_) = hold {
            return EXIT_LOST;
        }
    }
}

/// Prints a change of the lock's state.
fn print_change(hold: Hold) {
    match hold {
        Hold::Held => eprintln!("synod: the lock is still held"),
        Hold::Jeopardy => {
            eprintln!("synod: no member answers; it is not known whether the lock is held");
        }
        Hold::Lost(loss) => eprintln!("synod: the lock is lost: {loss}"),
    }
}

fn print_sequencer(guard: &Guard, format: Format) {
    let sequencer = guard.sequencer();
    let line = match format {
        Format::Json => {
            let generation = sequencer.generation().0;
            json!({ "sequencer": sequencer.to_string(), "generation": generation }).to_string()
        }
        Format::Plain | Format::Table | Format::Csv => sequencer.to_string(),
    };
    // A closed pipe does not end the lock.
    let _ = write(format!("{line}\n").as_bytes());
}

async fn close(session: &Session) {
    if let Err(error) = session.close().await
        && !matches!(session.state(), synod_client::State::Expired(synod_client::End::Gone))
    {
        eprintln!("synod: cannot close the session, which lasts until it expires: {error}");
    }
}

fn exit_with(code: u8) -> Report {
    Report { exit_code: Some(code), ..Report::default() }
}
