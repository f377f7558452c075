//! Runs the node's store of chunks. Every node has one, whether or not it has a port for S3.

use crate::Plan;
use crate::exit::Failed;
use crate::settings::SettingsInForce;
use crate::threads::ServiceThreads;
use clap::Args;
use std::convert::Infallible;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use synod_access::AccessControl;
use synod_cli::size::parse_size;
use synod_files_server::limits::RETENTION_MAX_DEFAULT;
use synod_files_server::{
    DIRECTORY, FilesOptions, FilesService, MasterKeys, check_new_disks, disk_path,
};
use synod_node::{NodeHandle, StopReason};

/// The flags of the store of chunks.
#[derive(Args, Clone, Debug)]
pub(crate) struct FilesFlags {
    /// Directories for the chunks of files, each on a disk of its own, separated by commas. The
    /// node adds those that it does not know; only `synod disk remove` takes one away [default:
    /// chunks/ in the data directory]
    #[arg(long, value_parser = |path: &str| disk_path(path.trim()), value_delimiter = ',', value_name = "DIRECTORIES")]
    files_disks: Vec<PathBuf>,

    /// Free space of a disk, in bytes, below which it gets no more chunks of files, so that the
    /// log has room [default: 4 GiB or 5% of the disk, whichever is more; 1% of a disk that has
    /// only chunks]
    #[arg(long, value_parser = parse_size, value_name = "BYTES")]
    pub(crate) files_reserve_bytes: Option<u64>,

    /// The master key for encrypted objects, as `openssl rand -hex 32` prints it. The same on
    /// every node, and outside the data directory. Keep a copy: only encrypted backups have it
    #[arg(long, value_name = "FILE")]
    pub(crate) files_key_file: Option<PathBuf>,
}

/// Reads the file of `--files-key-file`.
///
/// # Errors
/// It cannot be read, has no keys, or lies in the data directory, whose copies would then have it.
pub fn read_master_keys(file: &Path, data_directory: &Path) -> Result<MasterKeys, String> {
    let refusal =
        |why: &dyn std::fmt::Display| format!("--files-key-file {}: {why}", file.display());
    let real = file.canonicalize().ok().zip(data_directory.canonicalize().ok());
    if real.is_some_and(|(file, directory)| file.starts_with(directory)) {
        return Err(refusal(
            &"it lies in the data directory, beside the objects that it protects: move it",
        ));
    }
    MasterKeys::parse(&synod_text::read(file).map_err(|error| refusal(&error))?)
        .map_err(|why| refusal(&why))
}

impl FilesFlags {
    /// Refuses what no node could start with.
    pub(crate) fn check(&self) -> Result<(), String> {
        let disks = &self.files_disks;
        match disks.iter().enumerate().find(|(position, path)| disks[..*position].contains(path)) {
            Some((_, path)) => Err(format!("--files-disks names {} twice", path.display())),
            None => Ok(()),
        }
    }

    /// The keys of `--files-key-file`, or none.
    pub(crate) fn master_keys(&self, data_directory: &Path) -> Result<MasterKeys, Failed> {
        let keys = self.files_key_file.as_ref().map(|file| read_master_keys(file, data_directory));
        Ok(keys.transpose().map_err(Failed::cannot_start)?.unwrap_or_default())
    }

    /// Starts the service of a node with this data directory.
    pub(crate) async fn start(
        &self,
        data_directory: &Path,
        settings: &SettingsInForce,
        node: &NodeHandle,
        access_control: AccessControl,
        threads: &ServiceThreads,
    ) -> Result<FilesService, Failed> {
        let options = FilesOptions {
            master_keys: self.master_keys(data_directory)?,
            retention_max: settings
                .follow(|it| it.files_retention_max.unwrap_or(RETENTION_MAX_DEFAULT)),
            reserve_bytes: self.files_reserve_bytes,
            disks: self.files_disks.clone(),
            cluster: node.cluster().0,
            recovered_from: Some(node.bootstrap_record().continues.0).filter(|id| *id != 0),
            keep_deleted: settings.follow(|it| it.files_keep_deleted),
            pacer: node.host().pacer().clone(),
            ..FilesOptions::new(data_directory.join(DIRECTORY))
        };
        let started = FilesService::start(access_control, Arc::new(node.clone()), options);
        let started = threads.runtime().spawn(started).await;
        started.unwrap_or_else(|error| Err(error.to_string())).map_err(Failed::cannot_start)
    }
}

impl Plan {
    /// The directories of `--files-disks`.
    #[must_use]
    pub fn disks(&self) -> &[PathBuf] {
        &self.files.files_disks
    }

    /// Checks those directories before the first start, without writing to them.
    ///
    /// # Errors
    /// The node would refuse one.
    pub fn check_new_disks(&self, data_directory: &Path, joins: bool) -> Result<(), String> {
        check_new_disks(self.disks(), data_directory, joins)
    }
}

/// Stops the node if the chunks in its data directory fail, as a failure of its log does.
pub(crate) async fn stop_on_failure(service: &FilesService, node: &NodeHandle) -> Infallible {
    node.host().stop_signal().send(StopReason::Disk(service.failed().await));
    pending().await
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_node_protects_the_directory_that_the_store_uses() {
        assert_eq!(synod_node::paths::CHUNKS_DIRECTORY, super::DIRECTORY);
    }
}
