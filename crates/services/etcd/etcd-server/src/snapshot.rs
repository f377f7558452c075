//! `Snapshot`: all keys, leases, users and roles of one moment, in the format of etcd's storage.
//!
//! etcd orders keys by revision and Synod by name, so the file is written to the temporary directory
//! before it is sent. A client that reads slowly keeps that file and a thread, but no view of the
//! engine. One that stops reading loses both.

mod write;

pub use write::{SnapshotError, write_snapshot};

use crate::proto::etcdserverpb::SnapshotResponse;
use futures::StreamExt;
use futures::stream::{BoxStream, once};
use std::future::ready;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use synod_auth::Accounts;
use synod_etcd_file::{Blob, Snapshot};
use synod_frontend::grpc::panicked;
use synod_mvcc::Reader;
use synod_service::Call;
use synod_service::errors::{read_error, snapshot_failed, snapshot_stalled, too_many_snapshots};
use synod_service::limits::CONCURRENT_SNAPSHOTS_MAX;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::SendTimeoutError;
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// The etcd release whose storage format is written. Clients show it as the oldest that can restore
/// the file without conversion.
const STORAGE_VERSION: &str = "3.5.0";

/// The responses of one call.
pub(crate) type Blobs = BoxStream<'static, Result<SnapshotResponse, Status>>;

/// Starts a thread that writes a snapshot of the local state, and sends it.
pub(crate) async fn open(base: &Call) -> Result<Blobs, Status> {
    let permit = Arc::clone(&base.snapshots)
        .try_acquire_owned()
        .map_err(|_| too_many_snapshots(CONCURRENT_SNAPSHOTS_MAX))?;
    // A snapshot needs no leader, so it goes without the commits that cannot be resolved now.
    let reader = match base.settled_reader().await {
        Ok(reader) => reader,
        Err(_) => base.reader().await?,
    };
    let (blobs, sent) = mpsc::channel(1);
    let export = Export {
        reader,
        accounts: base.access.known_accounts(),
        term: base.leadership().term,
        directory: std::env::temp_dir(),
        stall_timeout: base.limits().snapshot_stall_timeout,
        blobs,
    };
    let task = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        export.run()
    });
    // Whatever ends a snapshot early must be an error: a client keeps what ends without one.
    let failure = once(task).filter_map(|ended| {
        let result = ended.unwrap_or_else(|_| Err(panicked()));
        ready(result.err().map(Err))
    });
    Ok(ReceiverStream::new(sent).map(|blob| Ok(response(blob))).chain(failure).boxed())
}

struct Export {
    reader: Reader,
    accounts: Accounts,
    term: u64,
    /// Where the temporary files go.
    directory: PathBuf,
    /// See [`SNAPSHOT_STALL_TIMEOUT`](synod_service::limits::SNAPSHOT_STALL_TIMEOUT).
    stall_timeout: Duration,
    /// Closed once the client has gone.
    blobs: Sender<Blob>,
}

/// Why an export ends early.
enum Stop {
    Write(SnapshotError),
    Stalled,
}

impl From<SnapshotError> for Stop {
    fn from(error: SnapshotError) -> Self {
        Self::Write(error)
    }
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Write(error.into())
    }
}

impl Export {
    fn run(self) -> Result<(), Status> {
        let (directory, stall_timeout) = (self.directory.clone(), self.stall_timeout);
        self.write_and_send().map_err(|stop| match stop {
            Stop::Write(SnapshotError::Read(error)) => read_error(error),
            Stop::Write(SnapshotError::File(error)) => snapshot_failed(&directory, &error),
            Stop::Stalled => snapshot_stalled(stall_timeout),
        })
    }

    fn write_and_send(self) -> Result<(), Stop> {
        let Self { reader, accounts, term, directory, stall_timeout, blobs } = self;
        let snapshot =
            write_snapshot(&reader, &accounts, term, &directory, &|| !blobs.is_closed())?;
        drop(reader);
        Handle::current().block_on(send(snapshot, &blobs, stall_timeout))
    }
}

/// Sends a snapshot as fast as the client reads it. A client that is gone is not an error.
async fn send(
    snapshot: Snapshot,
    client: &Sender<Blob>,
    stall_timeout: Duration,
) -> Result<(), Stop> {
    for blob in snapshot {
        match client.send_timeout(blob?, stall_timeout).await {
            Ok(()) => {}
            Err(SendTimeoutError::Timeout(_)) => return Err(Stop::Stalled),
            Err(SendTimeoutError::Closed(_)) => break,
        }
    }
    Ok(())
}

fn response(blob: Blob) -> SnapshotResponse {
    SnapshotResponse {
        header: None,
        remaining_bytes: blob.remaining_bytes,
        blob: blob.bytes,
        version: STORAGE_VERSION.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_access::Backend;
    use synod_test_node::TestNode;

    #[tokio::test]
    async fn without_a_temporary_directory_the_client_is_told_what_to_do() {
        let node = TestNode::start();
        let reader = node.reader(&TestNode::CONTEXT).unwrap();
        let (blobs, _sent) = mpsc::channel(1);
        let directory = "/nonexistent".into();
        let accounts = Accounts::default();
        let export =
            Export { reader, accounts, term: 1, directory, stall_timeout: Duration::MAX, blobs };
        let text = export.run().unwrap_err().message().to_owned();
        assert!(text.contains("/nonexistent") && text.contains("TMPDIR"), "{text}");
    }
}
