//! Describes the cluster for a backup, and sends the states of this node's replicas to the member that makes it.

use super::refused;
use crate::bootstrap::BootstrapRecord;
use crate::cluster_version::ClusterVersion;
use crate::handle::NodeHandle;
use crate::limits::EXPORT_STALL_TIMEOUT;
use crate::members::unreadable;
use crate::message::send;
use bytes::Bytes;
use std::io;
use synod_access::{
    Backend, BackupSource, Context, Failure, InboundStream, KeySpaceSettings, StateChunks,
    chunks_of,
};
use synod_auth::{ACCOUNTS_PREFIX, Accounts, Realm};
use synod_catalog::{Inherited, KeySpaceRefusal, KeySpaces, Service, is_restore_pending};
use synod_consensus::{GroupId, StoreId};
use synod_mvcc::{Fatal, KeyRange, Range, ReadError, Reader};
use tokio::time::timeout;

/// What a backup must know of a cluster, as of `meta`, a state of its group 0.
pub(crate) fn backup_source(
    record: &BootstrapRecord,
    version: ClusterVersion,
    meta: &Reader,
    declared: &[&'static Service],
) -> Result<BackupSource, ReadError> {
    let mut services = Vec::new();
    for &service in declared {
        services.extend(service.running_groups(meta)?.service.map(|group| (service, group)));
    }
    let spaces = KeySpaces::read(meta)?;
    let running = spaces.iter().filter(|(.., runs)| *runs);
    let key_spaces = running.map(|(name, it, _)| KeySpaceSettings {
        name: name.to_owned(),
        group: it.group,
        port: it.port,
        quota_bytes: it.quota_bytes,
    });
    Ok(BackupSource {
        cluster: record.cluster.0,
        predecessor: record.predecessor().map(|cluster| cluster.0),
        consensus: record.consensus,
        cluster_version: version.number(),
        defaults_version: record.kind.defaults_version(record.cluster_version.number()),
        copies: Inherited::wanted_copies(meta)?,
        settings: synod_catalog::Settings::read(meta)?,
        port_of: None,
        key_spaces: key_spaces.collect(),
        is_restore_pending: is_restore_pending(meta)?,
        services,
    })
}

/// The users and roles of a realm as of `meta`.
pub(crate) fn accounts_in(realm: Realm, meta: &Reader) -> Result<Accounts, ReadError> {
    let prefix = realm.key(ACCOUNTS_PREFIX.as_bytes());
    let found = meta.range(&Range::of(KeyRange::prefix(prefix)))?.keys;
    let records = found.into_iter().map(|it| (realm.record(&it.key).unwrap_or_default(), it.value));
    let damaged = |error| ReadError::Fatal(Fatal::Corrupt(format!("the users and roles: {error}")));
    Accounts::of_records(records).map_err(damaged)
}

impl NodeHandle {
    /// See [`Backend::backup_source`].
    pub(crate) fn describe_for_backup(&self) -> Result<BackupSource, Failure> {
        let meta = self.host().status().meta().reader();
        let services = &self.shared.declared_services;
        backup_source(self.bootstrap_record(), self.cluster_version(), &meta, services)
            .map_err(unreadable)
    }

    /// The members that may have a replica, and that this node reaches.
    pub(super) fn reached_hosts(&self, group: GroupId) -> Result<Vec<StoreId>, Failure> {
        let record = self.group_record(group)?.ok_or(refused(KeySpaceRefusal::NotFound))?;
        // One that moves may still be on any member.
        let members = self.roster().map_err(unreadable)?.members.into_keys();
        let is_host = |it: &StoreId| record.hosts.as_ref().is_some_and(|hosts| hosts.contains(it));
        Ok(members.filter(|it| self.reaches(*it) && (record.is_moving() || is_host(it))).collect())
    }

    /// The state of this node's replica, with every entry that was acknowledged before.
    pub(super) async fn confirmed_state(&self, group: GroupId) -> Result<Reader, Failure> {
        let context = Context::new(group);
        self.linearize(&context).await?;
        self.reader(&context)
    }

    /// The same with every acknowledged commit, whose intents may not have been resolved yet.
    async fn settled_state(&self, group: GroupId) -> Result<Reader, Failure> {
        let state = self.confirmed_state(group).await?;
        if state.intents() == 0 {
            return Ok(state);
        }
        self.transactions().drain(group).await?;
        self.confirmed_state(group).await
    }

    /// For a backup of one key space by release 0.5. Closes the stream instead if the state cannot be confirmed.
    pub(super) async fn send_state(&self, group: GroupId, mut to: InboundStream) -> io::Result<()> {
        let state = self.settled_state(group).await.map_err(io::Error::other)?;
        send_chunks(chunks_of(state), &mut to).await
    }
}

/// Sends the chunks of a state, then an empty message.
pub(super) async fn send_chunks(mut chunks: StateChunks, to: &mut InboundStream) -> io::Result<()> {
    while let Some(chunk) = chunks.recv().await {
        timeout(EXPORT_STALL_TIMEOUT, send(to, &chunk.map_err(io::Error::other)?)).await??;
    }
    timeout(EXPORT_STALL_TIMEOUT, send(to, &Bytes::new())).await?
}
