//! A reduce task: merges the sorted output of all map tasks, runs the reducer, and writes a part.
//!
//! A reducer runs for every part, even without records, because it may still write output.

use datafusion::common::{internal_datafusion_err, internal_err};
use datafusion::error::Result;
use futures::{StreamExt, TryStreamExt, stream};

use super::counters::{REDUCE_GROUPS, REDUCE_INPUT, REDUCE_OUTPUT, Tally};
use super::lines::Text;
use super::merge::Merge;
use super::part::write_part;
use super::partition::part_of_salt;
use super::rows::{Report, Row};
use super::runs::Runs;
use super::shuffle::Rows;
use super::task::Task;

pub(super) async fn run(task: Task, input: Rows) -> Result<()> {
    let mut runs = Runs::new(task.job().order.clone(), task.runtime.clone());
    let part = receive(&task, input, &mut runs).await?;
    let (merge, _memory) = runs.merge()?;
    let programs = task.reduce_programs(part).await?;
    let lines = merged(merge, task.tally.clone());
    let output = programs.run("reduce", &task.job().reduce, lines, REDUCE_OUTPUT);
    let written = Some(write_part(&task, part, output).await?);
    task.report(0, Report { task: part, written, ..Report::default() }).await
}

/// Takes all rows, and returns the part that they are for.
async fn receive(task: &Task, mut input: Rows, runs: &mut Runs) -> Result<u32> {
    let mut first_salt = None;
    while let Some((salt, row)) = input.try_next().await? {
        match row {
            _ if salt != *first_salt.get_or_insert(salt) => {
                return internal_err!("the engine gave records of several parts to one reducer");
            }
            Row::Block(lines) => runs.push(lines).await?,
            Row::Report(report) => task.tally.merge(report.counters)?,
            Row::Split(_) => return internal_err!("a reducer received a split"),
        }
    }
    let salt = first_salt.ok_or_else(|| internal_datafusion_err!("a reducer received no row"))?;
    Ok(part_of_salt(salt, task.job().request.reduces))
}

fn merged(merge: Merge, tally: Tally) -> Text {
    let step = |(mut merge, tally): (Merge, Tally)| async move {
        tokio::task::yield_now().await;
        let merged = merge.next_chunk()?.unwrap_or_default();
        tally.count(REDUCE_INPUT, merged.records);
        tally.count(REDUCE_GROUPS, merged.groups);
        Ok((merged.records > 0).then(|| (merged.lines.into(), (merge, tally))))
    };
    stream::try_unfold((merge, tally), step).boxed()
}
