//! `synod backup create`.

mod record;
mod running;
mod stopped;

use super::location::read_key;
use super::{
    describe_encryption, describe_skipped, files_json, key_id, lacks, lines, missing, saved,
    with_services,
};
use clap::Args;
use serde_json::json;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;
use synod_backup::{BackupDirectory, Created};
use synod_backup_server::Encryption;
use synod_catalog::Service;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use tokio::task::spawn_blocking;

/// Notes for the help.
pub(super) const HELP: &str = "\
The backup has the cluster's keys and the key spaces of all teams, with every write that was
acknowledged before the command, and with revisions, history, leases and users. On the port of a key
space, it has that key space. One directory holds many backups; what an earlier one has is not
stored again. Every new byte is read back before the backup counts.

The backup has the sagas, the topics with their messages and consumer groups, and the files, too. An
object that the last backup in the directory has is not read again.

The cluster's recovery key encrypts the backup, and a restore needs that key. Without a key, the
backup leaves out the cluster's secrets: those of access keys, encrypted objects, alerts and CAs.

A commit over several key spaces or files is in a backup of the cluster completely or not at all;
such commits pause for some milliseconds when it begins. A backup of one key space, or of
--data-dir, can cut a commit in half.

Prints the backup's name, its revision, its size, and how many bytes were new. Reports a complete
backup to the cluster, for `synod cluster backups` and the metrics.

Exit code 4: a key space, messages, files or lost objects could not be saved, or a restore of files is
pending. The backup has everything else, and records what it lacks.

Example:
  synod backup create /mnt/backups --endpoints n1:2379,n2:2379,n3:2379";

/// Arguments of the command.
#[derive(Args, Clone, Debug)]
pub struct Create {
    /// Where backups are stored, on this machine; created if it does not exist
    directory: PathBuf,
    /// Save only this key space
    #[arg(long, value_name = "NAME")]
    keyspace: Option<String>,
    /// Read the data directory of a stopped member instead of asking the cluster. It may lack the newest writes
    #[arg(long, value_name = "DIRECTORY")]
    data_dir: Option<PathBuf>,
    /// Save everything but the files
    #[arg(long, conflicts_with = "keyspace")]
    skip_files: bool,
    /// Save no topics, messages and consumer groups
    #[arg(long, conflicts_with = "keyspace")]
    skip_streams: bool,
    /// Data directories of other stopped members, for the messages that --data-dir lacks
    #[arg(long, value_name = "DIRECTORIES", value_delimiter = ',', requires = "data_dir")]
    #[arg(conflicts_with_all = ["keyspace", "skip_streams"])]
    messages_from: Vec<PathBuf>,
    /// Go on without objects of which no member has an intact copy
    #[arg(long, conflicts_with_all = ["keyspace", "data_dir", "skip_files"])]
    skip_lost_files: bool,
    /// A file with a key of `synod backup new-key`, which encrypts the backup; - for standard input [env, with the key
    /// itself: SYNOD_RECOVERY_KEY] [default: the cluster's recovery key]
    #[arg(long, value_name = "FILE")]
    recovery_key_file: Option<PathBuf>,
    /// Do not encrypt the backup, and leave the cluster's secrets out
    #[arg(long, conflicts_with = "recovery_key_file")]
    no_encryption: bool,
}

impl Create {
    pub(super) async fn run(
        self,
        global: &Global,
        services: &[&'static Service],
    ) -> Result<Report, Problem> {
        let encryption = if self.no_encryption {
            Encryption::Off
        } else {
            read_key(self.recovery_key_file.as_deref())?
                .map_or(Encryption::ByCluster, Encryption::By)
        };
        let directory = BackupDirectory::at(&self.directory);
        let writer = Arc::new(directory.begin(|text| eprintln!("synod: {text}")));
        let mut endpoints = None;
        let ended = match self.data_dir.clone() {
            Some(data) => {
                let (writer, flags, services) =
                    (Arc::clone(&writer), self.clone(), services.to_vec());
                let save = move || stopped::save(writer, &data, (&flags, encryption), &services);
                spawn_blocking(save).await.expect("the backup does not panic")
            }
            None => {
                let endpoints = endpoints.insert(Cluster::new(global)?);
                running::save(&writer, endpoints, self.options(encryption)).await
            }
        };
        // A complete backup counts, whatever happens to its member afterwards.
        let Some(created) = writer.created() else {
            return Err(ended.err().unwrap_or_else(|| incomplete("the data ended early")));
        };
        let mut report = report(&created);
        let Created { name, manifest, .. } = &created;
        if manifest.origin().is_cluster() && !manifest.is_one_moment && self.data_dir.is_none() {
            eprintln!(
                "WARNING: {name} is not one moment: it may have a write without an earlier one of another service. The \
                 cluster is overloaded, or a member has just failed. Repeat the command"
            );
        }
        if manifest.leaves_out_files && !self.skip_files {
            eprintln!(
                "synod: the backup {name} has everything else, but only a running cluster can save its files and their master keys"
            );
            report.exit_code = Some(4);
        }
        if let Some(endpoints) = endpoints.filter(|_| report.exit_code.is_none()) {
            record::record(&endpoints, &created, &self.directory).await;
        }
        Ok(report)
    }
}

fn report(Created { name, manifest, new_bytes, read }: &Created) -> Report {
    let (revision, bytes) = (manifest.first().source.revision, manifest.bytes());
    for lack in lacks(manifest) {
        eprintln!("synod: the backup {name} has everything else, but {lack}");
    }
    if !name.starts_with(&manifest.time.replace(':', "-")) {
        eprintln!(
            "WARNING: an earlier backup has a later time than this machine's clock, so one of the clocks is wrong. \
             The name of the new backup keeps them in order"
        );
    }
    let mut files = files_json(manifest);
    if let Some(saved) = &manifest.files {
        eprintln!(
            "saved {} objects; {} with {} bytes were new",
            saved.objects, read.objects, read.bytes
        );
        (files["read_objects"], files["read_bytes"]) = (read.objects.into(), read.bytes.into());
    }
    describe_skipped(name, manifest);
    describe_encryption(name, manifest);
    let row = vec![name.to_owned(), revision.to_string(), bytes.to_string(), new_bytes.to_string()];
    Report {
        plain: lines(std::slice::from_ref(&row)),
        columns: vec!["backup", "revision", "bytes", "new bytes"],
        rows: vec![row],
        json: with_services(
            manifest,
            json!({
                "backup": name, "revision": revision, "bytes": bytes, "new_bytes": new_bytes,
                "key_spaces": saved(manifest), "missing": missing(manifest), "files": files,
                "recovery_key_id": key_id(manifest),
            }),
        ),
        exit_code: lacks(manifest).next().map(|_| 4),
        ..Report::default()
    }
}

fn incomplete(cause: impl Display) -> Problem {
    Problem::Unavailable(format!("{cause}. The backup is incomplete and does not count: repeat it"))
}
