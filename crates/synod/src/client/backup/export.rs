//! Stores one exported state as a part of a backup.

use super::refused;
use crate::client::problem::Problem;
use bytes::Bytes;
use std::time::Duration;
use synod_api::synod::backup::v1::{self as pb, AccountsRecord, ExportResponse};
use synod_auth::Accounts;
use synod_backend::{KeySpaceSettings, StateChunks, chunks_of};
use synod_backup::{BackupWriter, KeySpace, Record, Source};
use synod_mvcc::{Reader, SnapshotChunk, SnapshotState};
use tokio::time::timeout;
use tonic::Streaming;

/// Why a state was not stored.
pub(super) enum NotStored {
    /// It did not arrive completely, for this reason. Other parts may.
    Incomplete(String),
    /// The backup cannot be written.
    Failed(Problem),
}

fn incomplete(cause: impl ToString) -> NotStored {
    NotStored::Incomplete(cause.to_string())
}

/// A state that is being exported.
pub(super) struct Export {
    pub(super) key_space: Option<KeySpace>,
    accounts: Vec<Record>,
    chunks: Chunks,
}

enum Chunks {
    /// From a running member, which may pause for so long; with a chunk that has arrived already.
    Member(Box<Streaming<ExportResponse>>, Duration, Option<Bytes>),
    /// From a data directory.
    Directory(StateChunks),
}

/// What a member says of itself in its first response.
pub(super) struct Sender {
    /// The cluster id that clients of its port see.
    pub(super) cluster_id: u64,
    /// `None` from older releases.
    pub(super) cluster: Option<pb::Cluster>,
}

impl Export {
    /// Reads the first response of a member.
    pub(super) async fn of_member(
        mut responses: Streaming<ExportResponse>,
        patience: Duration,
    ) -> Result<(Self, Sender), NotStored> {
        let first = next_response(&mut responses, patience).await?;
        let first = first.ok_or_else(|| incomplete("the member sent no data"))?;
        let key_space = |pb::KeySpace { name, port, quota_bytes }| {
            Ok(KeySpace { name, port: port.try_into().map_err(incomplete)?, quota_bytes })
        };
        let export = Self {
            key_space: first.key_space.map(key_space).transpose()?,
            accounts: first
                .accounts
                .into_iter()
                .map(|AccountsRecord { key, value }| (key, value))
                .collect(),
            chunks: Chunks::Member(Box::new(responses), patience, Some(first.chunk)),
        };
        let cluster_id = first.header.map_or(0, |header| header.cluster_id);
        Ok((export, Sender { cluster_id, cluster: first.cluster }))
    }

    /// Exports a state of a stopped member.
    pub(super) fn of_directory(
        settings: Option<&KeySpaceSettings>,
        accounts: &Accounts,
        state: Reader,
    ) -> Self {
        let key_space = settings.map(|it| KeySpace {
            name: it.name.clone(),
            port: it.port,
            quota_bytes: it.quota_bytes.unwrap_or(0),
        });
        // The secret that signs tokens stays in the directory.
        Self {
            key_space,
            accounts: accounts.records([0; 32]),
            chunks: Chunks::Directory(chunks_of(state)),
        }
    }

    /// Adds the state to a backup, and returns what state it is.
    pub(super) async fn store(mut self, backup: &mut BackupWriter) -> Result<Source, NotStored> {
        let failed = |error| NotStored::Failed(refused(error));
        let (mut part, mut after) = (backup.part(), Bytes::new());
        let source = loop {
            let chunk = SnapshotChunk::decode(self.next_chunk().await?).map_err(incomplete)?;
            if chunk.after != after {
                return Err(incomplete("a part of the data is missing"));
            }
            for (key, value) in &chunk.records {
                part.add(key.clone(), value).map_err(failed)?;
                after = key.clone();
            }
            if chunk.last {
                break source_of(&chunk)?;
            }
        };
        if let Chunks::Member(responses, patience, _) = &mut self.chunks {
            // The member takes the next export once it has ended this one.
            next_response(responses, *patience).await?;
        }
        part.finish(source, self.key_space, &self.accounts).map_err(failed)?;
        Ok(source)
    }

    async fn next_chunk(&mut self) -> Result<Bytes, NotStored> {
        let chunk = match &mut self.chunks {
            Chunks::Member(_, _, first @ Some(_)) => first.take(),
            Chunks::Member(responses, patience, None) => {
                next_response(responses, *patience).await?.map(|response| response.chunk)
            }
            Chunks::Directory(chunks) => chunks.recv().await.transpose().map_err(incomplete)?,
        };
        chunk.ok_or_else(|| incomplete("the data ended early"))
    }
}

async fn next_response(
    responses: &mut Streaming<ExportResponse>,
    patience: Duration,
) -> Result<Option<ExportResponse>, NotStored> {
    let next = timeout(patience, responses.message()).await;
    let next = next.map_err(|_| incomplete("the member sends nothing any more"))?;
    next.map_err(|status| incomplete(status.message()))
}

/// The last record of the last chunk tells what state it is.
fn source_of(last: &SnapshotChunk) -> Result<Source, NotStored> {
    let (key, value) = last.records.last().ok_or_else(|| incomplete("the data ended early"))?;
    let state = SnapshotState::of_record(key, value.clone()).map_err(incomplete)?;
    if state.has_intents() {
        return Err(incomplete("a transaction over several groups was in progress"));
    }
    Ok(Source { group: last.group.0, applied: state.applied().0, revision: state.revision().0 })
}
