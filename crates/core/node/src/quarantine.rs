//! The folder `quarantine/` of a data directory, by which a quarantine outlasts the process.
//!
//! Its files are empty. One is named after each group in which the member differs, and `stopped` keeps the node from starting.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use synod_consensus::GroupId;

const DIRECTORY: &str = "quarantine";
const STOPPED: &str = "stopped";

pub(crate) fn mark_group(root: &Path, group: GroupId) -> io::Result<()> {
    mark(root, &group.0.to_string())
}

pub(crate) fn mark_stopped(root: &Path) -> io::Result<()> {
    mark(root, STOPPED)
}

fn mark(root: &Path, name: &str) -> io::Result<()> {
    let directory = root.join(DIRECTORY);
    fs::create_dir_all(&directory)?;
    File::create(directory.join(name))?.sync_all()?;
    File::open(directory)?.sync_all()?;
    File::open(root)?.sync_all()
}

pub(crate) fn has_stopped(root: &Path) -> bool {
    root.join(DIRECTORY).join(STOPPED).exists()
}

pub(crate) fn marked_groups(root: &Path) -> io::Result<BTreeSet<GroupId>> {
    let files = match fs::read_dir(root.join(DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        files => files?,
    };
    let mut groups = BTreeSet::new();
    for file in files {
        groups.extend(file?.file_name().to_string_lossy().parse().map(GroupId));
    }
    Ok(groups)
}

/// Why the member does not run, and what to do.
pub(crate) fn explain(name: &str, root: &Path) -> String {
    let root = root.display();
    format!(
        "member {name} is quarantined: its data differs from that of the majority. It may have acknowledged \
         writes that the others lack, so move {root} aside, and keep it. Then run \
         `synod member replace {name}`, which says how to go on"
    )
}
