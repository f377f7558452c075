//! Merges all versions that clients wrote, read or watched into one log, and checks their origins.

use super::{Rule, Violation};
use crate::{History, KEYS, Operation, Outcome, Revision, Version};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::RangeInclusive;

/// The known changes of the keys.
#[derive(Default)]
pub(super) struct Log {
    by_revision: BTreeMap<Revision, Version>,
    by_key: [BTreeMap<Revision, Version>; KEYS],
    by_value: HashMap<u64, Revision>,
}

impl Log {
    pub(super) fn of(history: &History, violations: &mut Vec<Violation>) -> Self {
        let watched = history.watches.iter().flat_map(|watch| &watch.events);
        let read = history.operations.iter().flat_map(Operation::versions_read);
        let seen: Vec<Version> = watched.chain(read).copied().collect();
        let acknowledged = acknowledged_unless_lost(history, &seen, violations);
        let mut log = Self::default();
        for version in seen.into_iter().chain(acknowledged) {
            violations.extend(log.insert(version));
        }
        let writers = history.operations.iter().filter_map(|it| Some((it.request.write()?, it)));
        let writers: HashMap<_, _> = writers.collect();
        violations.extend(log.by_revision.values().filter_map(|it| check_origin(it, &writers)));
        // Several clients may have seen the same.
        let mut reported = HashSet::new();
        violations.retain(|violation| reported.insert(violation.evidence.clone()));
        log
    }

    fn insert(&mut self, version: Version) -> Option<Violation> {
        if let Some(known) = self.by_revision.get(&version.revision) {
            let evidence = || format!("clients saw both {known} and {version}");
            return (*known != version).then(|| Rule::DivergentRevision.broken(evidence()));
        }
        self.by_revision.insert(version.revision, version);
        self.by_key[version.key].insert(version.revision, version);
        let first = *self.by_value.entry(version.value?).or_insert(version.revision);
        let evidence = || format!("{version} also has revision {first}");
        (first != version.revision).then(|| Rule::DuplicateWrite.broken(evidence()))
    }

    /// Returns the revision at which a request has written, if it is known to have.
    pub(super) fn revision_of(&self, operation: &Operation) -> Option<Revision> {
        self.by_value.get(&operation.request.write()?.1).copied()
    }

    /// Returns a key as it was at a revision.
    pub(super) fn version_at(&self, key: usize, revision: Revision) -> Option<&Version> {
        self.by_key[key].range(..=revision).next_back().map(|(_, version)| version)
    }

    /// Returns the changes from a revision on.
    pub(super) fn since(&self, revision: Revision) -> impl Iterator<Item = &Version> {
        self.by_revision.range(revision..).map(|(_, version)| version)
    }
}

/// Returns the acknowledged writes, except those that no client saw although a watch went past their
/// revision.
fn acknowledged_unless_lost(
    history: &History,
    seen: &[Version],
    violations: &mut Vec<Violation>,
) -> Vec<Version> {
    let seen: HashSet<u64> = seen.iter().filter_map(|version| version.value).collect();
    let watched =
        history.watches.iter().filter_map(|it| Some(it.from..=it.events.last()?.revision));
    let watched: Vec<RangeInclusive<Revision>> = watched.collect();
    let mut kept = Vec::new();
    for operation in &history.operations {
        let Some(version) = operation.acknowledged() else { continue };
        let is_seen = version.value.is_some_and(|value| seen.contains(&value));
        if is_seen || !watched.iter().any(|range| range.contains(&version.revision)) {
            kept.push(version);
        } else {
            violations.push(Rule::LostWrite.broken(format!(
                "{operation} was acknowledged with revision {}, but no read and no watch has its value",
                version.revision
            )));
        }
    }
    kept
}

fn check_origin(
    version: &Version,
    writers: &HashMap<(usize, u64), &Operation>,
) -> Option<Violation> {
    let Some(writer) = version.value.and_then(|value| writers.get(&(version.key, value))) else {
        return Some(Rule::ForeignChange.broken(format!("no request asked for {version}")));
    };
    match writer.outcome {
        Outcome::Written(_) | Outcome::Unknown => None,
        Outcome::Read(..) | Outcome::Refused => Some(
            Rule::RefusedWriteApplied
                .broken(format!("{writer} was reported as not done, but clients saw {version}")),
        ),
    }
}
