//! A backup directory, and the users and roles in it.

use crate::Target;
use crate::input::{exact_parts, joined};
use ring::digest::{SHA256, digest};
use std::fs;
use std::path::Path;
use synod_auth::Accounts;
use synod_backup::BackupDirectory;
use synod_mvcc::SnapshotState;

/// In a manifest of the input, this stands for the line that names the chunk.
const CHUNK_LINE: &str = "CHUNK\n";

const LAST_LINE: &str = "# SHA-256 of the lines above: ";

/// A manifest without its last line, and a chunk.
pub(crate) const BACKUP: Target = Target {
    name: "backup",
    run: |input| {
        let [manifest, chunk] = exact_parts(input);
        let directory = tempfile::tempdir().unwrap();
        let path = format!("chunks/{}-{}", sha256(&chunk), chunk.len());
        let line = format!("{}  {path}\n", sha256(&chunk));
        let manifest = String::from_utf8_lossy(&manifest).replace(CHUNK_LINE, &line);
        let manifest = format!("{manifest}{LAST_LINE}{}\n", sha256(manifest.as_bytes()));
        fs::create_dir(directory.path().join("chunks")).unwrap();
        fs::write(directory.path().join(path), chunk).unwrap();
        fs::write(directory.path().join("2026-01-01T00-00-00Z.backup"), manifest).unwrap();
        let Ok(backup) = BackupDirectory::at(directory.path()).newest_cluster() else {
            return false;
        };
        let _ = (backup.fingerprint(), backup.manifest().bytes());
        for part in &backup.manifest().parts {
            let _ = backup.accounts(part);
        }
        let mut records = backup.records(backup.manifest().first());
        records
            .all(|record| record.map(|(key, value)| SnapshotState::of_record(&key, value)).is_ok())
    },
    seeds: || goldens().iter().flat_map(|directory| seeds_of(directory)).collect(),
    is_slow: true,
};

/// The key and the value of a record of users and roles.
pub(crate) const ACCOUNTS: Target = Target {
    name: "accounts",
    run: |input| {
        let [key, value] = exact_parts(input);
        Accounts::default().apply(&key, Some(value)) == Ok(true)
    },
    seeds: || {
        let backups = goldens()
            .into_iter()
            .filter_map(|path| BackupDirectory::at(path).newest_cluster().ok());
        let records =
            backups.flat_map(|backup| backup.accounts(backup.manifest().first()).unwrap());
        records.map(|(key, value)| joined(&[key, value])).collect()
    },
    is_slow: false,
};

/// The backups that the tests of `synod-backup` keep of each format.
fn goldens() -> Vec<std::path::PathBuf> {
    // The tests and the programs in `fuzz/` run at different depths of the checkout.
    let current = std::env::current_dir().unwrap();
    let mut candidates = current.ancestors().map(|root| root.join("crates/core/backup/tests"));
    let tests = candidates.find(|tests| tests.is_dir()).expect("this runs in a checkout");
    let mut all: Vec<_> = fs::read_dir(tests).unwrap().map(|entry| entry.unwrap().path()).collect();
    all.retain(|directory| directory.join("chunks").is_dir());
    all.sort();
    all
}

/// Returns the newest manifest of a directory with each of its chunks.
fn seeds_of(directory: &Path) -> Vec<Vec<u8>> {
    let name = BackupDirectory::at(directory).newest_cluster().unwrap().name().to_owned();
    let text = fs::read_to_string(directory.join(name).with_extension("backup")).unwrap();
    let lines = text.split_inclusive('\n').filter(|line| !line.starts_with(LAST_LINE));
    let general: String =
        lines.map(|line| if line.starts_with('#') { line } else { CHUNK_LINE }).collect();
    let chunks =
        text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once("  "));
    let seed = |(_, path)| joined(&[general.as_bytes(), &fs::read(directory.join(path)).unwrap()]);
    chunks.map(seed).collect()
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
}
