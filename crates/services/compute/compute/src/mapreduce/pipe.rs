//! Runs one program that reads lines and writes lines.
//!
//! A program may exit successfully before it has read everything, like `head` in a shell pipeline.
//! The rest of its input is then dropped. (Hadoop fails such a task.)
//!
//! # Invariants
//!
//! - Standard input, output and error are transferred at the same time, so a program may read and
//!   write in any order without a deadlock.
//! - At most one chunk is buffered for each direction. If the consumer does not read, the program
//!   blocks, and so does its input.
//! - Dropping a [`Pipe`] kills the program and everything that it started.
//! - The output ends without an error only if the program exited with status 0 and its input did
//!   not fail.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use datafusion::common::runtime::SpawnedTask;
use datafusion::error::{DataFusionError, Result};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::activity::Activity;
use super::counters::Tally;
use super::failure::transient;
use super::limits::{CHUNK_BYTES, START_ATTEMPTS_MAX, START_RETRY_DELAY, STRAY_OUTPUT_TIMEOUT};
use super::lines::Text;
use super::process_group::GroupChild;
use super::stderr::{Stderr, read_stderr};

/// A program to run.
#[derive(Clone, Debug)]
pub(super) struct Program {
    /// An absolute path, or a name to look for in `PATH`.
    pub(super) file: PathBuf,
    pub(super) arguments: Vec<String>,
    /// Variables to add to those of the node's process.
    pub(super) environment: Vec<(String, String)>,
    pub(super) directory: PathBuf,
    /// How long it may neither read nor write.
    pub(super) timeout: Option<Duration>,
    /// The subject of error messages, such as "the reduce program `wc` on node n1, for part 0,".
    pub(super) title: String,
}

impl Program {
    /// Returns what the program writes when it reads `input`. It starts when the stream is polled.
    /// Once it has succeeded, its counters are added to `tally`.
    pub(super) fn run(self, input: Text, tally: Tally) -> Text {
        let step = |mut pipe: Pipe| async move { Ok(pipe.read().await?.map(|it| (it, pipe))) };
        let started = stream::once(Pipe::start(self, input, tally));
        started.map_ok(move |pipe| stream::try_unfold(pipe, step)).try_flatten().boxed()
    }

    async fn spawn(&self) -> io::Result<Child> {
        let mut command = Command::new(&self.file);
        command
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .current_dir(&self.directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true);
        for _ in 1..START_ATTEMPTS_MAX {
            match command.spawn() {
                Err(cause) if cause.kind() == io::ErrorKind::ExecutableFileBusy => {
                    sleep(START_RETRY_DELAY).await;
                }
                spawned => return spawned,
            }
        }
        command.spawn()
    }

    fn not_started(&self, cause: &io::Error) -> DataFusionError {
        let advice = match cause.kind() {
            io::ErrorKind::NotFound if self.file.is_absolute() && self.file.exists() => {
                "; its first line names an interpreter that is missing, or ends with CR LF"
            }
            io::ErrorKind::NotFound => "; send it with --file, or install it on every node",
            _ if cause.raw_os_error() == Some(rustix::io::Errno::NOEXEC.raw_os_error()) => {
                "; begin a script with a line like #!/bin/sh, or put its interpreter in the command"
            }
            _ => "",
        };
        transient(format!("{} cannot be started: {cause}{advice}", self.title))
    }
}

/// A running program.
struct Pipe {
    program: Program,
    child: GroupChild,
    stdout: ChildStdout,
    buffer: BytesMut,
    activity: Arc<Activity>,
    input_outcome: oneshot::Receiver<Result<()>>,
    _feeding: SpawnedTask<()>,
    stderr: SpawnedTask<Stderr>,
    tally: Tally,
}

/// What a program did next.
enum Event {
    Wrote,
    Ended(ExitStatus),
}

impl Pipe {
    async fn start(program: Program, input: Text, tally: Tally) -> Result<Self> {
        let mut child = program.spawn().await.map_err(|cause| program.not_started(&cause))?;
        let stdin = child.stdin.take().expect("asked for a pipe");
        let stdout = child.stdout.take().expect("asked for a pipe");
        let stderr = child.stderr.take().expect("asked for a pipe");
        let child = GroupChild::new(child).map_err(|cause| program.not_started(&cause))?;
        let (outcome_sender, input_outcome) = oneshot::channel();
        let activity = Arc::new(Activity::default());
        Ok(Self {
            program,
            child,
            stdout,
            buffer: BytesMut::new(),
            input_outcome,
            _feeding: SpawnedTask::spawn(feed(input, stdin, activity.clone(), outcome_sender)),
            stderr: SpawnedTask::spawn(read_stderr(stderr, activity.clone())),
            activity,
            tally,
        })
    }

