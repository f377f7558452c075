//! What a restore does through a node without ports, before any other node may start in the directory.

use super::files::{READY_INTERVAL, READY_TIMEOUT, RESERVE_BYTES};
use super::interrupted;
use crate::files::Verified;
use crate::{ClusterRestore, Error};
use std::sync::Arc;
use synod_access::{Access, AccessControl, Audit, Context, Failure, LoginOptions};
use synod_api::synod::backup::v1::{BackupSchedule, BackupStore};
use synod_auth::ROOT;
use synod_backup_server::defaults::{continued, default_schedule};
use synod_backup_server::{self as backups, ScheduledBackups};
use synod_consensus::GroupId;
use synod_files_server::{DIRECTORY, Files, FilesOptions, FilesService};
use synod_mvcc::{Command, Put};
use synod_node::{FirstMember, NodeHandle};
use synod_setup::{ClusterRecord, Invitation, JoinToken, invite_before_first_start};
use tokio::time::{Instant, sleep};

/// What a new cluster is to its original.
#[derive(Clone, PartialEq, Debug)]
pub enum Role {
    /// The original may still run. The copy uses none of its outside addresses, and makes no backups.
    Copy,
    /// It takes the original's place.
    Live {
        /// Where its backups go.
        store: Option<Box<BackupStore>>,
    },
}

/// Whether a new cluster makes backups.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Schedule {
    /// It is a copy, or has no store.
    None,
    /// It does, with the interval and the retention of the original.
    Resumed,
    /// It was meant to, but does not, for this reason.
    Refused(String),
}

/// The token that admits the other machines to a cluster.
#[derive(Clone, Debug)]
pub struct Invite {
    /// The built-in CAs that the member will start with; `None` if the operator brings the certificates.
    pub record: Option<ClusterRecord>,
    /// Where it will serve clients, as `HOST:PORT`.
    pub client_address: String,
    /// What the token allows.
    pub invitation: Invitation,
}

/// The results of the steps after the files.
type Ending = (Schedule, Option<JoinToken>);

impl ClusterRestore<'_> {
    /// Completes once a node can start in the member's directory.
    pub(super) async fn take_last_steps(
        &self,
        member: &FirstMember,
        files: Option<Verified>,
        is_continued: bool,
    ) -> Result<Ending, Error> {
        // A rehearsal shows that a node starts.
        let needs_node = files.is_some()
            || is_continued
            || self.role != Role::Copy
            || self.invite.is_some()
            || self.inventories.is_some();
        if !needs_node {
            member.end_downloads()?;
            return Ok((Schedule::None, None));
        }
        let node =
            member.start_without_ports(self.services).await.map_err(|error| interrupted(&error))?;
        let ending = self.with_node(member, &node.handle(), files, is_continued).await;
        node.stop().await;
        let ending = ending?;
        member.finish().map_err(|error| interrupted(&error))?;
        Ok(ending)
    }

    async fn with_node(
        &self,
        member: &FirstMember,
        node: &NodeHandle,
        verified: Option<Verified>,
        is_continued: bool,
    ) -> Result<Ending, Error> {
        let control =
            AccessControl::new(Arc::new(node.clone()), LoginOptions::default(), Audit::default());
        let options = FilesOptions {
            disks: self.member.disks.clone(),
            cluster: node.cluster().0,
            // Disks of their own keep the reserve that a node leaves there.
            reserve_bytes: self.member.disks.is_empty().then_some(RESERVE_BYTES),
            master_keys: self.master_keys.clone(),
            ..FilesOptions::new(member.data_directory.join(DIRECTORY))
        };
        let service = FilesService::start(control.clone(), Arc::new(node.clone()), options).await;
        let service = service.map_err(|cause| interrupted(&cause))?;
        let files = service.files();
        let steps = async {
            let meta = control.as_node(Context::new(GroupId::META));
            await_leader(&meta).await.map_err(|failure| interrupted(&failure))?;
            super::files::check_disks(&files).await?;
            super::files::check_disks_are_named(&files, &self.member)?;
            if let Some(verified) = verified {
                let access = control.as_node(Context::new(GroupId::DEFAULT));
                let restored = super::files::write(&files, &access, member, verified).await?;
                let further = if is_continued { "further " } else { "" };
                self.reporter.note(format!(
                    "restored {} {further}objects with {} bytes",
                    restored.objects, restored.bytes
                ));
            }
            let schedule = self.take_role(&control, &meta, files.clone()).await?;
            Ok((schedule, self.issue_token(&meta).await?))
        };
        let ending = tokio::select! {
            ending = steps => ending,
            reason = node.stopped() => Err(interrupted(&reason)),
            reason = service.failed() => Err(interrupted(&reason)),
        };
        service.stop().await;
        ending
    }

    /// Overrules the role that an interrupted run has given the cluster.
    async fn take_role(
        &self,
        control: &AccessControl,
        meta: &Access,
        files: Files,
    ) -> Result<Schedule, Error> {
        let backups = ScheduledBackups::new(control, files);
        let taken = async {
            backups.stop().await?;
            let Role::Live { store } = &self.role else {
                // The record of the first run fits the settings that it has stored.
                if let Some((key, value)) = self.waiting_record()
                    && !backups.is_unconfirmed()?
                {
                    meta.propose(&Command::Put(Put { key, value, ..Put::default() })).await?;
                }
                return Ok(Schedule::None);
            };
            backups.confirm_live().await?;
            let Some(store) = store else { return Ok(Schedule::None) };
            match resume_schedule(&backups, store, self.backup.manifest().cluster.id).await {
                Err(backups::Error::Refused(reason)) => Ok(Schedule::Refused(reason)),
                resumed => resumed.map(|()| Schedule::Resumed),
            }
        };
        taken.await.map_err(|error| match error {
            backups::Error::Refused(reason) => interrupted(&reason),
            backups::Error::Failed(failure) => interrupted(&failure),
        })
    }

    async fn issue_token(&self, meta: &Access) -> Result<Option<JoinToken>, Error> {
        let Some(Invite { record, client_address, invitation }) = &self.invite else {
            return Ok(None);
        };
        let token =
            invite_before_first_start(meta, record.as_ref(), *invitation, ROOT, client_address)
                .await;
        token.map(Some).map_err(|error| interrupted(&error))
    }
}

async fn await_leader(meta: &Access) -> Result<(), Failure> {
    let deadline = Instant::now() + READY_TIMEOUT;
    loop {
        match meta.linearize().await {
            Err(_) if Instant::now() < deadline => sleep(READY_INTERVAL).await,
            confirmed => return confirmed.map(drop),
        }
    }
}

async fn resume_schedule(
    backups: &ScheduledBackups,
    store: &BackupStore,
    original: u64,
) -> Result<(), backups::Error> {
    let stored = backups.stored_retention(store.clone(), original).await?;
    if stored.is_unknown {
        let reason = "the retention of the backups in the store is missing or damaged, so you must choose --keep and --keep-all";
        return Err(backups::Error::Refused(reason.to_owned()));
    }
    let durations = continued(None, stored).unwrap_or_else(default_schedule);
    // The cluster has the recovery key of its backup.
    backups.set(Some(BackupSchedule { store: Some(store.clone()), ..durations }), &[]).await
}
