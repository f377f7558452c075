//! A reduce task: merges the sorted output of all map tasks, runs the reducer, and writes a part.
//!
//! A reducer runs for every part, even without records, because it may still write output.

use datafusion::error::Result;
use futures::{StreamExt, TryStreamExt, stream};

use super::counters::{REDUCE_GROUPS, REDUCE_INPUT, REDUCE_OUTPUT, Tally};
use super::lines::Text;
use super::merge::Merge;
use super::part::write_part;
use super::report::{Part, Report};
use super::runs::Runs;
use super::task::Task;
use super::work::ReduceInput;

pub(super) async fn run(
    task: &Task,
    number: u32,
    fingerprint: u64,
    input: &ReduceInput,
) -> Result<Report> {
    let (merge, _memory) = receive(task, number, input).await?.merge()?;
    let programs = task.reduce_programs(number).await?;
    let lines = merged(merge, task.tally.clone());
    let output = programs.run("reduce", &task.job().reduce, lines, REDUCE_OUTPUT);
    let part = Part { number, fingerprint, input_digest: input.digest, ..Part::default() };
    write_part(task, part, output).await
}

/// Reads the part's share of all map outputs. Reducers begin at different nodes, which spreads their load.
async fn receive(task: &Task, part: u32, input: &ReduceInput) -> Result<Runs> {
    let mut runs = Runs::new(task.job().order.clone(), task.runtime.clone());
    let (before, from) = input.sources.split_at(part as usize % input.sources.len().max(1));
    for source in [from, before].into_iter().flatten() {
        let mut messages = task.shuffle.fetch(&task.shared.places.job_id, source, part);
        while let Some(message) = messages.try_next().await? {
            task.tally.merge(message.counters)?;
            for block in message.blocks {
                runs.push(block).await?;
            }
        }
    }
    Ok(runs)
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