    /// Returns the program's next output, or `None` when it has ended successfully.
    async fn read(&mut self) -> Result<Option<Bytes>> {
        let (activity, limit) = (self.activity.clone(), self.program.timeout);
        let event = tokio::select! {
            biased;
            event = self.next_event() => event.map_err(|cause| format!("failed: {cause}")),
            idle = activity.idle(limit) => Err(format!(
                "was killed because it neither read nor wrote for {idle:?}, which is the limit; \
                 let it report its status, or raise --task-timeout"
            )),
        };
        let ended = match event {
            Ok(Event::Wrote) => return Ok(Some(self.buffer.split().freeze())),
            Ok(Event::Ended(status)) => check_status(status),
            Err(how) => Err(how),
        };
        self.finish(ended).await.map(|()| None)
    }

    async fn next_event(&mut self) -> io::Result<Event> {
        if self.buffer.capacity() < CHUNK_BYTES / 4 {
            self.buffer.reserve(CHUNK_BYTES);
        }
        match self.read_output().await? {
            0 => self.child.reap().await.map(Event::Ended),
            _ => Ok(Event::Wrote),
        }
    }

    async fn read_output(&mut self) -> io::Result<usize> {
        if !self.child.has_ended() {
            tokio::select! {
                biased;
                length = self.stdout.read_buf(&mut self.buffer) => return length,
                ended = self.child.wait_end() => ended?,
            }
        }
        // The process group was killed, so the rest of the output is available at once, followed by
        // its end.
        let read = timeout(STRAY_OUTPUT_TIMEOUT, self.stdout.read_buf(&mut self.buffer)).await;
        read.unwrap_or_else(|_late| Err(io::Error::other(STRAY_OUTPUT)))
    }

    async fn finish(&mut self, ended: Result<(), String>) -> Result<()> {
        self.child.kill_group();
        // A failed input may be the cause of the program's failure, never the other way round.
        if let Ok(Err(failure)) = self.input_outcome.try_recv() {
            return Err(failure);
        }
        self.activity.end();
        let stderr = (&mut self.stderr).await.map_err(transient)?;
        match ended {
            Ok(()) => Ok(self.tally.merge(stderr.counters.list())?),
            Err(how) => Err(transient(format!("{} {how}; {}", self.program.title, stderr.text()))),
        }
    }
}

const STRAY_OUTPUT: &str =
    "it ended, but a process that it started keeps its output open; end such processes first";

fn check_status(status: ExitStatus) -> Result<(), String> {
    match (status.code(), status.signal()) {
        (Some(0), _) => Ok(()),
        (Some(code), _) => Err(format!("ended with status {code}")),
        (None, Some(signal)) => Err(format!("was ended by signal {signal}")),
        (None, None) => Err("ended in an unknown way".to_owned()),
    }
}

/// Writes the stream to the program until either ends.
async fn feed(
    input: Text,
    mut stdin: ChildStdin,
    activity: Arc<Activity>,
    outcome_sender: oneshot::Sender<Result<()>>,
) {
    let outcome = write_all(input, &mut stdin, &activity).await;
    // Sent before the program can see the end of its input. If the program then ends, a failed
    // input is already known, and cannot be taken for a complete one.
    let _nobody_asks_any_more = outcome_sender.send(outcome);
    drop(stdin);
}

async fn write_all(mut input: Text, stdin: &mut ChildStdin, activity: &Activity) -> Result<()> {
    while let Some(mut chunk) = activity.excuse(input.try_next()).await? {
        while !chunk.is_empty() {
            match stdin.write(&chunk).await {
                // The program has ended or closed its input. Its exit status shows whether that is
                // an error.
                Err(cause) if cause.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                written => chunk.advance(written?),
            }
            activity.record();
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Program {
        Program {
            file: "sh".into(),
            arguments: vec!["-c".into(), script.into()],
            environment: Vec::new(),
            directory: "/".into(),
            timeout: Some(Duration::from_secs(60)),
            title: "the program".into(),
        }
    }

    async fn output(script: &str, input: Vec<Result<Bytes>>) -> Result<Vec<u8>> {
        let output = shell(script).run(stream::iter(input).boxed(), Tally::default());
        Ok(output.try_collect::<Vec<_>>().await?.concat())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_program_may_write_before_it_reads_and_read_before_it_writes() {
        // Each direction holds more than pipes do, standard error included.
        let writes_first = "yes w | head -n 500000; yes e | head -n 100000 >&2; cat >/dev/null";
        for script in [writes_first, "x=$(cat); echo \"$x\"", "cat"] {
            let input = vec![Ok("123456789\n".repeat(100_000).into())];
            assert_eq!(output(script, input).await.unwrap().len(), 1_000_000, "{script}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_input_that_fails_is_never_taken_for_one_that_ended() {
        // The program ends well each time; when it does so races with the report of the failure.
        for _ in 0..200 {
            let input = vec![Ok("half\n".into()), Err(transient("broken"))];
            let failure = output("cat", input).await.unwrap_err();
            assert!(failure.to_string().contains("broken"), "{failure}");
        }
    }
}
