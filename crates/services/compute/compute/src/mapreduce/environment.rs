//! Environment variables for mappers and reducers: those of Hadoop's names that apply here.
//!
//! Hadoop passes every setting of a job, with `_` for everything except letters and digits.
//! Settings that Synod does not have are omitted. Programs inherit the variables of the node's
//! process.

use std::process;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::execution::TaskContext;

use super::split::Split;

/// Numbers the attempts of this process, so that their names are unique whatever the engine calls
/// them.
static ATTEMPT_COUNTER: AtomicU64 = AtomicU64::new(0);

/// Returns a unique name for one run of one task, which can be used as a file name. It contains the
/// engine's name for the run, the process id and a number.
pub(super) fn attempt_name(context: &TaskContext) -> String {
    let task = context.task_id().unwrap_or_else(|| "local".to_owned());
    let task = task.strip_prefix("TID ").unwrap_or(&task);
    let task: String =
        task.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    let number = ATTEMPT_COUNTER.fetch_add(1, Ordering::Relaxed);
    format!("{task}-{}-{number}", process::id())
}

/// The values that mappers and reducers both receive.
#[derive(Debug, Clone, Copy)]
pub(super) struct Task<'a> {
    pub(super) job: &'a str,
    /// The number of the split or the part.
    pub(super) number: u32,
    pub(super) attempt: &'a str,
    pub(super) reduces: u32,
}

/// Returns the environment of a mapper.
pub(super) fn of_map(task: Task<'_>, split: &Split) -> Vec<(String, String)> {
    let mut variables = of_task(task, true);
    let path = split.file.url.clone();
    for (name, value) in [
        ("mapreduce_map_input_file", path.clone()),
        ("mapreduce_map_input_start", split.start.to_string()),
        ("mapreduce_map_input_length", split.length.to_string()),
        ("map_input_file", path),
        ("map_input_start", split.start.to_string()),
        ("map_input_length", split.length.to_string()),
    ] {
        variables.push((name.to_owned(), value));
    }
    variables
}

/// Returns the environment of a reducer.
pub(super) fn of_reduce(task: Task<'_>) -> Vec<(String, String)> {
    of_task(task, false)
}

fn of_task(task: Task<'_>, is_map: bool) -> Vec<(String, String)> {
    let kind = if is_map { 'm' } else { 'r' };
    let Task { job, number, attempt, reduces } = task;
    let id = format!("task_{job}_{kind}_{number:06}");
    let attempt = format!("attempt_{job}_{kind}_{number:06}_{attempt}");
    [
        ("mapreduce_job_id", job.to_owned()),
        ("mapreduce_job_reduces", reduces.to_string()),
        ("mapreduce_task_id", id.clone()),
        ("mapreduce_task_attempt_id", attempt.clone()),
        ("mapreduce_task_partition", number.to_string()),
        ("mapreduce_task_ismap", is_map.to_string()),
        ("mapred_job_id", job.to_owned()),
        ("mapred_reduce_tasks", reduces.to_string()),
        ("mapred_tip_id", id),
        ("mapred_task_id", attempt),
        ("mapred_task_partition", number.to_string()),
        ("mapred_task_is_map", is_map.to_string()),
    ]
    .into_iter()
    .map(|(name, value)| (name.to_owned(), value))
    .collect()
}
