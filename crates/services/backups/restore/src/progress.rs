//! Tells the operator how far a restore from a store has come.

use crate::Reporter;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use synod_backup::Backup;
use synod_backup::repository::RestoreProgress;

const INTERVAL: Duration = Duration::from_secs(5);

/// Reports a line at each interval, until it is dropped.
pub(crate) struct ProgressLines {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl ProgressLines {
    pub(crate) fn start(backup: &Backup, total_bytes: u64, reporter: Reporter) -> Self {
        let backup = backup.clone();
        let began = Instant::now();
        let (stop, stopped) = mpsc::channel();
        // Without the thread, the restore is only silent.
        let thread = std::thread::Builder::new().spawn(move || {
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout)
                && let Some(progress) = backup.progress(total_bytes)
            {
                reporter.note(line(&progress, began.elapsed()));
            }
        });
        Self { stop, thread: thread.ok() }
    }
}

impl Drop for ProgressLines {
    /// Waits for the thread, whose copy of the backup would keep the temporary files.
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn line(progress: &RestoreProgress, elapsed: Duration) -> String {
    let RestoreProgress { done_bytes, total_bytes, waits_because } = progress;
    let done =
        format!("restored {} of about {} MB", done_bytes / 1_000_000, total_bytes / 1_000_000);
    if let Some(cause) = waits_because {
        return format!("{done}; waiting for the store: {cause}");
    }
    if *done_bytes == 0 {
        return done;
    }
    let left = elapsed.as_secs_f64() * (total_bytes - done_bytes) as f64 / *done_bytes as f64;
    match left.ceil() as u64 {
        seconds @ ..120 => format!("{done}; {seconds} s left"),
        seconds @ ..7200 => format!("{done}; {} min left", seconds / 60),
        seconds => format!("{done}; {} h {} min left", seconds / 3600, seconds / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_left_follows_from_the_speed_so_far() {
        let progress = RestoreProgress {
            done_bytes: 100_000_000,
            total_bytes: 400_000_000,
            waits_because: None,
        };
        assert_eq!(
            line(&progress, Duration::from_secs(10)),
            "restored 100 of about 400 MB; 30 s left"
        );
        assert!(line(&progress, Duration::from_secs(3000)).ends_with("2 h 30 min left"));
    }
}
