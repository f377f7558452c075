//! `synod backup rehearse`: restores a new backup, and compares the result with the cluster's own counts and digests.

use super::Restore;
use super::secrets::{Secrets, write_files_keys};
use crate::backup::location::{Bucket, StoreFlags};
use crate::backup::{refused, schedule};
use bytes::Bytes;
use clap::{Args, FromArgMatches};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Instant;
use synod_api::synod::backup::v1::{GroupInventory, Rehearsal};
use synod_backup::Backup;
use synod_backup::repository::{Choice, RestoreSize};
use synod_catalog::{Inherited, Service};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::process::create_private_files;
use synod_mvcc::Inventory;
use synod_node::{Inventories, reserves_of_node};
use synod_storage::{DirectoryLock, Space};

/// Notes for the help.
pub(in crate::backup) const HELP: &str = "\
The cluster makes a backup, and counts and hashes all its keys, messages and files meanwhile. The
command restores that backup into the directory, and compares. It opens no port, and calls no service.
It then deletes the restored data, and tells the cluster the result, for `synod backup status`.
Exit code 1 if the restored data differs, and 5 if the backup is damaged.

Give the store's credentials and the recovery key as you would after a disaster.

Example:
  synod backup rehearse s3://offsite/synod --data-dir /mnt/spare/rehearsal --recovery-key-file key.txt";

/// Arguments of the command.
#[derive(Args, Clone, Debug)]
pub struct Rehearse {
    /// Where the cluster's backups go
    #[arg(value_name = "s3://BUCKET/PREFIX", value_parser = Bucket::parse)]
    location: Bucket,
    /// An empty or missing directory on a disk with room for all data
    // A command with a field `data_dir` would not get the client profile.
    #[arg(long = "data-dir", value_name = "DIRECTORY")]
    directory: PathBuf,
    #[command(flatten)]
    store: StoreFlags,
}

/// The records of one part in the cluster, and after the restore.
struct Comparison {
    part: String,
    saved: Option<Inventory>,
    restored: Option<Inventory>,
}

impl Comparison {
    fn is_equal(&self) -> bool {
        self.saved == self.restored
    }

    fn row(&self) -> Vec<String> {
        let count = |found: Option<Inventory>| {
            found.map_or("-".to_owned(), |found| found.records.to_string())
        };
        let result = if self.is_equal() { "equal" } else { "differs" };
        vec![self.part.clone(), count(self.saved), count(self.restored), result.to_owned()]
    }
}

impl Rehearse {
    pub(in crate::backup) async fn run(
        self,
        global: &Global,
        services: &[&'static Service],
    ) -> Result<Report, Problem> {
        let store = self.store.open(&self.location)?;
        let key = self.store.needed_key()?;
        let cluster = Cluster::new(global)?;
        create_private_files();
        let scratch = Scratch::create(&self.directory)?;
        let progress = schedule::back_up_with_inventory(&cluster, store.location()).await?;

        let began = Instant::now();
        let mut rehearsal = Rehearsal { point: progress.inventory_point, ..Rehearsal::default() };
        // Mistakes of this machine, such as a wrong key, are no failure of the backups.
        let backup = store.choose(&key, Choice::Named(&rehearsal.point)).map_err(refused)?;
        backup.be_patient();
        let size = backup.restore_size().map_err(refused)?.unwrap_or_default();
        let reserve_bytes = scratch.check_room(size)?;
        let restored = scratch.restore(&backup, reserve_bytes, services).await;
        rehearsal.duration_ms = began.elapsed().as_millis() as u64;
        rehearsal.bytes = size.groups_bytes + size.files_bytes;
        drop(scratch);

        let compared = restored.map(|restored| compare(&backup, &progress.inventories, &restored));
        rehearsal.error = match &compared {
            Ok(parts) => differences(parts),
            Err(problem) => problem.reason().to_owned(),
        };
        if let Err(problem) = schedule::record_rehearsal(&cluster, &rehearsal).await {
            eprintln!(
                "WARNING: the cluster may not have recorded the rehearsal: {}",
                problem.reason()
            );
        }
        Ok(report(&rehearsal, &compared?))
    }
}

/// The directory of a rehearsal. Everything that is written to it is deleted when this is dropped.
struct Scratch {
    path: PathBuf,
    _lock: DirectoryLock,
}

impl Scratch {
    /// The name of the folder inside the operator's directory.
    const NAME: &str = "synod-rehearsal";

    /// The folder in that one for all but the lock. What a killed rehearsal has left there is deleted.
    const RESTORED: &str = "restored";

    fn create(directory: &Path) -> Result<Self, Problem> {
        let unusable =
            |error| Problem::Refused(format!("cannot use {}: {error}", directory.display()));
        std::fs::create_dir_all(directory).map_err(unusable)?;
        for entry in std::fs::read_dir(directory).map_err(unusable)? {
            let name = entry.map_err(unusable)?.file_name();
            if name != Self::NAME && name != "lost+found" {
                return Err(Problem::Refused(format!(
                    "{} is not empty: give --data-dir an empty or missing directory",
                    directory.display()
                )));
            }
        }
        let path = directory.join(Self::NAME);
        std::fs::create_dir_all(&path).map_err(unusable)?;
        let _lock = DirectoryLock::acquire(&path)
            .map_err(|error| Problem::Refused(format!("another rehearsal is running: {error}")))?;
        let leftovers = path.join(Self::RESTORED);
        if leftovers.exists() {
            std::fs::remove_dir_all(leftovers).map_err(unusable)?;
        }
        Ok(Self { path, _lock })
    }

