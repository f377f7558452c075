//! An output on the nodes' disks, which appears complete and at once, or not at all.
//!
//! Attempts write to `_temporary/JOB.RUN/` beside the output directory. The commit moves the files
//! of the successful attempts into one directory, adds `_SUCCESS`, makes everything durable, and
//! renames that directory to the output's name. A rename never replaces a directory that is not
//! empty, so if two drivers run the same job, only one commits. The other sees from the job's name
//! in `_SUCCESS` that the output is its own.
//!
//! All functions block.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::error::Error;

/// The directory for the attempts of all jobs whose outputs have the same parent directory.
const TEMPORARY: &str = "_temporary";

/// The file that marks an output as complete.
const SUCCESS: &str = "_SUCCESS";

/// The maximum number of attempts to create the directory of a run. Each other job that ends at the
/// same time may remove the parent directory once.
const CREATE_ATTEMPTS_MAX: u32 = 16;

/// The directory to which the attempts of one run of a job write. Dropping this removes it and its
/// contents, unless it is [kept](Self::keep).
#[derive(Debug)]
pub(super) struct Staging {
    pub(super) job: String,
    pub(super) output: PathBuf,
    root: PathBuf,
    is_kept: bool,
}

impl Staging {
    /// Creates the directory for a new run of a job. `output` must have a parent.
    pub(super) fn make(job: &str, run: u64, output: &Path) -> Result<Self, Error> {
        let parent = parent(output);
        fs::create_dir_all(parent).map_err(|cause| failed(parent, &cause))?;
        if fs::symlink_metadata(output).is_ok() {
            return Err(exists(output));
        }
        let root = parent.join(TEMPORARY).join(format!("{job}.{run:016x}"));
        make_run_directory(&root).map_err(|cause| failed(&root, &cause))?;
        Ok(Self { job: job.to_owned(), output: output.to_owned(), root, is_kept: false })
    }

    /// Leaves the directory to later runs, until one commits or the job is [discarded](discard).
    pub(super) fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Returns the directory in which attempts create their files.
    pub(super) fn root(&self) -> &Path {
        &self.root
    }

    /// Publishes staged files, given as their paths and their names in the output. Returns the
    /// summary that the output has, which is that of another run if it was faster.
    pub(super) fn commit(self, parts: &[(String, String)], summary: &str) -> Result<String, Error> {
        let whole = self.root.join("output");
        let renamed = gather(&whole, parts, summary).and_then(|()| fs::rename(whole, &self.output));
        let summary = match renamed {
            Ok(()) => summary.to_owned(),
            Err(cause) => match committed(&self.job, &self.output) {
                Some(summary) => summary,
                None if self.output.exists() => return Err(exists(&self.output)),
                None => return Err(failed(&self.output, &cause)),
            },
        };
        let parent = parent(&self.output);
        sync_directory(parent).map_err(|cause| failed(parent, &cause))?;
        discard(&self.job, &self.output);
        Ok(summary)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if self.is_kept {
            return;
        }
        remove_run(&self.root);
        if let Some(temporary) = self.root.parent() {
            // Fails while other jobs write beside this one.
            let _in_use = fs::remove_dir(temporary);
        }
    }
}

/// Moves the parts into one directory, and makes it durable.
fn gather(whole: &Path, parts: &[(String, String)], summary: &str) -> io::Result<()> {
    fs::create_dir(whole)?;
    for (staged, name) in parts {
        fs::rename(staged, whole.join(name))?;
    }
    let mut success = File::create_new(whole.join(SUCCESS))?;
    success.write_all(summary.as_bytes())?;
    success.sync_all()?;
    sync_directory(whole)
}

/// Returns the summary of the output if this job has committed it.
pub(super) fn committed(job: &str, output: &Path) -> Option<String> {
    let summary = fs::read_to_string(output.join(SUCCESS)).ok()?;
    (summary.lines().next()?.strip_prefix("job ")? == job).then_some(summary)
}

/// Removes the directories of all runs of a job.
pub(super) fn discard(job: &str, output: &Path) {
    for run in runs(job, output) {
        remove_run(&run);
    }
    let _in_use = fs::remove_dir(parent(output).join(TEMPORARY));
}

