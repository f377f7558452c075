//! A map task: runs the mapper on a split, sorts and combines its output, and keeps it for the reducers.

use datafusion::common::runtime::SpawnedTask;
use datafusion::error::Result;
use futures::{StreamExt, stream};

use super::counters::{COMBINE_INPUT, COMBINE_OUTPUT, MAP_INPUT, MAP_OUTPUT};
use super::failure::transient;
use super::feed::split_lines;
use super::limits::{SORT_BYTES_MAX, SPLIT_MARGIN_BYTES};
use super::lines::{Text, WholeLines};
use super::memory::Memory;
use super::part::write_part;
use super::partition::Partitioner;
use super::report::{Mapped, Part, Report};
use super::sample::samples;
use super::sorter::{Sorted, Sorter};
use super::split::Split;
use super::task::{Programs, Task};
use super::work::Shared;

pub(super) async fn run(task: &Task, split: &Split, fingerprint: u64) -> Result<Report> {
    let programs = task.map_programs(split).await?;
    let reduces = task.job().request.reduces;
    if reduces == 0 {
        let part = Part { number: split.index, fingerprint, ..Part::default() };
        return write_part(task, part, mapped(task, &programs, split)).await;
    }
    let not_written = |cause: std::io::Error| {
        transient(format!("map output cannot be written on node {}: {cause}", task.engine.name))
    };
    let file = task.shuffle.outputs.create(&task.shared.places.job_id, &task.attempt, reduces);
    let mut file = file.map_err(not_written)?;
    let mut lines = SortedOutput::new(task, &programs, split, partitioner(&task.shared));
    while let Some(sorted) = lines.next().await? {
        for (part, block) in sorted.into_blocks() {
            file.writer.add_block(part, &block).map_err(not_written)?;
            tokio::task::yield_now().await;
        }
    }
    let output = file.commit(split.index, fingerprint, task.tally.list()).map_err(not_written)?;
    let mapped = Mapped { store: task.shuffle.dialer.store().0, output };
    Ok(Report { mapped: Some(mapped), ..Report::default() })
}

/// Maps a window of the input, and reports a sample of the keys.
pub(super) async fn sample(task: &Task, window: &Split) -> Result<Report> {
    let programs = task.map_programs(window).await?;
    let mut report = Report::default();
    let mut lines = SortedOutput::new(task, &programs, window, Partitioner::SINGLE);
    while let Some(sorted) = lines.next().await? {
        report.samples.extend(samples(&sorted));
    }
    Ok(report)
}

fn mapped(task: &Task, programs: &Programs<'_>, split: &Split) -> Text {
    let lines = task.tally.count_lines(MAP_INPUT, split_lines(&task.storage, split));
    programs.run("map", &task.job().map, lines, MAP_OUTPUT)
}

fn partitioner(Shared { job, cuts, .. }: &Shared) -> Partitioner {
    let parts = job.request.reduces;
    match &job.partition_keys[..] {
        _ if job.request.sorted => Partitioner::Ranges { parts, cuts: cuts.clone() },
        [] => Partitioner::Hash { parts },
        ranges => Partitioner::Fields { parts, ranges: ranges.to_vec() },
    }
}

/// The sorted and combined output of a mapper.
struct SortedOutput<'a> {
    task: &'a Task,
    programs: &'a Programs<'a>,
    partitioner: Partitioner,
    mapped: Buffers<'a>,
    combined: Option<Buffers<'a>>,
}

impl<'a> SortedOutput<'a> {
    fn new(
        task: &'a Task,
        programs: &'a Programs,
        split: &Split,
        partitioner: Partitioner,
    ) -> Self {
        let expected_bytes = (split.length + SPLIT_MARGIN_BYTES).min(SORT_BYTES_MAX as u64);
        let mapped = Buffers::new(task, mapped(task, programs, split), expected_bytes as usize);
        Self { task, programs, partitioner, mapped, combined: None }
    }

    /// One combiner reads all parts of a buffer. Its output is sorted again, so it may write its
    /// keys in any order.
    async fn next(&mut self) -> Result<Option<Sorted>> {
        let combine = &self.task.job().combine;
        if combine.is_none() {
            return self.mapped.next(&self.partitioner).await;
        }
        loop {
            if let Some(combined) = &mut self.combined
                && let Some(sorted) = combined.next(&self.partitioner).await?
            {
                return Ok(Some(sorted));
            }
            let Some(sorted) = self.mapped.next(&Partitioner::SINGLE).await? else {
                return Ok(None);
            };
            let lines = stream::iter(sorted.into_blocks()).map(|(_, block)| Ok(block.into()));
            let lines = self.task.tally.count_lines(COMBINE_INPUT, lines.boxed());
            let combined = self.programs.run("combine", combine, lines, COMBINE_OUTPUT);
            self.combined = Some(Buffers::new(self.task, combined, 0));
        }
    }
}

/// Sorts a text in as few pieces as memory allows.
struct Buffers<'a> {
    task: &'a Task,
    lines: WholeLines,
    memory: Memory,
    expected_bytes: usize,
}

impl<'a> Buffers<'a> {
    fn new(task: &'a Task, text: Text, expected_bytes: usize) -> Self {
        let memory = Memory::new("a map task", SORT_BYTES_MAX, &task.runtime);
        Self { task, lines: WholeLines::new(text.fuse().boxed()), memory, expected_bytes }
    }

    async fn next(&mut self, partitioner: &Partitioner) -> Result<Option<Sorted>> {
        let Some(first) = self.lines.next().await? else { return Ok(None) };
        let order = self.task.job().order.clone();
        let mut sorter = Sorter::new(order, partitioner.clone(), self.expected_bytes);
        sorter.push(&first);
        while self.memory.allows(sorter.bytes())
            && let Some(lines) = self.lines.next().await?
        {
            sorter.push(&lines);
        }
        SpawnedTask::spawn_blocking(|| Some(sorter.sort())).await.map_err(transient)
    }
}