    /// Returns the free space that must remain, so that a node on the same disk refuses nothing.
    fn check_room(&self, size: RestoreSize) -> Result<u64, Problem> {
        let space = Space::of(&self.path).map_err(|error| {
            Problem::Refused(format!("cannot measure {}: {error}", self.path.display()))
        })?;
        let reserve_bytes = reserves_of_node(space, size.largest_group_bytes)
            .max(synod_files_server::limits::default_reserve_bytes(space));
        // An engine rewrites what it has imported.
        let needed_bytes = size.groups_bytes + size.largest_group_bytes + size.files_bytes;
        if space.free_bytes < needed_bytes + reserve_bytes {
            return Err(Problem::Refused(format!(
                "the disk of {} has {} MiB free. The rehearsal needs {} MiB, above the {} MiB that a node on that \
                 disk would reserve: choose another --data-dir",
                self.path.display(),
                space.free_bytes >> 20,
                needed_bytes.div_ceil(1 << 20),
                reserve_bytes >> 20
            )));
        }
        Ok(reserve_bytes)
    }

    async fn restore(
        &self,
        backup: &Backup,
        reserve_bytes: u64,
        services: &[&'static Service],
    ) -> Result<BTreeMap<u64, Inventory>, Problem> {
        let restored = self.path.join(Self::RESTORED);
        let command = Restore::augment_args(clap::Command::new("restore"));
        let without_flags = Restore::from_arg_matches(&command.get_matches_from(["restore", "."]));
        let mut restore = without_flags.expect("only the source is required");
        restore.data_dir = Some(restored.join("data"));
        let secrets = Secrets::of(backup)?;
        if let Some(keys) = secrets.files_keys() {
            write_files_keys(restore.files_key_file.insert(restored.join("files.key")), keys)?
                .keep();
        }
        let inventories = Inventories::default();
        let (mut member, _) = restore.first_member()?;
        member.inventories = Some(inventories.clone());
        member.records.push((Inherited::OutsideAddresses.key(), Bytes::new()));
        restore.fill_directory((backup, &secrets), &mut member, reserve_bytes, services).await?;
        if !member.awaits_files {
            // A restore of files has started one.
            let node = member.start_for_files(services).await;
            node.map_err(|error| Problem::Refused(format!("no node starts: {error}")))?
                .stop()
                .await;
        }
        Ok(inventories.take())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_dir_all(&self.path) {
            eprintln!(
                "WARNING: cannot delete {}, which has the cluster's data: {error}",
                self.path.display()
            );
        }
    }
}

fn compare(
    backup: &Backup,
    saved: &[GroupInventory],
    restored: &BTreeMap<u64, Inventory>,
) -> Vec<Comparison> {
    let saved: BTreeMap<u64, Inventory> = saved
        .iter()
        .map(|saved| (saved.group, Inventory { records: saved.records, digest: saved.digest }))
        .collect();
    let groups: BTreeSet<u64> = saved.keys().chain(restored.keys()).copied().collect();
    let comparison = |group: u64| {
        let part = backup.manifest().all_parts().find(|(part, _)| part.source.group == group);
        Comparison {
            part: part.map_or_else(|| "files".to_owned(), |(_, name)| name),
            saved: saved.get(&group).copied(),
            restored: restored.get(&group).copied(),
        }
    };
    groups.into_iter().map(comparison).collect()
}

/// Empty if there are none.
fn differences(parts: &[Comparison]) -> String {
    let different = parts.iter().filter(|part| !part.is_equal());
    let names: Vec<&str> = different.map(|part| part.part.as_str()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("the restored data differs from the cluster's: {}", names.join(", "))
}

fn report(rehearsal: &Rehearsal, parts: &[Comparison]) -> Report {
    let Rehearsal { point, duration_ms, bytes, error, .. } = rehearsal;
    let rows: Vec<Vec<String>> = parts.iter().map(Comparison::row).collect();
    let verdict =
        if error.is_empty() { "it equals the cluster's data of that moment" } else { error };
    eprintln!(
        "restored {point}, about {} MB, in {:.1} s: {verdict}",
        bytes.div_ceil(1_000_000),
        *duration_ms as f64 / 1e3
    );
    let part_json = |part: &Comparison| {
        json!({
            "part": part.part, "equal": part.is_equal(),
            "records": part.saved.map(|saved| saved.records),
            "restored_records": part.restored.map(|restored| restored.records),
        })
    };
    let parts: Vec<_> = parts.iter().map(part_json).collect();
    Report {
        plain: crate::backup::lines(&rows),
        columns: vec!["part", "records", "restored", "result"],
        rows,
        json: json!({ "backup": point, "duration_ms": duration_ms, "bytes": bytes, "equal": error.is_empty(), "parts": parts }),
        negative: !error.is_empty(),
        exit_code: None,
    }
}
