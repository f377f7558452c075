//! A map task: runs the mapper on a split, sorts and combines its output, and sends it to the parts.

use datafusion::common::internal_err;
use datafusion::common::runtime::SpawnedTask;
use datafusion::error::Result;
use futures::{StreamExt, TryStreamExt, stream};

use super::counters::{COMBINE_INPUT, COMBINE_OUTPUT, MAP_INPUT, MAP_OUTPUT};
use super::failure::transient;
use super::feed::split_lines;
use super::limits::{SORT_BYTES_MAX, SPLIT_MARGIN_BYTES};
use super::lines::{Text, WholeLines};
use super::memory::Memory;
use super::part::write_part;
use super::partition::{Partitioner, Salts};
use super::rows::{Report, Row};
use super::sample::samples;
use super::shuffle::Rows;
use super::sorter::{Sorted, Sorter};
use super::split::Split;
use super::task::{Programs, Shared, Task};

pub(super) async fn run(task: Task, input: Rows) -> Result<()> {
    let split = only_split(input).await?;
    let programs = task.map_programs(&split).await?;
    let report = Report { task: split.index, ..Report::default() };
    let reduces = task.job().request.reduces;
    if reduces == 0 {
        let written = write_part(&task, split.index, mapped(&task, &programs, &split)).await?;
        return task.report(0, Report { written: Some(written), ..report }).await;
    }
    let salts = Salts::find(reduces)?;
    for part in (0..reduces).filter(|_| split.index == 0) {
        task.send(salts.of_part(part), Row::Block(<_>::default())).await?;
    }
    let mut output = MapOutput::new(&task, &programs, &split, partitioner(&task.shared));
    while let Some(sorted) = output.next().await? {
        for (part, block) in sorted.into_blocks() {
            task.send(salts.of_part(part), Row::Block(block.into())).await?;
        }
    }
    task.report(salts.of_part(0), report).await
}

/// Maps a window of the input, and reports a sample of the keys.
pub(super) async fn sample(task: Task, input: Rows) -> Result<()> {
    let window = only_split(input).await?;
    let programs = task.map_programs(&window).await?;
    let mut report = Report { task: window.index, ..Report::default() };
    let mut output = MapOutput::new(&task, &programs, &window, Partitioner::SINGLE);
    while let Some(sorted) = output.next().await? {
        report.samples.extend(samples(&sorted));
    }
    task.report(0, report).await
}

async fn only_split(input: Rows) -> Result<Split> {
    match <[_; 1]>::try_from(input.try_collect::<Vec<_>>().await?) {
        Ok([(_, Row::Split(split))]) => Ok(split),
        _ => internal_err!("a map task has exactly one split"),
    }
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
struct MapOutput<'a> {
    task: &'a Task,
    programs: &'a Programs<'a>,
    partitioner: Partitioner,
    mapped: Buffers<'a>,
    combined: Option<Buffers<'a>>,
}

impl<'a> MapOutput<'a> {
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
