//! Runs the node's store of chunks. Every node has one, whether or not it has a port for S3.

use crate::serve::Failed;
use crate::threads::ServiceThreads;
use clap::Args;
use std::convert::Infallible;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use synod_access::AccessControl;
use synod_cli::duration::parse_duration;
use synod_cli::size::parse_size;
use synod_files_server::{DIRECTORY, FilesOptions, FilesService};
use synod_node::{NodeHandle, StopReason};

/// The flags of the store of chunks.
#[derive(Args, Clone, Debug)]
pub(crate) struct FilesFlags {
    /// Free disk space, in bytes, below which this node accepts no more chunks of files, so that
    /// its log has room [default: 4 GiB or 5% of the disk, whichever is more]
    #[arg(long, value_parser = parse_size, value_name = "BYTES")]
    files_reserve_bytes: Option<u64>,

    /// How long the chunks of a deleted or replaced file are kept, so that downloads can finish.
    /// The same on every node
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
    files_keep_deleted: Duration,
}

impl FilesFlags {
    /// Starts the service of a node with this data directory.
    pub(crate) async fn start(
        &self,
        data_directory: &Path,
        node: &NodeHandle,
        access_control: AccessControl,
        threads: &ServiceThreads,
    ) -> Result<FilesService, Failed> {
        let options = FilesOptions {
            reserve_bytes: self.files_reserve_bytes,
            keep_deleted: self.files_keep_deleted,
            pacer: node.host().pacer().clone(),
            ..FilesOptions::new(data_directory.join(DIRECTORY))
        };
        let started = FilesService::start(access_control, Arc::new(node.clone()), options);
        let started = threads.runtime().spawn(started).await;
        started.unwrap_or_else(|error| Err(error.to_string())).map_err(Failed::cannot_start)
    }
}

/// Stops the node if its store of chunks fails, as a failure of its log does.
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
