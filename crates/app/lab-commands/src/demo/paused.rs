//! Pauses a lock holder until its lease has expired, and checks what its late write does.

use super::Failed;
use super::printer::Printer;
use super::workers::failed;
use rustix::process::{Pid, Signal, kill_process};
use std::process::Stdio;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// Time to live of the paused holder's session, in seconds. The demonstration waits for it to expire.
const PAUSED_TTL_SECONDS: u64 = 2;
/// Time limit for each step. Longer than a session lives and an election takes.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Interval at which the progress line is redrawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// Expected number of redraws.
const DRAWS: usize = 40;

/// The script of a lock holder. It prints its process id and sequencer and writes a value, and
/// another one when it reads a line. It writes each value to two keys: to `checked` only if its
/// claim still exists, to `unchecked` always. It ignores SIGTERM, like a program that is busy.
/// Writes have ids, so that they are retried after an election.
const HOLDER: &str = r#"
trap '' TERM
txn() { "$synod" --endpoints "$endpoints" --timeout 30 txn "$@" >&2; }
write() {
    txn --id "unchecked-$1" --then "put demo/$protocol/unchecked $1" || exit 1
    txn --id "checked-$1" \
        --if "created($SYNOD_LOCK_KEY) = $SYNOD_LOCK_GENERATION" \
        --then "put demo/$protocol/checked $1"
    case $? in 0) echo done;; 1) echo refused;; *) exit 1;; esac
}
echo "holds $$ $SYNOD_SEQUENCER"
write "$1"
[ "$#" -lt 2 ] || { read -r _; write "$2"; }
"#;

/// The result.
pub(super) struct Measured {
    /// The sequencers of the paused holder and of the next one.
    pub(super) sequencers: [String; 2],
    /// Time from the pause until the next holder got the lock.
    pub(super) waited: Duration,
    /// Whether the late write was refused.
    pub(super) refused: bool,
    /// Final value of the key that is written conditionally.
    pub(super) checked: String,
    /// Final value of the key that is written unconditionally.
    pub(super) unchecked: String,
}

/// Runs the experiment.
pub(super) async fn run(
    endpoints: &str,
    protocol: &str,
    printer: &mut Printer,
) -> Result<Measured, Failed> {
    let target = Target { endpoints, protocol };
    let mut first = target.holder(PAUSED_TTL_SECONDS, &["first", "late"])?;
    let (first_shell, first_sequencer) = first.holds().await?;
    first.expect("done").await?;
    let processes = [first_shell, first.process()?];
    signal(&processes, Signal::STOP)?;
    let paused = Instant::now();
    let mut second = target.holder(TIMEOUT.as_secs(), &["second"])?;
    let granted = second.holds();
    let (_, second_sequencer) = while_drawing(printer, granted).await?;
    let waited = paused.elapsed();
    second.expect("done").await?;
    second.ends().await?;
    first.write_again().await?;
    // `synod lock` stays stopped: it would notice the loss and end the worker.
    signal(&[first_shell], Signal::CONT)?;
    let late = first.line().await?;
    Ok(Measured {
        sequencers: [first_sequencer, second_sequencer],
        waited,
        refused: late == "refused",
        checked: target.value("checked").await?,
        unchecked: target.value("unchecked").await?,
    })
}

async fn while_drawing<T>(
    printer: &mut Printer,
    work: impl Future<Output = Result<T, Failed>>,
) -> Result<T, Failed> {
    tokio::pin!(work);
    let mut draw = tokio::time::interval(REDRAW_INTERVAL);
    let mut drawn = 0;
    loop {
        tokio::select! {
            done = &mut work => return done,
            _ = draw.tick() => {
                printer.progress("the second worker waits for the lock", drawn, DRAWS);
                drawn += 1;
            }
        }
    }
}

struct Target<'a> {
    endpoints: &'a str,
    protocol: &'a str,
}

