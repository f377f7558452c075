//! Files that lack copies or room.

use super::super::observation::Observation;
use super::super::reports::ChunkReport;
use super::{Finding, list};

pub(super) fn chunks(cluster: &Observation) -> Vec<Finding> {
    let members = |is_so: fn(&ChunkReport) -> bool| {
        list(cluster.reports().filter(|(_, it)| is_so(&it.chunks)).map(|(member, _)| member.name()))
    };
    let lost = members(|chunks| chunks.lost > 0).map(|members| {
        let text = format!("Files are lost: {members} found chunks without an intact copy.");
        let remedy = "List the lost objects, delete them, and restore them from a backup.";
        Finding::new("files-lost", "", text).critical().remedy(remedy, &["files", "lost"])
    });
    let missing = members(|chunks| chunks.repairable > 0).map(|members| {
        let text = format!("Copies of files are missing or damaged on {members}.");
        let remedy = "Members repair them by themselves; a check does it now.";
        Finding::new("files-degraded", "", text).remedy(remedy, &["files", "check"])
    });
    // A small disk is below the default reserve from the start, which matters only to those who store files.
    let has_files = cluster.has_buckets || members(|chunks| chunks.stored > 0).is_some();
    let full = members(|chunks| chunks.is_full).filter(|_| has_files).map(|members| {
        let text = format!("No space for files is left above the reserve on {members}.");
        let remedy = "Delete files, or add disks or members.";
        Finding::new("files-full", "", text).remedy(remedy, &["files", "status"])
    });
    let pending = cluster.is_restore_pending.then(|| {
        let text = "A restore is pending, so files are missing and new backups are incomplete.";
        let remedy = "Restore the backup with --files, or run `synod files abandon-restore`.";
        Finding::new("restore-pending", "", text.to_owned()).remedy(remedy, &["files", "status"])
    });
    [lost, missing, full, pending].into_iter().flatten().collect()
}
