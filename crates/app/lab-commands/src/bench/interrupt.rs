//! Ctrl-C: the first stops the load, after which the keys are deleted; the second gives that up.

use super::Failed;
use super::progress::ProgressLine;
use super::runner::Runner;
use synod_bench::Bench;
use synod_workload::{KEY_PREFIX, Workload};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGINT, which no longer ends the process.
pub(super) struct Interrupt {
    signal: Signal,
    has_occurred: bool,
}

impl Interrupt {
    pub(super) fn listen() -> Result<Self, Failed> {
        let signal = signal(SignalKind::interrupt());
        let signal =
            signal.map_err(|error| Failed::usage(format!("cannot handle Ctrl-C: {error}")))?;
        Ok(Self { signal, has_occurred: false })
    }

    /// Drops `work` at Ctrl-C.
    pub(super) async fn cancels<T>(
        &mut self,
        work: impl Future<Output = Result<T, Failed>>,
    ) -> Result<T, Failed> {
        tokio::select! {
            result = work => return result,
            _ = self.signal.recv() => self.has_occurred = true,
        }
        ProgressLine::new().clear();
        Err(Failed::interrupted("interrupted"))
    }

    /// Writes the workload's keys. After Ctrl-C it deletes them again, unless `keeps_keys`.
    pub(super) async fn fill(
        &mut self,
        runner: &mut Runner<'_>,
        benches: &[&Bench],
        keeps_keys: bool,
    ) -> Result<(), Failed> {
        for bench in benches {
            let filled = self.cancels(runner.fill(bench)).await;
            if self.has_occurred && !keeps_keys {
                self.clean(benches, &runner.workload).await?;
            }
            filled?;
        }
        Ok(())
    }

    /// Deletes the workload's keys.
    pub(super) async fn clean(
        &mut self,
        benches: &[&Bench],
        workload: &Workload,
    ) -> Result<(), Failed> {
        if self.has_occurred {
            ProgressLine::new()
                .announce("deleting the benchmark's keys; another Ctrl-C leaves them");
        }
        for bench in benches {
            tokio::select! {
                cleaned = bench.clean(workload) => cleaned.map_err(Failed::cluster)?,
                _ = self.signal.recv() => {
                    let text = format!("interrupted; keys below `{KEY_PREFIX}` may be left");
                    return Err(Failed::interrupted(text));
                }
            }
        }
        Ok(())
    }
}
