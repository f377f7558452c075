//! Runs the tasks that a ledger lacks, and corrects the ledger after a loss.
//!
//! A loss takes this course:
//!
//! 1. The scheduler loses an executor, or a task ends with `Unavailable`, for example a reducer that cannot read a map output.
//! 2. The leader makes a *survey*: it asks all nodes which map outputs they have, and reads the records of parts.
//! 3. The ledger drops what is gone, and its tasks run again. Tasks on other nodes continue meanwhile.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use synod_consensus::StoreId;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tonic::{Code, Status};

use super::ledger::{Ledger, TaskId};
use super::limits::INTERRUPTIONS_MAX;
use super::output::StagedOutput;
use super::report::{Mapped, Report};
use super::submitter::Submitter;
use super::work::Shared;
use super::{records, shuffle};
use crate::limits::{PROGRESS_INTERVAL, REQUEST_RETRY_DELAY};
use crate::scheduler::job::ProgressSender;
use crate::scheduler::recovery::is_crash_loop;
use crate::wire::Progress;

/// Completes the ledger of one attempt of a job.
pub(super) struct Dispatcher<'a> {
    submitter: &'a Submitter<'a>,
    shared: Arc<Shared>,
    output: &'a StagedOutput,
    ledger: Ledger,
    /// The number of surveys so far.
    surveys: u32,
    /// How often each task has ended with `Unavailable` although it knew the result of the latest survey.
    interruptions: BTreeMap<TaskId, u32>,
}

impl<'a> Dispatcher<'a> {
    pub(super) fn new(
        submitter: &'a Submitter<'a>,
        shared: Shared,
        output: &'a StagedOutput,
        ledger: Ledger,
    ) -> Self {
        let (shared, interruptions) = (Arc::new(shared), BTreeMap::new());
        Self { submitter, shared, output, ledger, surveys: 0, interruptions }
    }

    /// Adds what earlier attempts of the job have left on the nodes, and tells the user how much that is.
    pub(super) async fn resume(&mut self) -> Result<(), Status> {
        self.survey().await?;
        let (scope, finished) = (self.submitter.scope, self.ledger.progress().partitions_done);
        let attempt = scope.job.attempt;
        scope.notice(format!("attempt {attempt} reuses {finished} finished tasks"));
        Ok(())
    }

    /// Returns the ledger once it is complete.
    pub(super) async fn run(mut self, sender: &impl ProgressSender) -> Result<Ledger, Status> {
        let submitter = self.submitter;
        let mut losses = submitter.scope.leader_term.losses();
        let mut ticks = interval(PROGRESS_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut running, mut last_sent) = (FuturesUnordered::new(), Progress::default());
        while !self.ledger.is_complete() {
            let window = submitter.window().await;
            while running.len() < window
                && let Some((task, work)) = self.ledger.start_next()
            {
                let surveys = self.surveys;
                let ran = submitter.run(self.shared.clone(), work);
                running.push(ran.map(move |ended| (task, surveys, ended)));
            }
            tokio::select! {
                Some((task, surveys, ended)) = running.next() => self.end(task, surveys, ended).await?,
                Ok(()) = losses.changed() => self.survey().await?,
                _ = ticks.tick() => sender.send_if_changed(self.progress(), &mut last_sent).await?,
            }
        }
        Ok(self.ledger)
    }

    /// `surveys` is their number when the task was started.
    async fn end(
        &mut self,
        task: TaskId,
        surveys: u32,
        ended: Result<Report, Status>,
    ) -> Result<(), Status> {
        self.ledger.end(task);
        match ended {
            Ok(report) => self.add(report),
            Err(error) if error.code() != Code::Unavailable => return Err(error),
            // The attempts of a job are limited, and so then are the crashes.
            Err(error) if is_crash_loop(&error) => return Err(error),
            // One loss interrupts many tasks. The survey since this one started has probably found the cause.
            Err(_) if surveys < self.surveys => {}
            Err(error) => {
                self.count_interruption(task, error)?;
                sleep(REQUEST_RETRY_DELAY).await;
                self.survey().await?;
            }
        }
        Ok(())
    }

    fn add(&mut self, report: Report) {
        if let Some(mapped) = report.mapped {
            self.ledger.add_map(mapped);
        }
        if let Some(part) = report.part {
            self.ledger.add_part(part);
        }
    }

    /// Fails with `error` if the task was interrupted too often.
    fn count_interruption(&mut self, task: TaskId, error: Status) -> Result<(), Status> {
        let (job, reason) = (&self.shared.places.job_id, error.message());
        tracing::info!(job, ?task, reason, "a task was interrupted");
        let count = self.interruptions.entry(task).or_default();
        *count += 1;
        if *count < INTERRUPTIONS_MAX { Ok(()) } else { Err(error) }
    }

    async fn survey(&mut self) -> Result<(), Status> {
        self.surveys += 1;
        if self.shared.job.request.reduces > 0 {
            let existing = self.list_map_outputs().await;
            self.ledger.replace_maps(existing);
        }
        if self.shared.places.has_records {
            self.add_recorded_parts().await?;
        }
        Ok(())
    }

    /// Finds the parts whose reports were lost. That is not worth the end of the attempt while files are unavailable.
    async fn add_recorded_parts(&mut self) -> Result<(), Status> {
        let known = self.ledger.parts().map(|part| part.url.clone()).collect();
        let recorded = match records::read(self.output, &known).await {
            Err(error) if error.is_unavailable() => return Ok(()),
            recorded => recorded?,
        };
        for part in recorded.into_iter().filter_map(|record| record.part) {
            self.ledger.add_part(part);
        }
        Ok(())
    }

    /// Asks the members, because their executors may not have found a new leader yet.
    async fn list_map_outputs(&self) -> Vec<Mapped> {
        let (scope, job) = (self.submitter.scope, &self.shared.places.job_id);
        let mut stores = self.ledger.stores();
        stores.extend(scope.access.members().iter().map(|member| member.id));
        let list = |store: u64| async move {
            let outputs = shuffle::list(&scope.dialer, StoreId(store), job).await;
            outputs.into_iter().map(move |output| Mapped { store, output })
        };
        join_all(stores.into_iter().map(list)).await.into_iter().flatten().collect()
    }

    fn progress(&self) -> Progress {
        Progress { job: self.submitter.job_name(), ..self.ledger.progress() }
    }
}
