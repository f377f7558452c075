//! What the restores of a prefix and of a topic share.

use super::not_restored;
use serde_json::json;
use std::fmt::Display;
use synod_backup::{Backup, Part};
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_consensus::LogIndex;
use synod_mvcc::SnapshotState;
use synod_node::{DetachedState, RestoredState};
use tempfile::TempDir;

/// Some records of a group in a temporary directory. So every byte is checked before the cluster gets any.
pub(super) struct LocalCopy {
    pub(super) state: DetachedState,
    _directory: TempDir,
}

impl LocalCopy {
    pub(super) fn of(
        backup: &Backup,
        part: &Part,
        is_wanted: impl Fn(&[u8]) -> bool + Send + Sync + 'static,
    ) -> Result<Self, Problem> {
        synod_cli::process::create_private_files();
        let no_directory = |error| {
            Problem::Refused(format!("cannot create a temporary directory: {error}. Set TMPDIR"))
        };
        let directory = TempDir::with_prefix("synod-restore-").map_err(no_directory)?;
        let records =
            backup.some_records(part, move |key| SnapshotState::is_last(key) || is_wanted(key));
        let state = DetachedState::import(
            directory.path(),
            RestoredState { records, applied: LogIndex(part.source.applied) },
        );
        Ok(Self { state: state.map_err(not_restored)?, _directory: directory })
    }
}

pub(super) fn unreadable(error: impl Display) -> Problem {
    Problem::Refused(format!("the backup cannot be read: {error}"))
}

pub(super) fn counts(
    backup: &Backup,
    [(first, a), (second, b)]: [(&'static str, u64); 2],
) -> Report {
    Report {
        plain: format!("backup: {}, {first}: {a}, {second}: {b}\n", backup.name()).into(),
        columns: vec!["backup", first, second],
        rows: vec![vec![backup.name().to_owned(), a.to_string(), b.to_string()]],
        json: json!({ "backup": backup.name(), first: a, second: b }),
        ..Report::default()
    }
}
