//! One run of a job on the leader: finds the input, has the engine run the tasks, and publishes the
//! output.

use std::sync::Arc;

use ballista_scheduler::scheduler_server::event::SubmitPlan;
use datafusion::physical_plan::ExecutionPlan;
use futures::TryStreamExt;
use tonic::Status;

use super::counters::Tally;
use super::done::{parse_summary, summary};
use super::job::Job;
use super::output::{Beginning, StagedOutput};
use super::plan::{job_plan, sample_plan};
use super::rows::{Report, Row, Sample};
use super::task::Shared;
use super::{inputs, sample};
use crate::error::Error;
use crate::scheduler::job::{ProgressSender, SubmittedJob};
use crate::scheduler::results;
use crate::scope::Scope;
use crate::storage::{InputFile, PARTS_MAX, Storage, is_stored};
use crate::wire::job_file::Source;
use crate::wire::{JobFile, MapReduceDone};

/// The settings of a job's session.
const SETTINGS: [(&str, &str); 5] = [
    // Programs are expensive, and a failure must not repeat the whole share of a node.
    ("ballista.scheduler.max_partitions_per_task", "1"),
    // A row is a block of lines, and joining rows would only copy them.
    ("datafusion.execution.batch_size", "1"),
    ("ballista.shuffle.sort_based.batch_size", "1"),
    // What a map task has sorted at once; the writer then needs as much again to encode it.
    ("ballista.shuffle.sort_based.memory_limit_per_task_bytes", "134217728"),
    // LZ4 takes about as much CPU time as the sort.
    ("ballista.shuffle.compression.codec", "none"),
];

/// Runs a job to its end, unless it has published its output before.
pub(crate) async fn run(
    scope: &Scope,
    job: Job,
    progress: &impl ProgressSender,
) -> Result<MapReduceDone, Status> {
    let (job, engine) = (Arc::new(job), Engine { scope, progress });
    let summary =
        match StagedOutput::begin(&scope.storage, &job.request.output, &job.request.id).await? {
            Beginning::Done(summary) => summary,
            Beginning::New(output) => {
                let (parts, done) = engine.write_parts(&job, output.staging()).await?;
                output.publish(parts, summary(&job.request.id, &done)).await?
            }
        };
    Ok(parse_summary(&summary)?)
}

/// The staged URL and the name of each part.
type Parts = Vec<(String, String)>;

struct Engine<'a, P> {
    scope: &'a Scope,
    progress: &'a P,
}

impl<P: ProgressSender> Engine<'_, P> {
    async fn write_parts(
        &self,
        job: &Arc<Job>,
        staging: String,
    ) -> Result<(Parts, MapReduceDone), Status> {
        let files = inputs::resolve(&self.scope.storage, &job.request.inputs).await?;
        let splits = inputs::splits(&files, job.split_bytes())?;
        let count = count_parts(job, splits.len())?;
        let versions = versions(&self.scope.storage, &job.request.files).await?;
        let mut shared = Shared { job: job.clone(), staging, versions, cuts: Arc::new([]) };
        if job.request.sorted && count > 1 {
            shared.cuts = sample::cuts(self.sample(&shared, &files).await?, count).into();
        }
        let reports =
            self.execute(job_plan(Arc::new(shared), &splits).map_err(Error::from)?).await?;
        Ok(collect(job, count, reports)?)
    }

    async fn sample(&self, shared: &Shared, files: &[InputFile]) -> Result<Vec<Sample>, Status> {
        let (windows, weights): (Vec<_>, Vec<_>) =
            sample::windows(files, shared.job.request.reduces).into_iter().unzip();
        if windows.is_empty() {
            return Ok(Vec::new());
        }
        let plan = sample_plan(Arc::new(shared.clone()), &windows).map_err(Error::from)?;
        let weighted = |Report { task, samples, .. }| {
            let weight = weights[task as usize];
            samples.into_iter().map(move |it| Sample { records: it.records * weight, ..it })
        };
        Ok(self.execute(plan).await?.into_iter().flat_map(weighted).collect())
    }

    /// Runs a plan, and returns the reports of its last stage.
    async fn execute(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Vec<Report>, Status> {
        let Scope { leader_term, connections, .. } = self.scope;
        let (session, plan) = (self.scope.session(&SETTINGS).await?, SubmitPlan::Physical(plan));
        let mut job = SubmittedJob::submit(leader_term.clone(), "mapreduce", session, plan).await?;
        let mut reports = Vec::new();
        for location in job.finish(self.progress).await? {
            let mut batches = results::fetch(leader_term, connections, location).await?;
            while let Some(batch) = batches.try_next().await.map_err(lost)? {
                for (_, row) in Row::decode(&batch).map_err(Error::from)? {
                    if let Row::Report(report) = row {
                        reports.push(report);
                    }
                }
            }
        }
        Ok(reports)
    }
}