/// Returns the path and the size of each file that tasks of any run have written.
pub(super) fn staged_files(job: &str, output: &Path) -> Vec<(String, u64)> {
    let describe = |path: PathBuf| {
        let size = fs::metadata(&path).ok()?.len();
        Some((path.into_os_string().into_string().ok()?, size))
    };
    runs(job, output).iter().flat_map(|run| entries(run)).filter_map(describe).collect()
}

/// Returns the directories of all runs of a job.
fn runs(job: &str, output: &Path) -> Vec<PathBuf> {
    let mut runs = entries(&parent(output).join(TEMPORARY));
    runs.retain(|run| run.file_stem().is_some_and(|owner| owner == job));
    runs
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Renames the directory first. Its run may still be committing, and must not publish a directory
/// that is being emptied.
fn remove_run(root: &Path) {
    let mut removed = root.as_os_str().to_owned();
    removed.push("-removed");
    // No reader sees what cannot be removed; the next run of the job tries again.
    let _left = fs::rename(root, &removed).and_then(|()| fs::remove_dir_all(removed));
}

fn make_run_directory(root: &Path) -> io::Result<()> {
    for _ in 1..CREATE_ATTEMPTS_MAX {
        match fs::create_dir_all(root) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => {}
            made => return made,
        }
    }
    fs::create_dir_all(root)
}

fn parent(output: &Path) -> &Path {
    output.parent().expect("the request was checked")
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn exists(output: &Path) -> Error {
    Error::invalid(format!(
        "the output {} exists and is never overwritten; remove it, or name another",
        output.display()
    ))
}

fn failed(path: &Path, cause: &io::Error) -> Error {
    Error::failed(format!("{} cannot be written: {cause}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_part(staging: &Staging, attempt: &str, text: &str) -> [(String, String); 1] {
        let path = staging.root().join(attempt);
        fs::write(&path, text).unwrap();
        [(path.to_str().unwrap().to_owned(), "part".to_owned())]
    }

    fn names(directory: &Path) -> Vec<String> {
        let mut names: Vec<String> = fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn the_output_is_what_the_named_attempts_wrote_and_nothing_else_stays() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("below/out");
        let staging = Staging::make("1", 1, &output).unwrap();
        let parts = write_part(&staging, "a", "whole");
        write_part(&staging, "lost", "half");
        assert!(!output.exists());
        staging.commit(&parts, "job 1\n").unwrap();
        assert_eq!(names(&output), ["_SUCCESS", "part"]);
        assert_eq!(fs::read_to_string(output.join("part")).unwrap(), "whole");
        assert_eq!(names(&directory.path().join("below")), ["out"]);
        assert_eq!(committed("1", &output).unwrap(), "job 1\n");
        assert_eq!(committed("2", &output), None);
    }

    #[test]
    fn a_run_that_is_dropped_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let staging = Staging::make("job", 1, &directory.path().join("out")).unwrap();
        write_part(&staging, "a", "x");
        let beside = Staging::make("other", 1, &directory.path().join("other")).unwrap();
        drop(staging);
        assert!(beside.root().exists());
        drop(beside);
        assert_eq!(names(directory.path()), [""; 0]);
    }

    #[test]
    fn of_two_jobs_with_one_output_the_first_wins() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("out");
        let [first, second] = ["1", "2"].map(|job| Staging::make(job, 1, &output).unwrap());
        let parts = write_part(&first, "a", "first");
        first.commit(&parts, "job 1\n").unwrap();
        let parts = write_part(&second, "a", "second");
        assert_eq!(second.commit(&parts, "job 2\n"), Err(exists(&output)));
        assert_eq!(fs::read_to_string(output.join("part")).unwrap(), "first");
        assert_eq!(names(directory.path()), ["out"]);
    }

    #[test]
    fn a_later_run_publishes_the_parts_of_a_kept_one_and_both_agree_on_the_outcome() {
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("out");
        let mut first = Staging::make("1", 1, &output).unwrap();
        first.keep();
        let parts = write_part(&first, "a", "x");
        let second = Staging::make("1", 2, &output).unwrap();
        assert_eq!(staged_files("1", &output), [(parts[0].0.clone(), 1)]);
        let summary = second.commit(&parts, "job 1\nrun 2\n").unwrap();
        assert_eq!(names(directory.path()), ["out"]);
        assert_eq!(first.commit(&parts, "job 1\nrun 1\n"), Ok(summary));
    }
}
