//! Collects the sorted blocks that a reducer receives, within the memory limit of the node.
//!
//! A block continues the current run if it is in order behind it, and begins a new run otherwise.
//! So nothing depends on the order in which the engine delivers blocks. When memory is short, the
//! runs in memory are merged into one on disk.

use std::fs::File;
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::error::Result;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::spill_file::{SpillFile, SpillWriter};
use memchr::{memchr, memrchr};

use super::keys::Order;
use super::limits::{BLOCK_OVERHEAD_BYTES, MERGE_BYTES_MAX};
use super::memory::Memory;
use super::merge::{Merge, Run};

/// The runs of one part.
pub(super) struct Runs {
    order: Order,
    environment: Arc<RuntimeEnv>,
    memory: Memory,
    held: Vec<Vec<Bytes>>,
    held_bytes: usize,
    spill: Option<Spill>,
}

impl Runs {
    pub(super) fn new(order: Order, environment: Arc<RuntimeEnv>) -> Self {
        let memory = Memory::new("a reduce task", MERGE_BYTES_MAX, &environment);
        Self { order, environment, memory, held: Vec::new(), held_bytes: 0, spill: None }
    }

    /// Adds a block of whole, sorted lines.
    pub(super) async fn push(&mut self, block: Bytes) -> Result<()> {
        let Some(first_end) = memchr(b'\n', &block) else { return Ok(()) };
        self.held_bytes += block.len() + BLOCK_OVERHEAD_BYTES;
        match self.held.last_mut() {
            Some(run) if self.order.compare(last_line(run), &block[..first_end]).is_le() => {
                run.push(block);
            }
            _ => self.held.push(vec![block]),
        }
        if !self.memory.allows(self.held_bytes) {
            self.spill_held().await?;
        }
        Ok(())
    }

    async fn spill_held(&mut self) -> Result<()> {
        let mut merge = Merge::new(self.order.clone(), self.take_held())?;
        let spill = match &mut self.spill {
            Some(spill) => spill,
            none => none.insert(Spill::create(&self.environment)?),
        };
        let mut blocks = Vec::new();
        while let Some(merged) = merge.next_chunk()? {
            blocks.push(spill.append(&merged.lines)?);
            tokio::task::yield_now().await;
        }
        spill.runs.push(blocks);
        Ok(())
    }

    fn take_held(&mut self) -> Vec<Run> {
        self.held_bytes = 0;
        self.held.drain(..).map(|run| Box::new(run.into_iter().map(Ok)) as Run).collect()
    }

    /// Returns all lines in order, and the memory that they occupy until they are read.
    pub(super) fn merge(mut self) -> Result<(Merge, Memory)> {
        let mut runs = self.take_held();
        if let Some(spill) = self.spill {
            runs.extend(spill.into_runs()?);
        }
        Ok((Merge::new(self.order, runs)?, self.memory))
    }
}

fn last_line(run: &[Bytes]) -> &[u8] {
    let block = run.last().expect("a run begins with a block");
    let text = &block[..block.len() - 1];
    &text[memrchr(b'\n', text).map_or(0, |end| end + 1)..]
}

/// One file with all runs that a task has spilled. It counts towards the node's disk limit.
struct Spill {
    file: Arc<dyn SpillFile>,
    writer: Box<dyn SpillWriter>,
    bytes: u64,
    /// The blocks of each run.
    runs: Vec<Vec<Range<u64>>>,
}

impl Spill {
    fn create(environment: &RuntimeEnv) -> Result<Self> {
        let file = environment.disk_manager.create_tmp_file("merging the input of a reducer")?;
        Ok(Self { writer: file.open_writer()?, file, bytes: 0, runs: Vec::new() })
    }

    fn append(&mut self, block: &[u8]) -> io::Result<Range<u64>> {
        self.writer.write_all(block)?;
        let start = self.bytes;
        self.bytes += block.len() as u64;
        Ok(start..self.bytes)
    }

    fn into_runs(mut self) -> Result<impl Iterator<Item = Run>> {
        self.writer.finish()?;
        let path = self.file.path().expect("the engine spills to local files");
        let open = Arc::new((File::open(path)?, self.file));
        Ok(self.runs.into_iter().map(move |blocks| {
            let open = open.clone();
            Box::new(blocks.into_iter().map(move |block| read(&open.0, block))) as Run
        }))
    }
}

fn read(file: &File, block: Range<u64>) -> Result<Bytes> {
    let mut bytes = vec![0; (block.end - block.start) as usize];
    file.read_exact_at(&mut bytes, block.start)?;
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mapreduce::sorter::tests::{lines, orders, text};
    use proptest::prelude::*;

    /// Returns the lines and the number of groups. Spills after every `spill_period` blocks.
    async fn merged(order: &Order, blocks: Vec<Vec<u8>>, spill_period: usize) -> (Vec<u8>, u64) {
        let environment = Arc::new(RuntimeEnv::default());
        let mut runs = Runs::new(order.clone(), environment.clone());
        for (number, block) in (1..).zip(blocks) {
            runs.push(block.into()).await.unwrap();
            if number % spill_period == 0 {
                runs.spill_held().await.unwrap();
            }
        }
        let ((mut merge, _), mut all) = (runs.merge().unwrap(), (Vec::new(), 0));
        while let Some(merged) = merge.next_chunk().unwrap() {
            all.0.extend(merged.lines);
            all.1 += merged.groups;
        }
        assert_eq!(environment.disk_manager.used_disk_space(), 0);
        all
    }

    proptest! {
        #[test]
        fn blocks_in_any_order_are_merged(
            mut lines in lines(), order in orders(), block_lines in 1..60usize, period in 1..20usize
        ) {
            let sort = |lines: &mut [String]| {
                lines.sort_by(|a, b| order.compare(a.as_bytes(), b.as_bytes()));
            };
            lines.chunks_mut(2 * block_lines).for_each(sort);
            let blocks = lines.chunks(block_lines).map(text).collect();
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let found = runtime.block_on(merged(&order, blocks, period));
            sort(&mut lines);
            let key = |line: &String| order.fields.key(line.as_bytes()).to_vec();
            let groups = lines.chunk_by(|a, b| key(a) == key(b)).count() as u64;
            prop_assert_eq!(found, (text(&lines), groups));
        }
    }
}