fn lost(cause: datafusion::error::DataFusionError) -> Error {
    Error::unavailable(format!("the report of a task was lost with its node: {cause}"))
}

fn count_parts(job: &Job, splits: usize) -> Result<u32, Error> {
    let (count, advice) = match job.request.reduces {
        0 => (splits, "raise --split-size, or add reducers"),
        reduces => (reduces as usize, "lower --reduces"),
    };
    if is_stored(&job.request.output) && count > PARTS_MAX {
        return Err(Error::invalid(format!(
            "the output would have {count} parts, but one rename moves at most {PARTS_MAX}; {advice}"
        )));
    }
    Ok(count as u32)
}

/// Returns the current version of each stored file, so that all tasks get the same.
async fn versions(storage: &Storage, files: &[JobFile]) -> Result<Vec<Option<InputFile>>, Error> {
    let mut versions = Vec::new();
    for file in files {
        versions.push(match &file.source {
            Some(Source::Url(url)) => Some(version(storage, url).await?),
            _ => None,
        });
    }
    Ok(versions)
}

async fn version(storage: &Storage, url: &str) -> Result<InputFile, Error> {
    let found = storage.resolve(url).await?.into_iter().find(|file| file.url == url);
    let text = "this is a directory or a pattern: name each file, or pack them and use --archive";
    found.ok_or_else(|| Error::invalid(text).about(url))
}

/// Fails unless there is exactly one report for each part.
fn collect(
    job: &Job,
    count: u32,
    mut reports: Vec<Report>,
) -> Result<(Parts, MapReduceDone), Error> {
    reports.sort_by_key(|report| report.task);
    if !reports.iter().filter(|it| it.written.is_some()).map(|it| it.task).eq(0..count) {
        return Err(Error::failed(format!(
            "the engine did not return each of {count} parts once, so there is no output; \
             this is a bug, please report it"
        )));
    }
    let (mut parts, tally) = (Vec::new(), Tally::default());
    let mut done = MapReduceDone { parts: count, ..MapReduceDone::default() };
    for Report { task, counters, written, .. } in reports {
        tally.merge(counters)?;
        let Some(written) = written else { continue };
        done.records += written.records;
        done.bytes += written.bytes;
        parts.push((written.url, job.part_name(task)));
    }
    Ok((parts, MapReduceDone { counters: tally.list(), ..done }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapreduce::rows::Written;
    use crate::wire::MapReduceRequest;

    fn job(output: &str, reduces: u32) -> Job {
        let (id, inputs, output) = ("job".into(), vec!["/in".into()], output.into());
        Job::check(MapReduceRequest { id, inputs, output, reduces, ..<_>::default() }).unwrap()
    }

    #[test]
    fn a_missing_or_repeated_part_is_no_output() {
        let report = |task: &u32| Report {
            task: *task,
            written: Some(Written::default()),
            ..Report::default()
        };
        let is_complete =
            |parts: &[u32]| collect(&job("/out", 2), 2, parts.iter().map(report).collect()).is_ok();
        assert!(is_complete(&[1, 0]));
        assert!(!is_complete(&[0]) && !is_complete(&[0, 0, 1]) && !is_complete(&[1, 2]));
    }

    #[test]
    fn a_stored_output_has_no_more_parts_than_a_rename_moves() {
        assert!(count_parts(&job("s3://b/out", 0), PARTS_MAX).is_ok());
        assert!(count_parts(&job("s3://b/out", 0), PARTS_MAX + 1).is_err());
        assert!(count_parts(&job("/out", 0), PARTS_MAX + 1).is_ok());
    }
}