impl Target<'_> {
    fn synod(&self) -> Result<Command, Failed> {
        let mut command = Command::new(std::env::current_exe().map_err(cannot)?);
        let timeout = TIMEOUT.as_secs().to_string();
        command.args(["--endpoints", self.endpoints, "--timeout", &timeout]).kill_on_drop(true);
        Ok(command)
    }

    /// Starts a process that takes the lock and writes these values.
    fn holder(&self, ttl_seconds: u64, values: &[&str]) -> Result<Holder, Failed> {
        let own = std::env::current_exe().map_err(cannot)?;
        let lock = format!("demo/{}/paused", self.protocol);
        let mut command = self.synod()?;
        command
            .args([
                "lock",
                "--ttl",
                &ttl_seconds.to_string(),
                &lock,
                "--",
                "sh",
                "-c",
                HOLDER,
                "holder",
            ])
            .args(values)
            .env("synod", own)
            .env("endpoints", self.endpoints)
            .env("protocol", self.protocol)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().map_err(cannot)?;
        let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        Ok(Holder { child, lines, shell: None })
    }

    async fn value(&self, key: &str) -> Result<String, Failed> {
        let mut command = self.synod()?;
        let key = format!("demo/{}/{key}", self.protocol);
        let output = command.args(["get", &key]).output().await.map_err(cannot)?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

/// A process of `synod lock` and the shell that it runs.
struct Holder {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    shell: Option<Pid>,
}

impl Drop for Holder {
    /// Kills the shell, which may be stopped and ignores SIGTERM.
    fn drop(&mut self) {
        if let Some(shell) = self.shell.filter(|_| self.child.id().is_some()) {
            // This fails if it has ended already.
            let _ended = kill_process(shell, Signal::KILL);
        }
    }
}

impl Holder {
    /// Waits until the lock is granted. Returns the shell's process and the sequencer.
    async fn holds(&mut self) -> Result<(Pid, String), Failed> {
        let line = self.line().await?;
        let mut words = line.split(' ').skip(1);
        let process = words.next().and_then(|it| it.parse().ok()).and_then(Pid::from_raw);
        match (process, words.next()) {
            (Some(process), Some(sequencer)) => {
                self.shell = Some(process);
                Ok((process, sequencer.to_owned()))
            }
            _ => Err(failed(&format!("unexpected output {line:?}"))),
        }
    }

    fn process(&self) -> Result<Pid, Failed> {
        let id = self.child.id().and_then(|id| i32::try_from(id).ok());
        id.and_then(Pid::from_raw).ok_or_else(|| failed("it has ended"))
    }

    async fn line(&mut self) -> Result<String, Failed> {
        let line = timeout(TIMEOUT, self.lines.next_line()).await;
        let line = line.map_err(|_| failed("no output in time"))?.map_err(cannot)?;
        if let Some(line) = line {
            return Ok(line);
        }
        let mut log = String::new();
        let stderr = self.child.stderr.as_mut().expect("it is piped");
        stderr.read_to_string(&mut log).await.map_err(cannot)?;
        Err(failed(&format!("it has ended: {}", log.trim())))
    }

    async fn expect(&mut self, wanted: &str) -> Result<(), Failed> {
        match self.line().await? {
            line if line == wanted => Ok(()),
            line => Err(failed(&format!("unexpected output {line:?}"))),
        }
    }

    /// Lets the script write its second value.
    async fn write_again(&mut self) -> Result<(), Failed> {
        let stdin = self.child.stdin.as_mut().expect("it is piped");
        stdin.write_all(b"\n").await.map_err(cannot)
    }

    async fn ends(&mut self) -> Result<(), Failed> {
        let ended = timeout(TIMEOUT, self.child.wait()).await;
        ended.map_err(|_| failed("it did not end in time"))?.map_err(cannot).map(|_| ())
    }
}

fn signal(processes: &[Pid], signal: Signal) -> Result<(), Failed> {
    processes.iter().try_for_each(|process| {
        kill_process(*process, signal).map_err(|error| cannot(error.into()))
    })
}

fn cannot(error: std::io::Error) -> Failed {
    failed(&error.to_string())
}
