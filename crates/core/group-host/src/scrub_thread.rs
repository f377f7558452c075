//! The scrub thread: finds files of the engines and of the log that are damaged or missing, before a client needs them.

use crate::engines::Engines;
use crate::log_thread::LogTask;
use crate::queue::{Queue, TakeResult};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The pause between two steps.
const STEP_INTERVAL: Duration = Duration::from_secs(1);

/// How much a step reads, in bytes: little for any disk, and 700 GiB a day.
const STEP_BYTES: u64 = 8 << 20;

/// After a survey of all files, the next one waits this many times as long as it took.
const SURVEY_PAUSE_FACTOR: u32 = 100;

/// See the module's documentation.
pub(crate) struct ScrubThread {
    pub(crate) engines: Arc<Engines>,
    pub(crate) log: Arc<Queue<LogTask>>,
    pub(crate) log_damage: Arc<OnceLock<String>>,
    /// The thread ends when this is closed.
    pub(crate) end: Arc<Queue<Infallible>>,
}

impl ScrubThread {
    pub(crate) fn run(self) {
        let (mut survey_at, mut steps) = (Instant::now(), 0);
        while let TakeResult::Items(_) = self.end.take(Some(STEP_INTERVAL)) {
            let (mut engines, begun) = (self.engines.all(), Instant::now());
            if survey_at <= begun {
                self.log.push(LogTask::Survey(Arc::clone(&self.log_damage)), 0);
                engines.iter().for_each(|(_, engine)| engine.survey_files());
                survey_at = Instant::now() + SURVEY_PAUSE_FACTOR * begun.elapsed();
            }
            // The engines take turns at being first, so that a busy one does not starve the others.
            steps += 1;
            let first = steps % engines.len().max(1);
            engines.rotate_left(first);
            engines.iter().fold(STEP_BYTES, |left, (_, engine)| left - engine.scrub(left));
        }
    }
}
