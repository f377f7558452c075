//! Runs the node's store of chunks. Every node has one, whether or not it has a port for S3.

use crate::client_threads;
use crate::serve::Failed;
use clap::Args;
use std::convert::Infallible;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use synod_access::AccessControl;
use synod_cli::duration::parse_duration;
use synod_files_server::{DIRECTORY, FilesOptions, FilesService};
use synod_node::{NodeHandle, StopReason};
use tokio::runtime::{Builder, Runtime};

/// The flags of the store of chunks.
#[derive(Args, Clone, Debug)]
pub(crate) struct FilesFlags {
    /// Free disk space, in bytes, below which this node accepts no more chunks of files, so that
    /// its log has room [default: 4 GiB or 5% of the disk, whichever is more]
    #[arg(long, value_name = "BYTES")]
    files_reserve_bytes: Option<u64>,

    /// How long the chunks of a deleted or replaced file are kept, so that downloads can finish.
    /// The same on every node
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
    files_keep_deleted: Duration,
}

/// The threads for the bytes of files, apart from those that serve keys: see [`synod_files_server::Files::runtime`].
pub(crate) struct FilesThreads(Option<Runtime>);

impl FilesThreads {
    pub(crate) fn start() -> Result<Self, Failed> {
        let mut builder = Builder::new_multi_thread();
        let built = builder
            .worker_threads(client_threads())
            .thread_name("synod-files")
            .enable_all()
            .build();
        let failed =
            |error| Failed::cannot_start(format!("cannot start threads for files: {error}"));
        Ok(Self(Some(built.map_err(failed)?)))
    }

    fn runtime(&self) -> &Runtime {
        self.0.as_ref().expect("only the drop takes it")
    }
}

impl Drop for FilesThreads {
    /// A task of another runtime must not wait for the threads.
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}

impl FilesFlags {
    /// Starts the service of a node with this data directory.
    pub(crate) async fn start(
        &self,
        data_directory: &Path,
        node: &NodeHandle,
        access_control: AccessControl,
        threads: &FilesThreads,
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
