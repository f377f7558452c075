//! Writes a backup to the directory of a client. The member compresses and encrypts it, so the recovery key stays in the cluster.
//!
//! The call owns the pinned states and the hold of the files, so they end with it: when the client leaves or stalls. It counts as
//! one snapshot.

use super::link::link;
use crate::directory::{DirectoryBackup, Encryption, Objects, Pinned, scope_of};
use crate::limits::{KEY_SPACE_RESPONSE_BYTES_MAX, RESPONSE_BYTES_MAX};
use crate::point::{FilesState, KeysState, States};
use crate::waiter::{Waiter, unavailable};
use crate::worker::{Worker, lower_priority};
use std::sync::Arc;
use synod_access::{BackupSource, KeySpaceSettings};
use synod_api::synod::backup::v1::create_request::Kind;
use synod_api::synod::backup::v1::{CreateOptions, CreateRequest, CreateResponse};
use synod_backup::BackupError;
use synod_backup::repository::RecoveryKey;
use synod_catalog::StreamGroups;
use synod_consensus::GroupId;
use synod_files_server::{FILES, Files};
use synod_files_service::backup::{Responses, next, responses, unexpected};
use synod_frontend::grpc::{panicked, status};
use synod_mvcc::Reader;
use synod_service::Call;
use synod_service::errors::{failure, invalid};
use tokio::sync::watch;
use tonic::{Code, Response, Status, Streaming};

pub(super) async fn create(
    call: Call,
    files: Option<Files>,
    mut requests: Streaming<CreateRequest>,
) -> Result<Response<Responses<CreateResponse>>, Status> {
    call.require_root().await?;
    let time_limit = call.limits().snapshot_stall_timeout;
    let first = next(&mut requests, time_limit).await?.and_then(|request| request.kind);
    let Some(Kind::Options(options)) = first else { return Err(unexpected()) };
    let permit = call.begin_snapshot()?;
    // A member without a quorum fails now, while the client can still choose another.
    call.linearize().await?;
    let source = call.access.backup_source().await.map_err(failure)?;
    let source = source.ok_or_else(|| refused("this server has no cluster"))?;
    let only = only_key_space(&source, &options.key_space)?;
    let plan = Plan { call, files, options, source, only };

    let key =
        plan.encryption()?.key(plan.meta().map_err(status_of)?.as_ref()).map_err(status_of)?;
    let scope = scope_of(&plan.source, plan.only.as_ref(), &plan.skipped_services());
    let bytes_max =
        if plan.only.is_some() { KEY_SPACE_RESPONSE_BYTES_MAX } else { RESPONSE_BYTES_MAX };
    let (link, relay) = link(time_limit, bytes_max);
    let (keep_running, stopped) = watch::channel(());
    let mut waiter = Waiter::new(stopped);
    waiter.piece_timeout = Some(time_limit);
    let backup = DirectoryBackup { link: Arc::new(link), key, waiter };
    let writer = Worker::spawn("synod-backup", move || {
        let _permit = permit;
        lower_priority();
        backup.write(scope, || backup.waiter.wait(plan.pin())?)
    });
    let writer = writer.map_err(|error| status_of(unavailable(error)))?;
    Ok(responses(|client| async move {
        let _keep_running = keep_running;
        relay.run(client, requests).await?;
        writer.join().await.map_err(|_| panicked())?.map_err(status_of)
    }))
}

/// The key space of this port, or the one that the client has named.
fn only_key_space(source: &BackupSource, name: &str) -> Result<Option<KeySpaceSettings>, Status> {
    match &source.port_of {
        Some(served) if name.is_empty() || served.name == name => Ok(Some(served.clone())),
        Some(served) => Err(refused(&format!(
            "this is the port of the key space {}: use that of {name}, or of the cluster",
            served.name
        ))),
        None if name.is_empty() => Ok(None),
        None => {
            let found = source.key_spaces.iter().find(|key_space| key_space.name == name);
            found
                .cloned()
                .map(Some)
                .ok_or_else(|| refused(&format!("there is no key space {name}")))
        }
    }
}

