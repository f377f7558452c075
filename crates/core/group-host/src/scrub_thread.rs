//! The scrub thread: finds files of the engines and of the log that are damaged or missing, before a client needs them.

use crate::engines::Engines;
use crate::limits::{SCRUB_STEP_BYTES, SCRUB_STEP_INTERVAL};
use crate::log_thread::LogTask;
use crate::queue::{Queue, TakeResult};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The pause after a step that found nothing left to read.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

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
        let (mut survey_at, mut steps, mut pause) = (Instant::now(), 0, IDLE_INTERVAL);
        while let TakeResult::Items(_) = self.end.take(Some(pause)) {
            let (mut engines, begun) = (self.engines.all(), Instant::now());
            if survey_at <= begun {
                self.log.push(LogTask::Survey(Arc::clone(&self.log_damage)), 0);
                engines.iter().for_each(|(_, engine)| engine.survey_files());
                survey_at =
                    Instant::now() + (SURVEY_PAUSE_FACTOR * begun.elapsed()).max(IDLE_INTERVAL);
            }
            // The engines take turns at being first, so that a busy one does not starve the others.
            steps += 1;
            let first = steps % engines.len().max(1);
            engines.rotate_left(first);
            let left = engines
                .iter()
                .fold(SCRUB_STEP_BYTES, |left, (_, engine)| left - engine.scrub(left));
            pause = if left == 0 { SCRUB_STEP_INTERVAL } else { IDLE_INTERVAL };
        }
    }
}
