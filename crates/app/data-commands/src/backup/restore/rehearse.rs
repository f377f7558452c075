//! `synod backup rehearse`: restores a new backup, and compares the result with the cluster's own counts and digests.

use super::{REPORTER, problem, revision_policy};
use crate::backup::location::{Bucket, StoreFlags};
use crate::backup::{refused, schedule};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::time::Instant;
use synod_api::synod::backup::v1::Rehearsal;
use synod_backup::repository::Choice;
use synod_catalog::Service;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::process::create_private_files;
use synod_mvcc::Inventory;
use synod_restore::rehearsal::{Comparison, Scratch};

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
        let scratch = Scratch::create(&self.directory, REPORTER).map_err(problem)?;
        let progress = schedule::back_up_with_inventory(&cluster, store.location()).await?;

        let began = Instant::now();
        let mut rehearsal = Rehearsal { point: progress.inventory_point, ..Rehearsal::default() };
        // Mistakes of this machine, such as a wrong key, are no failure of the backups.
        let backup = store.choose(&key, Choice::Named(&rehearsal.point)).map_err(refused)?;
        backup.be_patient();
        let size = backup.restore_size().map_err(refused)?.unwrap_or_default();
        let reserve_bytes = scratch.check_room(size).map_err(problem)?;
        let revisions = revision_policy(None, None);
        let compared = scratch
            .restore(&backup, &progress.inventories, reserve_bytes, revisions, services)
            .await;
        rehearsal.duration_ms = began.elapsed().as_millis() as u64;
        rehearsal.bytes = size.groups_bytes + size.files_bytes;
        drop(scratch);

        rehearsal.error = match &compared {
            Ok(parts) => differences(parts),
            Err(error) => error.to_string(),
        };
        if let Err(problem) = schedule::record_rehearsal(&cluster, &rehearsal).await {
            eprintln!(
                "WARNING: the cluster may not have recorded the rehearsal: {}",
                problem.reason()
            );
        }
        Ok(report(&rehearsal, &compared.map_err(problem)?))
    }
}

fn row(part: &Comparison) -> Vec<String> {
    let count =
        |found: Option<Inventory>| found.map_or("-".to_owned(), |found| found.records.to_string());
    let result = if part.is_equal() { "equal" } else { "differs" };
    vec![part.part.clone(), count(part.saved), count(part.restored), result.to_owned()]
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
    let rows: Vec<Vec<String>> = parts.iter().map(row).collect();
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
