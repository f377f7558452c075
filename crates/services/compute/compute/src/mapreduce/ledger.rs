//! Which tasks of a job have a usable result, and which must run next. Pure.
//!
//! The ledger is the leader's view. The results themselves say what is finished: map outputs on the nodes' disks, and the records
//! of parts. So a new leader fills its ledger from those, and the same way corrects it after a loss.
//!
//! # Invariants
//!
//! - It has at most one result for each task, however often the task has run. The counters are part of that result.
//! - It accepts only results with the fingerprint of their task.
//! - The parts of a complete job were all reduced from the same lines. A mapper may write other lines when it runs again, for
//!   example with random keys. A mixture of both runs would lose some records and repeat others, so the reducers then run again too.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::fingerprint::Fingerprint;
use super::report::{Mapped, Part};
use super::shuffle::Source;
use super::split::Split;
use super::work::{ReduceInput, Work};
use crate::wire::Progress;

/// A task of a job.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum TaskId {
    /// The map task of a split, in a job with reducers.
    Map(u32),
    /// The task that writes a part: a reducer, or a mapper in a job without reducers.
    Part(u32),
}

/// The results of the tasks of one kind, by their numbers.
struct Results<T> {
    finished: BTreeMap<u32, T>,
    missing: BTreeSet<u32>,
}

impl<T> Results<T> {
    fn new(count: u32) -> Self {
        Self { finished: BTreeMap::new(), missing: (0..count).collect() }
    }

    fn count(&self) -> u32 {
        (self.finished.len() + self.missing.len()) as u32
    }

    /// Ignores the result unless that of its task is missing.
    fn add(&mut self, number: u32, result: T) {
        if self.missing.remove(&number) {
            self.finished.insert(number, result);
        }
    }

    /// Returns whether any result was dropped.
    fn retain(&mut self, is_usable: impl Fn(&T) -> bool) -> bool {
        let missing_before = self.missing.len();
        let dropped = self.finished.extract_if(.., |_, result| !is_usable(result));
        self.missing.extend(dropped.map(|(number, _)| number));
        self.missing.len() > missing_before
    }
}

/// The state of the tasks of one job.
pub(super) struct Ledger {
    /// Each with the fingerprint of its map task.
    splits: Vec<(Split, u64)>,
    /// The fingerprint of all reduce tasks. `None` in a job without reducers.
    reduce_fingerprint: Option<u64>,
    maps: Results<Mapped>,
    parts: Results<Part>,
    running: BTreeSet<TaskId>,
    /// What reducers read, from the start of the first one until a map output is lost.
    reduce_input: Option<Arc<ReduceInput>>,
}

impl Ledger {
    /// `job` has everything that all tasks are given.
    pub(super) fn new(job: &Fingerprint, splits: Vec<Split>, reduces: u32) -> Self {
        let with_fingerprint = |split: Split| {
            let fingerprint = job.clone().split(&split).finish();
            (split, fingerprint)
        };
        let splits: Vec<_> = splits.into_iter().map(with_fingerprint).collect();
        let of_maps = splits.iter().map(|(_, fingerprint)| *fingerprint);
        let reduce_fingerprint =
            (reduces > 0).then(|| of_maps.fold(job.clone(), Fingerprint::number).finish());
        let count = splits.len() as u32;
        let (maps, parts) = if reduces > 0 { (count, reduces) } else { (0, count) };
        Self {
            splits,
            reduce_fingerprint,
            maps: Results::new(maps),
            parts: Results::new(parts),
            running: BTreeSet::new(),
            reduce_input: None,
        }
    }

    /// Returns a task that must run and can, and counts it as running until it has [ended](Self::end).
    pub(super) fn start_next(&mut self) -> Option<(TaskId, Work)> {
        let task = self.next_task()?;
        assert!(self.running.insert(task), "a task that runs is not started again");
        Some((task, self.work(task)))
    }

    /// Records that a task no longer runs, with or without a result.
    pub(super) fn end(&mut self, task: TaskId) {
        assert!(self.running.remove(&task), "only a task that runs can end");
    }

    pub(super) fn add_map(&mut self, mapped: Mapped) {
        let split = mapped.output.split;
        if self.map_fingerprint(split) == Some(mapped.output.fingerprint) {
            self.maps.add(split, mapped);
        }
    }

