//! `synod lock`.

mod list;

use crate::lock_session;
use crate::lock_session::{HoldRequest, SessionFlags};
use clap::Args;
use serde_json::json;
use std::ffi::OsString;
use std::time::Duration;
use synod_cli::connection::{Cluster, connect};
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::{Check, Guard, Mode, Sequencer, Session};

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod lock nightly -- ./backup.sh           wait for the lock and run the command under it
  synod lock nightly --wait 0 -- ./backup.sh  the same, but only if the lock is free now
  synod lock pool --permits 3 -- ./job        at most three holders at a time
  synod lock nightly                          print the sequencer and hold the lock until Ctrl-C
  synod lock --check \"$SYNOD_SEQUENCER\"       check whether this grant is still valid
  synod lock --list                           the holders and waiters of all locks

The command's environment has SYNOD_SEQUENCER, SYNOD_LOCK_NAME, SYNOD_LOCK_KEY and
SYNOD_LOCK_GENERATION. Pass the sequencer, a fencing token, to the resource that the lock guards,
and check it there: a command that was paused does not know that it has lost the lock.

The command is paused (SIGSTOP) while it is unknown whether the lock is still held. When the lock is
lost, the command gets SIGTERM and, after --kill-after seconds, its process group gets SIGKILL.

Exit codes with a command:
  122    the lock was lost
  123    the lock was not granted in time
  125    the cluster was unavailable, or refused
  126    the command cannot be run
  127    the command does not exist
  128+N  signal N ended the command
  other  the command's own exit code";

/// Flags of `synod lock`.
#[derive(Args, Clone, Debug)]
pub struct Lock {
    /// Name of the lock
    #[arg(required_unless_present_any = ["check", "list"])]
    name: Option<String>,
    /// Share the lock with other holders that also use --shared
    #[arg(long)]
    shared: bool,
    /// Allow this many holders at a time
    #[arg(long, value_name = "COUNT", conflicts_with = "shared", value_parser = permits)]
    permits: Option<Mode>,
    /// Seconds to wait for the lock; 0 takes it only if it is free [default: no limit]
    #[arg(long, value_name = "SECONDS", value_parser = seconds_or_zero)]
    wait: Option<Duration>,
    #[command(flatten)]
    session: SessionFlags,
    /// Print the state of the grant with this sequencer; exit code 1 unless it is valid
    #[arg(long, value_name = "SEQUENCER", conflicts_with_all = ["name", "wait", "command"])]
    check: Option<Sequencer>,
    /// Print the holders and waiters of the lock, or of all locks; exit code 1 if there are none
    #[arg(long, conflicts_with_all = ["check", "shared", "permits", "wait", "command"])]
    list: bool,
    /// Command to run while the lock is held
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

impl Lock {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        if let Some(sequencer) = &self.check {
            return check(global, sequencer).await;
        }
        let name = text::bytes(self.name.as_deref().unwrap_or_default(), global.hex)?;
        if self.list {
            return list::list(cluster, self.name.map(|_| name)).await;
        }
        let mode = self.permits.unwrap_or(if self.shared { Mode::Shared } else { Mode::Exclusive });
        let (wait, wanted) = (self.wait, name.clone());
        let claim = async move |session: Session| -> Result<Option<Guard>, synod_client::Error> {
            let lock = session.lock(&wanted).mode(mode);
            match wait {
                None => lock.acquire().await.map(Some),
                Some(Duration::ZERO) => lock.try_acquire().await,
                Some(timeout) => lock.acquire_within(timeout).await,
            }
        };
        lock_session::run(
            HoldRequest { name, flags: self.session, command: self.command },
            global,
            claim,
        )
        .await
    }
}

async fn check(global: &Global, sequencer: &Sequencer) -> Result<Report, Problem> {
    let standing = connect(global)?.check(sequencer).await?;
    let word = match standing {
        Check::Valid => "valid",
        Check::Waiting => "waiting",
        Check::Lingering => "lingering",
        Check::Superseded => "superseded",
        Check::Ended => "ended",
    };
    let name = String::from_utf8_lossy(sequencer.lock().name()).into_owned();
    Ok(Report {
        plain: format!("{word}\n").into_bytes(),
        columns: vec!["standing", "lock", "generation"],
        rows: vec![vec![word.into(), name, sequencer.generation().to_string()]],
        json: json!({ "standing": word, "sequencer": sequencer.to_string() }),
        negative: standing != Check::Valid,
        ..Report::default()
    })
}

fn permits(text: &str) -> Result<Mode, String> {
    let mode = text.parse().ok().and_then(Mode::permits);
    mode.ok_or_else(|| format!("`{text}` is not a number of permits"))
}

pub(crate) fn seconds_or_zero(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::try_from_secs_f64);
    seconds.and_then(Result::ok).ok_or_else(|| format!("`{text}` is not a number of seconds"))
}
