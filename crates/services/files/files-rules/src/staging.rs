//! The names under which nodes stage the output of a job: `_OUTPUT.synod-job-ID/run-RUN/...`.
//!
//! A staged file is not the user's yet. So it gets no version and no retention, and only administrators read or write it, whatever
//! the policy says. The guards of the bucket apply when the output is published.

/// Separates an output's name from the id of its job.
pub const STAGING_INFIX: &str = ".synod-job-";

/// What the name of a run's directory begins with.
pub const RUN_PREFIX: &str = "run-";

/// The key of the run's directory that a key or prefix lies in, without its last slash.
#[must_use]
pub fn run_directory(key: &str) -> Option<&str> {
    let mut is_in_staging = false;
    let mut end = 0;
    for directory in key.split_inclusive('/').filter(|name| name.ends_with('/')) {
        end += directory.len();
        if is_in_staging && directory.starts_with(RUN_PREFIX) {
            return Some(&key[..end - 1]);
        }
        is_in_staging = directory.starts_with('_') && directory.contains(STAGING_INFIX);
    }
    None
}

/// Whether a key or prefix lies in the directory of a run.
#[must_use]
pub fn is_staged(key: &str) -> bool {
    run_directory(key).is_some()
}
