//! The map outputs on this node's disk: a directory for each job, with a file for each finished map task.
//!
//! # Invariants
//!
//! - A file gets its name when it is complete. So the file is also the record that its task has finished, and the record is
//!   lost exactly when the output is.
//! - The name has the digest of the lines. So a duplicate of a task never changes what a reducer finds under a name.
//!
//! All functions block.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::limits::{BLOCK_BYTES, BLOCK_OVERHEAD_BYTES};
use super::map_file::{Extent, MapFile, MapFileWriter};
use crate::wire::{Counter, MapOutput, MapOutputBlocks, ReadMapOutputsRequest};

/// The directory of all jobs. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct MapStore {
    root: PathBuf,
}

impl MapStore {
    pub(crate) fn new(root: PathBuf) -> Self {
        Self { root }
    }

    /// Returns the ids of the jobs that have a directory.
    pub(crate) fn jobs(&self) -> Vec<String> {
        names_in(&self.root).collect()
    }

    /// Removes the directory of a job. A late task may create it again.
    pub(crate) fn remove(&self, job: &str) -> io::Result<()> {
        fs::remove_dir_all(self.root.join(job))
    }

    pub(super) fn list(&self, job: &str) -> Vec<MapOutput> {
        names_in(&self.root.join(job)).filter_map(|name| parse_name(&name)).collect()
    }

    /// Begins the output of an attempt of a task. `attempt` is unique.
    pub(super) fn create(&self, job: &str, attempt: &str, parts: u32) -> io::Result<NewOutput> {
        let directory = self.root.join(job);
        fs::create_dir_all(&directory)?;
        let path = Unfinished(directory.join(format!("unfinished-{attempt}")));
        let writer = MapFileWriter::new(File::create_new(&path.0)?, parts)?;
        Ok(NewOutput { writer, path })
    }

    pub(super) fn read(&self, request: ReadMapOutputsRequest) -> PartReader {
        let ReadMapOutputsRequest { job, outputs, part } = request;
        PartReader { directory: self.root.join(job), part, outputs: outputs.into(), open: None }
    }
}

fn names_in(directory: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}

fn name_of(MapOutput { split, fingerprint, digest }: MapOutput) -> String {
    format!("{split}-{fingerprint:016x}-{digest:016x}")
}

fn parse_name(name: &str) -> Option<MapOutput> {
    let [split, fingerprint, digest] = name.split('-').collect::<Vec<_>>()[..] else { return None };
    Some(MapOutput {
        split: split.parse().ok()?,
        fingerprint: u64::from_str_radix(fingerprint, 16).ok()?,
        digest: u64::from_str_radix(digest, 16).ok()?,
    })
}

/// An output that is being written. Dropping it removes its file.
pub(super) struct NewOutput {
    pub(super) writer: MapFileWriter,
    path: Unfinished,
}

impl NewOutput {
    pub(super) fn commit(
        self,
        split: u32,
        fingerprint: u64,
        counters: Vec<Counter>,
    ) -> io::Result<MapOutput> {
        let output = MapOutput { split, fingerprint, digest: self.writer.finish(counters)? };
        fs::rename(&self.path.0, self.path.0.with_file_name(name_of(output)))?;
        Ok(output)
    }
}

struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        let _committed = fs::remove_file(&self.0);
    }
}

/// Reads one part of several outputs.
pub(super) struct PartReader {
    directory: PathBuf,
    part: u32,
    /// Those that are not read completely.
    outputs: VecDeque<MapOutput>,
    /// The file of the first output, and the blocks that are left of it.
    open: Option<(MapFile, std::vec::IntoIter<Extent>)>,
}

impl PartReader {
    /// Returns about [`BLOCK_BYTES`] of lines, or `None` after the last output.
    ///
    /// It deletes an output that it cannot read, so that the task runs again, and goes on to find all such outputs at once.
    pub(super) fn next_message(&mut self) -> Option<MapOutputBlocks> {
        self.outputs.front()?;
        let (mut message, mut bytes) = (MapOutputBlocks::default(), 0);
        while bytes < BLOCK_BYTES
            && let Some(output) = self.outputs.front()
        {
            let path = self.directory.join(name_of(*output));
            match self.read_more(&path, &mut message) {
                Ok(read) => bytes += read + BLOCK_OVERHEAD_BYTES,
                Err(error) => {
                    discard(&path, &error);
                    self.leave_output();
                }
            }
        }
        Some(message)
    }

    /// Adds the next block of the first output to a message, or else its counters. Returns their size in bytes.
    fn read_more(&mut self, path: &Path, message: &mut MapOutputBlocks) -> io::Result<usize> {
        let (file, blocks) = match &mut self.open {
            Some(open) => open,
            closed => {
                let file = MapFile::new(File::open(path)?)?;
                let blocks = file.blocks(self.part)?.into_iter();
                closed.insert((file, blocks))
            }
        };
        if let Some(block) = blocks.next() {
            let lines = file.read_block(self.part, block)?;
            let bytes = lines.len();
            message.blocks.push(lines.into());
            return Ok(bytes);
        }
        let counters = if self.part == 0 { file.counters()? } else { Vec::new() };
        let bytes = counters.iter().map(prost::Message::encoded_len).sum();
        message.counters.extend(counters);
        message.outputs_done += 1;
        self.leave_output();
        Ok(bytes)
    }

    fn leave_output(&mut self) {
        self.outputs.pop_front();
        self.open = None;
    }
}

/// Whether an error says nothing about the file, but only that the node is short of something.
fn is_transient(error: &io::Error) -> bool {
    let shortages = [Errno::MFILE, Errno::NFILE, Errno::NOMEM];
    Errno::from_io_error(error).is_some_and(|number| shortages.contains(&number))
}

fn discard(path: &Path, error: &io::Error) {
    if !is_transient(error) && fs::remove_file(path).is_ok() {
        tracing::warn!(path = %path.display(), %error, "cannot read a map output; its task runs again");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_output_survives_a_lack_of_file_descriptors_but_not_an_error_of_the_disk() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("output");
        fs::write(&path, "lines").unwrap();
        discard(&path, &Errno::MFILE.into());
        assert!(path.exists());
        discard(&path, &Errno::IO.into());
        assert!(!path.exists());
    }
}
