//! What a backup reads from a cluster, and what a restore brings to one.

use crate::{Failure, KeySpaceSettings};
use bytes::Bytes;
use synod_auth::Accounts;
use synod_catalog::{Copies, Service, Settings};
use synod_consensus::{GroupId, LogIndex, Protocol};
use synod_mvcc::{CHUNK_BYTES_MAX, DeltaRequest, Fatal, Reader, RevisionPolicy};
use tokio::sync::mpsc;

/// The cluster that a backup is taken from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BackupSource {
    /// The cluster's id; also on the port of a key space.
    pub cluster: u64,
    /// The cluster whose data this one began with, by a recovery or a restore.
    pub predecessor: Option<u64>,
    /// Its consensus protocol.
    pub consensus: Protocol,
    /// Its version, which decides what releases must be able to restore the backup.
    pub cluster_version: u32,
    /// The version whose defaults it has; see [`crate::ClusterKind::defaults_version`].
    pub defaults_version: Option<u32>,
    /// How many copies its data should have.
    pub copies: Copies,
    /// Its settings, without the secret ones.
    pub settings: Settings,
    /// The key space of this port; `None` on the cluster's own port.
    pub port_of: Option<KeySpaceSettings>,
    /// The key spaces of teams; none on the port of one.
    pub key_spaces: Vec<KeySpaceSettings>,
    /// Whether it still waits for the files of an earlier backup.
    pub is_restore_pending: bool,
    /// The services whose service groups run, with those groups.
    pub services: Vec<(&'static Service, GroupId)>,
}

/// The encoded chunks of one state, in order. They end early after an error; the last chunk says that it is the last.
pub type StateChunks = mpsc::Receiver<Result<Bytes, Failure>>;

/// The state of a key space that a replica keeps until it is read or dropped.
pub trait PinnedState: std::fmt::Debug + Send + Sync {
    /// The last entry that it contains.
    fn position(&self) -> LogIndex;

    /// Begins to read it. Read one state of a [`PinnedCluster`] at a time.
    fn chunks(self: Box<Self>) -> StateChunks;

    /// Begins to read only what a backup lacks, as encoded [`synod_mvcc::DeltaPiece`]s.
    fn delta(self: Box<Self>, request: DeltaRequest) -> StateChunks;
}

impl PinnedState for Reader {
    fn position(&self) -> LogIndex {
        self.applied()
    }

    fn chunks(self: Box<Self>) -> StateChunks {
        chunks_of(*self)
    }

    /// Reads on a new thread, which inherits the caller's priority. If none can be started, the pieces end early.
    fn delta(self: Box<Self>, request: DeltaRequest) -> StateChunks {
        let (sender, pieces) = mpsc::channel(1);
        let _ = std::thread::Builder::new().name("synod-delta".to_owned()).spawn(move || {
            let sent = self.export_delta::<Option<Fatal>>(&request, &mut |piece| {
                sender.blocking_send(Ok(piece.encode())).map_err(|_| None)
            });
            if let Err(Some(fatal)) = sent {
                let _ = sender.blocking_send(Err(Failure::Fatal(fatal.to_string())));
            }
        });
        pieces
    }
}

/// States of a cluster with every write that was acknowledged before they were asked for. Each commit has taken effect in all
/// of them or in none.
#[derive(Debug)]
pub struct PinnedCluster {
    /// The cluster.
    pub source: BackupSource,
    /// Whether the cluster had all these states at the same time.
    pub is_one_moment: bool,
    /// The cluster's users and roles.
    pub accounts: Accounts,
    /// The default key space.
    pub keys: Reader,
    /// One for each key space of `source`, in that order.
    pub key_spaces: Vec<PinnedKeySpace>,
    /// One for each service of `source` that was not skipped, in that order.
    pub services: Vec<PinnedService>,
}

/// A service in a [`PinnedCluster`].
#[derive(Debug)]
pub struct PinnedService {
    /// Its declaration.
    pub service: &'static Service,
    /// The service group.
    pub state: Result<Reader, Failure>,
    /// Each data group, by id; `None` for one that is down. They have all that the service group refers to.
    pub data: Vec<(GroupId, Option<Box<dyn PinnedState>>)>,
}

/// A team's key space in a [`PinnedCluster`].
#[derive(Debug)]
pub struct PinnedKeySpace {
    /// Its name, port and quota.
    pub settings: KeySpaceSettings,
    /// Its users and roles.
    pub accounts: Accounts,
    /// `None` if it is down, or cannot end its transactions.
    pub state: Option<Box<dyn PinnedState>>,
}

/// A key space that is to be created from a backup.
#[derive(Debug)]
pub struct KeySpaceRestore {
    /// Its name.
    pub name: String,
    /// Where every member serves it.
    pub port: u16,
    /// See [`crate::KeySpace::quota_bytes`].
    pub quota_bytes: Option<u64>,
    /// Its users and roles.
    pub accounts: Accounts,
    /// The last entry that the state contains.
    pub applied: LogIndex,
    /// How its revisions continue.
    pub policy: RevisionPolicy,
    /// Batches of the state's records, in order. If they end before the last record, nothing is created.
    pub records: mpsc::Receiver<Vec<(Bytes, Bytes)>>,
}

/// Reads a state on a blocking thread, one chunk ahead of the receiver. The engine keeps what the state needs until the
/// receiver is dropped.
#[must_use]
pub fn chunks_of(reader: Reader) -> StateChunks {
    let (sender, chunks) = mpsc::channel(1);
    tokio::task::spawn_blocking(move || {
        let mut after = None;
        loop {
            let chunk = reader.export_chunk(after.as_ref(), CHUNK_BYTES_MAX);
            after = chunk.as_ref().ok().and_then(|chunk| chunk.resume_after.clone());
            let chunk = chunk.map(|chunk| chunk.bytes).map_err(|it| Failure::Fatal(it.to_string()));
            if sender.blocking_send(chunk).is_err() || after.is_none() {
                return;
            }
        }
    });
    chunks
}