/// What a client has asked for.
struct Plan {
    call: Call,
    files: Option<Files>,
    options: CreateOptions,
    source: BackupSource,
    only: Option<KeySpaceSettings>,
}

impl Plan {
    fn encryption(&self) -> Result<Encryption, Status> {
        match &self.options.recovery_key[..] {
            [] if self.options.no_encryption => Ok(Encryption::Off),
            [] => Ok(Encryption::ByCluster),
            key => {
                let key = key.try_into().map_err(|_| invalid("a recovery key has 32 bytes"))?;
                Ok(Encryption::By(RecoveryKey(key)))
            }
        }
    }

    /// The state of group 0; `None` on the port of a team.
    fn meta(&self) -> Result<Option<Reader>, BackupError> {
        let read = || self.call.access.as_node().in_group(GroupId::META).reader_now();
        self.source.port_of.is_none().then(read).transpose().map_err(unavailable)
    }

    fn skipped_services(&self) -> Vec<&'static str> {
        if self.only.is_some() {
            return self.source.services.iter().map(|(service, _)| service.name).collect();
        }
        let files = (self.options.skip_files || self.files.is_none()).then_some(FILES.name);
        let streams = self.options.skip_streams.then_some(StreamGroups::SERVICE);
        files.into_iter().chain(streams).collect()
    }

    async fn pin(self) -> Result<Pinned, BackupError> {
        let Some(only) = &self.only else { return self.pin_cluster().await };
        let origin = match self.source.port_of {
            Some(_) => self.pin_own_key_space().await.map_err(|it| unavailable(it.message()))?,
            None => self.pin_key_space(only).await?,
        };
        let states = States::of_key_space(self.source, origin);
        Ok(Pinned { states, meta: None, key_file: String::new(), objects: None })
    }

    async fn pin_own_key_space(&self) -> Result<KeysState, Status> {
        let accounts = self.call.access.read_accounts(Clone::clone).await.map_err(failure)?;
        self.call.linearize().await?;
        let state = self.call.settled_reader().await?;
        Ok(KeysState { settings: self.only.clone(), accounts, state: Ok(Box::new(state)) })
    }

    async fn pin_key_space(&self, only: &KeySpaceSettings) -> Result<KeysState, BackupError> {
        let found =
            self.pin_states().await?.key_spaces.into_iter().find(|it| it.group() == only.group);
        found.ok_or_else(|| unavailable(format!("the key space {} was deleted", only.name)))
    }

    /// The hold begins before the state of the files is pinned, so that it keeps all objects of that state.
    async fn pin_cluster(&self) -> Result<Pinned, BackupError> {
        let mut objects = None;
        if let Some(files) = self.files.clone().filter(|_| !self.options.skip_files) {
            let access = self.call.access.clone();
            let hold = files.export(&access).await.map_err(|error| {
                let advice = "--skip-files saves everything else";
                unavailable(format!("the files cannot be saved: {error}; {advice}"))
            })?;
            objects =
                Some(Objects { files, access, hold, skips_lost: self.options.skip_lost_files });
        }
        let mut states = self.pin_states().await?;
        if self.options.skip_files {
            states.files = FilesState::LeftOut;
        }
        let key_file = self.files.iter().map(|files| files.master_keys().reveal()).collect();
        Ok(Pinned { states, meta: self.meta()?, key_file, objects })
    }

    async fn pin_states(&self) -> Result<States, BackupError> {
        let pinned = self.call.access.pin_cluster(self.skipped_services()).await;
        pinned.map(States::from).map_err(unavailable)
    }
}

fn refused(text: &str) -> Status {
    status(Code::FailedPrecondition, &format!("synod: {text}"), true)
}

/// Only a lost object makes it useless to repeat the backup.
fn status_of(error: BackupError) -> Status {
    match error {
        BackupError::Lost(_) => refused(&error.to_string()),
        _ => status(Code::Aborted, &format!("synod: {error}"), true),
    }
}
