//! Runs the tasks that sample the keys of a sorted output.

use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use tokio::time::sleep;
use tonic::{Code, Status};

use super::limits::INTERRUPTIONS_MAX;
use super::report::Sample;
use super::sample;
use super::split::Split;
use super::submitter::Submitter;
use super::work::{Shared, Work};
use crate::limits::REQUEST_RETRY_DELAY;
use crate::scheduler::job::ProgressSender;
use crate::storage::InputFile;
use crate::wire::Progress;

/// Returns the samples of all windows of the input, in the order of the windows.
pub(super) async fn run(
    submitter: &Submitter<'_>,
    shared: &Shared,
    files: &[InputFile],
    sender: &impl ProgressSender,
) -> Result<Vec<Sample>, Status> {
    let windows = sample::windows(files, shared.job.request.reduces);
    let (shared, partitions) = (Arc::new(shared.clone()), windows.len() as u32);
    let start = |(window, weight)| sample_window(submitter, &shared, window, weight);
    let tasks: Vec<_> = windows.into_iter().map(start).collect();
    let mut tasks = stream::iter(tasks).buffered(submitter.window().await);

    let mut progress =
        Progress { job: submitter.job_name(), stages: 1, partitions, ..Progress::default() };
    let (mut samples, mut last_sent) = (Vec::new(), Progress::default());
    sender.send_if_changed(progress.clone(), &mut last_sent).await?;
    while let Some(of_window) = tasks.try_next().await? {
        samples.extend(of_window);
        progress.partitions_done += 1;
        sender.send_if_changed(progress.clone(), &mut last_sent).await?;
    }
    Ok(samples)
}

/// `weight` is how many times its size the window stands for.
async fn sample_window(
    submitter: &Submitter<'_>,
    shared: &Arc<Shared>,
    window: Split,
    weight: f64,
) -> Result<Vec<Sample>, Status> {
    let mut attempts = 1;
    let report = loop {
        match submitter.run(shared.clone(), Work::Sample(window.clone())).await {
            Err(error) if error.code() == Code::Unavailable && attempts < INTERRUPTIONS_MAX => {
                attempts += 1;
                sleep(REQUEST_RETRY_DELAY).await;
            }
            ended => break ended?,
        }
    };
    let weighted = |sample: Sample| Sample { records: sample.records * weight, ..sample };
    Ok(report.samples.into_iter().map(weighted).collect())
}