    pub(super) fn add_part(&mut self, part: Part) {
        let fingerprint = self.reduce_fingerprint.or_else(|| self.map_fingerprint(part.number));
        let is_outdated =
            self.reduce_input.as_ref().is_some_and(|input| input.digest != part.input_digest);
        if fingerprint == Some(part.fingerprint) && !is_outdated {
            self.parts.add(part.number, part);
        }
    }

    /// Takes the list of all map outputs that exist now.
    pub(super) fn replace_maps(&mut self, existing: Vec<Mapped>) {
        let name = |mapped: &Mapped| (mapped.store, mapped.output.split, mapped.output.digest);
        let names: BTreeSet<_> = existing.iter().map(name).collect();
        if self.maps.retain(|mapped| names.contains(&name(mapped))) {
            self.reduce_input = None;
        }
        for mapped in existing {
            self.add_map(mapped);
        }
    }

    /// Returns the stores that have a map output.
    pub(super) fn stores(&self) -> BTreeSet<u64> {
        self.maps.finished.values().map(|mapped| mapped.store).collect()
    }

    /// Returns the finished parts, in their order.
    pub(super) fn parts(&self) -> impl Iterator<Item = &Part> {
        self.parts.finished.values()
    }

    pub(super) fn is_complete(&self) -> bool {
        let mut digests = self.parts().map(|part| part.input_digest);
        let first = digests.next();
        self.parts.missing.is_empty() && digests.all(|digest| Some(digest) == first)
    }

    /// Reducers count as tasks once the first of them can run.
    pub(super) fn progress(&self) -> Progress {
        let has_reducers = self.reduce_fingerprint.is_some();
        let are_maps_done = self.maps.missing.is_empty();
        let counts_parts = are_maps_done || !self.parts.finished.is_empty();
        Progress {
            stages: 1 + u32::from(has_reducers),
            stages_done: u32::from(has_reducers && are_maps_done),
            partitions: self.maps.count() + if counts_parts { self.parts.count() } else { 0 },
            partitions_done: (self.maps.finished.len() + self.parts.finished.len()) as u32,
            ..Progress::default()
        }
    }

    fn next_task(&mut self) -> Option<TaskId> {
        if self.is_complete() {
            return None;
        }
        if self.maps.missing.is_empty() {
            self.settle_reduce_input();
            return self.first_waiting(&self.parts.missing, TaskId::Part);
        }
        // Reducers that run may have read the lost outputs already. One that has not will end without a result.
        let are_all_running = !self.parts.missing.is_empty()
            && self.first_waiting(&self.parts.missing, TaskId::Part).is_none();
        if are_all_running {
            return None;
        }
        self.first_waiting(&self.maps.missing, TaskId::Map)
    }

    fn first_waiting(&self, missing: &BTreeSet<u32>, task: fn(u32) -> TaskId) -> Option<TaskId> {
        missing.iter().copied().map(task).find(|task| !self.running.contains(task))
    }

    /// Decides what reducers read, and drops the parts that were reduced from other lines.
    fn settle_reduce_input(&mut self) {
        if self.reduce_input.is_some() || self.reduce_fingerprint.is_none() {
            return;
        }
        let (mut by_store, mut digest) = (BTreeMap::<u64, Vec<_>>::new(), Fingerprint::new());
        for Mapped { store, output } in self.maps.finished.values() {
            by_store.entry(*store).or_default().push(*output);
            digest = digest.number(output.digest);
        }
        let sources = by_store.into_iter().map(|(store, outputs)| Source { store, outputs });
        let input = ReduceInput { sources: sources.collect(), digest: digest.finish() };
        self.parts.retain(|part| part.input_digest == input.digest);
        self.reduce_input = Some(Arc::new(input));
    }

    fn work(&self, task: TaskId) -> Work {
        match (task, self.reduce_fingerprint) {
            (TaskId::Map(number), _) | (TaskId::Part(number), None) => {
                let (split, fingerprint) = self.splits[number as usize].clone();
                Work::Map { split, fingerprint }
            }
            (TaskId::Part(part), Some(fingerprint)) => {
                let input =
                    self.reduce_input.clone().expect("it is settled before a reducer starts");
                Work::Reduce { part, fingerprint, input }
            }
        }
    }

    fn map_fingerprint(&self, split: u32) -> Option<u64> {
        self.splits.get(split as usize).map(|(_, fingerprint)| *fingerprint)
    }
}
