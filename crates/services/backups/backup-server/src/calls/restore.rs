//! Receives a key space that is restored into the running cluster.

use crate::limits::{RESTORED_ACCOUNTS_BYTES_MAX, RESTORED_RECORD_BYTES_MAX};
use bytes::{Bytes, BytesMut};
use synod_access::{KeySpaceRefusal, KeySpaceRestore};
use synod_api::synod::backup::v1::{RecordPiece, RestoreKeySpaceRequest as Request};
use synod_auth::Accounts;
use synod_consensus::LogIndex;
use synod_mvcc::{RevisionPolicy, RevisionSkip};
use synod_service::Call;
use synod_service::convert::{port_number, quota};
use synod_service::errors::{failure, key_space_refused, snapshot_stalled};
use tokio::sync::mpsc::{self, Sender};
use tokio::time::timeout;
use tonic::{Status, Streaming};

fn malformed() -> Status {
    key_space_refused(KeySpaceRefusal::BadBackup)
}

/// Completes once the key space exists.
pub(super) async fn restore(call: &Call, requests: Streaming<Request>) -> Result<(), Status> {
    call.require_root().await?;
    let mut upload = Upload { call, requests };
    let start = upload.next().await?.and_then(|first| first.start).ok_or_else(malformed)?;
    let key_space = start.key_space.ok_or_else(malformed)?;
    let (accounts, first_pieces) = upload.accounts().await?;
    let (batches, records) = mpsc::channel(1);
    let restoring = call.access.restore_key_space(KeySpaceRestore {
        name: key_space.name,
        port: port_number(key_space.port)?,
        quota_bytes: quota(key_space.quota_bytes),
        accounts,
        applied: LogIndex(start.applied),
        policy: RevisionPolicy {
            skip: RevisionSkip::Count(start.bump_revision),
            compact: start.mark_compacted,
        },
        records,
    });
    let restoring = async { restoring.await.map_err(failure) };
    tokio::try_join!(upload.pass_on(first_pieces, batches), restoring).map(drop)
}

struct Upload<'a> {
    call: &'a Call,
    requests: Streaming<Request>,
}

impl Upload<'_> {
    /// The next request, as long as the caller is an administrator.
    async fn next(&mut self) -> Result<Option<Request>, Status> {
        let limit = self.call.limits().snapshot_stall_timeout;
        let next = timeout(limit, self.requests.message())
            .await
            .map_err(|_| snapshot_stalled(limit))??;
        self.call.require_known_root().await?;
        Ok(next)
    }

    /// The users and roles, and the first pieces of records, which end them.
    async fn accounts(&mut self) -> Result<(Accounts, Vec<RecordPiece>), Status> {
        let (mut records, mut bytes) = (Vec::new(), 0);
        loop {
            let request = self.next().await?.ok_or_else(malformed)?;
            for record in request.accounts {
                bytes += size_of_val(&record) + record.key.len() + record.value.len();
                records.push((record.key, record.value));
            }
            if bytes > RESTORED_ACCOUNTS_BYTES_MAX {
                return Err(malformed());
            }
            if !request.records.is_empty() {
                let accounts = Accounts::of_records(records).map_err(|_| malformed())?;
                return Ok((accounts, request.records));
            }
        }
    }

    /// Passes on the records. If the restore takes no more, it says why.
    async fn pass_on(
        mut self,
        mut pieces: Vec<RecordPiece>,
        batches: Sender<Vec<(Bytes, Bytes)>>,
    ) -> Result<(), Status> {
        let mut joiner = Joiner::default();
        while batches.send(joiner.add(pieces)?).await.is_ok() {
            let Some(request) = self.next().await? else { break };
            pieces = request.records;
        }
        Ok(())
    }
}

/// Joins pieces into records.
#[derive(Default)]
struct Joiner {
    unfinished: Option<(Bytes, BytesMut)>,
}

impl Joiner {
    /// Returns the records that these pieces complete.
    fn add(&mut self, pieces: Vec<RecordPiece>) -> Result<Vec<(Bytes, Bytes)>, Status> {
        let mut records = Vec::new();
        for piece in pieces {
            let (key, mut value) = self.unfinished.take().unwrap_or((piece.key, BytesMut::new()));
            value.extend_from_slice(&piece.value);
            if key.len() + value.len() > RESTORED_RECORD_BYTES_MAX {
                return Err(malformed());
            }
            if piece.is_continued {
                self.unfinished = Some((key, value));
            } else {
                records.push((key, value.freeze()));
            }
        }
        Ok(records)
    }
}
