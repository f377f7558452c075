//! Finds the chunks that points refer to.
//!
//! Once a point has stopped referring to a chunk, no later one does. So a chunk is needed if a point stays between its sequence and
//! its last use, and a maintenance has to read only the points that are new since the last one.

use super::PointName;
use super::chunks::{Folder, unless_store_fails};
use super::point::Point;
use crate::BackupError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How points use a chunk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Use {
    pub(super) length: u64,
    /// The sequence of the last point that does.
    pub(super) last: u64,
}

/// The chunks that the points up to a sequence refer to.
#[derive(Debug, Default)]
pub(super) struct References {
    pub(super) chunks: BTreeMap<[u8; 32], Use>,
    /// That sequence.
    pub(super) read_through: u64,
    /// Chunks up to this sequence may belong to something that cannot be read.
    pub(super) unknown_through: u64,
    /// The sequences of the points that cannot be read.
    pub(super) unreadable: BTreeSet<u64>,
}

pub(crate) fn sequence_in(id: &[u8; 32]) -> u64 {
    u64::from_be_bytes(*id.first_chunk().expect("a name has 32 bytes"))
}

impl References {
    /// Keeps exactly the chunks of these ascending points, and reads those points that it does not know yet.
    pub(super) fn update(
        &mut self,
        folder: &Arc<Folder>,
        kept: &[PointName],
    ) -> Result<(), BackupError> {
        let mut read_runs = BTreeSet::new();
        let known = kept.partition_point(|point| point.sequence <= self.read_through);
        for name in kept[known..].iter().rev() {
            let Some(point) = self.load(folder, *name)? else { continue };
            for (run, is_index) in point.groups.all_runs() {
                if !read_runs.insert((run.root, is_index)) {
                    continue;
                }
                let chunks =
                    unless_store_fails(run.chunks(folder, is_index))?.unwrap_or_else(|_| {
                        self.unknown_through = self.unknown_through.max(name.sequence);
                        folder.damaged().clone()
                    });
                for chunk in chunks {
                    let first_use = Use { length: chunk.length(), last: name.sequence };
                    let used = self.chunks.entry(*chunk.sha256()).or_insert(first_use);
                    used.last = used.last.max(name.sequence);
                }
            }
        }
        self.read_through = kept.last().map_or(0, |point| point.sequence);

        self.chunks.retain(|id, used| {
            let written = sequence_in(id).min(used.last);
            let first = kept.partition_point(|point| point.sequence < written);
            kept.get(first).is_some_and(|point| point.sequence <= used.last)
        });
        Ok(())
    }

    /// Notes a point that cannot be read.
    pub(super) fn load(
        &mut self,
        folder: &Folder,
        name: PointName,
    ) -> Result<Option<Point>, BackupError> {
        let point = unless_store_fails(Point::load(folder, name))?.ok();
        if point.is_none() {
            self.unknown_through = self.unknown_through.max(name.sequence);
            self.unreadable.insert(name.sequence);
        }
        Ok(point)
    }
}
