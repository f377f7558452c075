//! Decides on the replacement of a job's output. One entry names every old and every new file.
//!
//! # Invariants
//! - The entry deletes or overwrites only what its caller has examined: nothing that was written after [`Replacement::examined`].
//! - A job replaces its output once. The entry leaves a receipt, which outlasts later replacements by other jobs.

use crate::entry::is_empty;
use crate::limits::{ENTRY_BYTES_MAX, REPLACED_OBJECTS_MAX};
use crate::staging::is_staged;
use crate::state::name_of;
use crate::{Decision, Entry, Error, Item, Name, Now, Path, Receipt, Refusal, State};
use std::collections::BTreeSet;
use synod_mvcc::{Compare, CompareOperator, CompareTarget, KeyRange, Revision};

/// The new files of an output, and the old ones that they replace.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Replacement {
    /// The output.
    pub output: Path,
    /// What it loses.
    pub replaced: Replaced,
    /// Each staged file, and the name that it gets. No two have the same name.
    pub files: Vec<(Name, Name)>,
    /// The revision at which the caller has looked at the old files, or an earlier one.
    pub examined: Revision,
    /// The old files that the job has read. If one is gone, its rows must not return.
    pub read: Vec<Name>,
    /// The id of the job.
    pub job: String,
    /// What the receipt tells later runs of the job.
    pub summary: String,
}

/// What a [`Replacement`] takes away.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Replaced {
    /// The output is one file.
    File,
    /// All objects below these directories, except the staged files of other jobs. None of them contains another.
    Directories(Vec<Path>),
}

impl State {
    /// Replaces an output, or creates it. Returns the summary of the job's run that has done so.
    ///
    /// # Errors
    /// [`Refusal::PreconditionFailed`] if an old file is newer than [`Replacement::examined`] or one of [`Replacement::read`] is gone, [`Refusal::NoSuchKey`] for a
    /// staged file, [`Refusal::TooManyObjects`], [`Refusal::IsFile`] or [`Refusal::IsDirectory`].
    pub fn replace_output(
        &self,
        replacement: &Replacement,
        now: Now,
    ) -> Result<Decision<String>, Error> {
        let Replacement { output, files, job, summary, .. } = replacement;
        if let Some(summary) = self.summary_of_replacement(output, job, now.time_ms)? {
            return Ok(Decision::Done(summary));
        }
        if files.len() > REPLACED_OBJECTS_MAX {
            return Err(Refusal::TooManyObjects.into());
        }
        let entry = Receipt::of_output(output, job).entry_with(summary.as_bytes(), self, now);
        let mut entry = self.of_the_same_kind(entry, replacement)?;
        let new_keys: BTreeSet<_> = files.iter().map(|(_, name)| name.key()).collect();
        for old in self.examined_objects(replacement)? {
            if !new_keys.contains(old.key()) {
                entry = self.deleting(entry, &old, now)?;
            }
        }
        for (staged, name) in files {
            entry = self.moving_one(entry, staged, name, now)?;
        }
        for range in replacement.ranges() {
            let target = CompareTarget::Mod(self.revision().next());
            entry = entry.only_if(Compare { range, operator: CompareOperator::Less, target });
        }
        if entry.bytes() > ENTRY_BYTES_MAX {
            return Err(Refusal::TooManyObjects.into());
        }
        Ok(Decision::Propose(entry, summary.clone()))
    }

    /// The summary with which a job has lately replaced an output.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn summary_of_replacement(
        &self,
        output: &Path,
        job: &str,
        time_ms: u64,
    ) -> Result<Option<String>, Error> {
        let note = self.note_of(Receipt::of_output(output, job), time_ms)?;
        Ok(note.map(|note| String::from_utf8_lossy(&note).into_owned()))
    }

    /// Keeps a file from replacing a directory, and a directory from replacing a file.
    fn of_the_same_kind(&self, entry: Entry, replacement: &Replacement) -> Result<Entry, Error> {
        let output = &replacement.output;
        match (&replacement.replaced, self.item(output)?) {
            (Replaced::File, Some(Item::Directory(_))) => Err(Refusal::IsDirectory.into()),
            (Replaced::File, Some(Item::File(_))) => Ok(entry),
            (Replaced::File, None) => Ok(entry.only_if(is_empty(output.tree()))),
            (Replaced::Directories(_), Some(Item::File(_))) => Err(Refusal::IsFile.into()),
            (Replaced::Directories(_), _) => Ok(entry.if_unchanged(output.file_key())),
        }
    }

    /// The objects that a replacement takes away, if its caller has examined all of them.
    fn examined_objects(&self, replacement: &Replacement) -> Result<Vec<Name>, Error> {
        let mut names = Vec::new();
        for found in replacement.ranges().into_iter().flat_map(|range| self.scan(range)) {
            let found = found?;
            let name = name_of(&found)?;
            if is_staged(name.key()) {
                continue;
            }
            if found.mod_revision > replacement.examined {
                return Err(Refusal::PreconditionFailed.into());
            }
            if names.len() == REPLACED_OBJECTS_MAX {
                return Err(Refusal::TooManyObjects.into());
            }
            names.push(name);
        }
        let keys: BTreeSet<_> = names.iter().map(Name::key).collect();
        if replacement.read.iter().any(|name| !keys.contains(name.key())) {
            return Err(Refusal::PreconditionFailed.into());
        }
        Ok(names)
    }
}

impl Replacement {
    /// The keys of the objects that it takes away.
    fn ranges(&self) -> Vec<KeyRange> {
        match &self.replaced {
            Replaced::File => vec![KeyRange::single(self.output.file_key())],
            Replaced::Directories(directories) => directories.iter().map(Path::below).collect(),
        }
    }
}
