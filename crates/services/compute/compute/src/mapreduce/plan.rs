//! The physical plan of a job.
//!
//! ```text
//! TaskExec: Reduce           merges, reduces, writes a part       one task for each part
//! └ RepartitionExec          Hash([salt], reduces)        ═══ shuffle
//!   └ TaskExec: Map          maps, sorts, combines                one task for each split
//!     └ DataSourceExec       one partition with one row for each split
//! ```
//!
//! Without reducers, map tasks write the parts. The leaf is an in-memory source because Ballista
//! can divide it among tasks. It runs any other leaf completely in every task.

use std::sync::Arc;

use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::error::Result;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, Partitioning};

use super::operator::{Stage, TaskExec};
use super::rows::{ROWS, Row};
use super::split::Split;
use super::task::Shared;

/// Returns a plan whose result has a report with samples for each window.
pub(super) fn sample_plan(
    shared: Arc<Shared>,
    windows: &[Split],
) -> Result<Arc<dyn ExecutionPlan>> {
    Ok(TaskExec::above(source(windows)?, Stage::Sample, shared))
}

/// Returns a plan whose result has a report for each part.
pub(super) fn job_plan(shared: Arc<Shared>, splits: &[Split]) -> Result<Arc<dyn ExecutionPlan>> {
    let mapped = TaskExec::above(source(splits)?, Stage::Map, shared.clone());
    let reduces = shared.job.request.reduces as usize;
    if reduces == 0 {
        return Ok(mapped);
    }
    let by_salt = Partitioning::Hash(vec![Arc::new(Column::new("salt", 0))], reduces);
    let shuffled = Arc::new(RepartitionExec::try_new(mapped, by_salt)?);
    Ok(TaskExec::above(shuffled, Stage::Reduce, shared))
}

fn source(splits: &[Split]) -> Result<Arc<dyn ExecutionPlan>> {
    let partition = |split: &Split| Ok(vec![Row::Split(split.clone()).encode(0)?]);
    let partitions: Vec<_> = splits.iter().map(partition).collect::<Result<_>>()?;
    Ok(MemorySourceConfig::try_new_exec(&partitions, ROWS.clone(), None)?)
}
