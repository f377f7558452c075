//! The cluster as one caller may use it.
//!
//! # Invariants
//! - Once a change of rights has returned, no access accepts what it forbids: no write, no confirmed read, and no
//!   new event. Each group requires the change's version. An access whose copy of the rights is older waits for
//!   that version and decides again.
//! - A refusal is decided by rights that are at least as new as the request.
//! - Every refusal that leaves an access is in the audit log, if the access [has a request](Access::for_request).

mod alarms;
mod listener;
mod request;

pub use listener::{Heard, Listener};

use crate::limits::RIGHTS_CONFIRMED_FOR;
use crate::{
    AccessControl, Backend, BackupSource, BroadcastMessage, ClusterEvent, ClusterVersions, Context,
    Failure, Identity, KeySpace, KeySpaceChange, KeySpaceExport, KeySpaceRestore, Leadership,
    Member, MemberChange, NodeMetrics, NodeView, PlacementPlan, Refused, Route, Status, Unknown,
};
use bytes::Bytes;
use request::Request;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use synod_auth::{Accounts, Caller, Change, Denied, Need, Rights};
use synod_consensus::StoreId;
use synod_mvcc::{
    Applied, Command, IntentOwner, KeyRange, KeySet, KeyUse, LeaseId, LeaseTime, ReadError, Reader,
    Refusal, Renewals, RightsCheck,
};
use tokio::sync::watch;

/// For rights, a topic of broadcasts counts as the key of this prefix and its name.
const TOPIC_PREFIX: &str = "broadcast:";

/// The cluster as one caller may use it. The calls are those of [`Backend`].
#[derive(Clone, Debug)]
pub struct Access {
    access_control: AccessControl,
    context: Context,
    caller: Caller,
    request: Option<Arc<Request>>,
}

/// The rights of a caller at one moment.
struct Authority {
    /// `None` for everything.
    rights: Option<Arc<Rights>>,
    check: RightsCheck,
}

impl Access {
    pub(crate) fn new(access_control: AccessControl, context: Context, caller: Caller) -> Self {
        Self { access_control, context, caller, request: None }
    }

    /// The same for this node itself.
    #[must_use]
    pub fn as_node(&self) -> Self {
        self.access_control.as_node(self.context.clone())
    }

    /// Refuses an invalid token, for calls that need no user.
    ///
    /// # Errors
    /// [`Denied::InvalidToken`].
    pub fn refuse_bad_token(&self) -> Result<(), Failure> {
        match self.authority() {
            Err(Denied::InvalidToken) => Err(denied(self.refuse_with(Denied::InvalidToken))),
            _ => Ok(()),
        }
    }

    /// The version of the users, roles and rights that this node knows.
    #[must_use]
    pub fn accounts_version(&self) -> u64 {
        self.access_control.0.accounts.version()
    }

    /// Whether authentication is enabled, as far as this node knows.
    #[must_use]
    pub fn checks_rights(&self) -> bool {
        self.access_control.0.accounts.open_check().is_none()
    }

    fn backend(&self) -> &dyn Backend {
        &*self.access_control.0.backend
    }

    fn authority(&self) -> Result<Authority, Denied> {
        if let Caller::Node = self.caller {
            return Ok(Authority { rights: None, check: RightsCheck::BY_NODE });
        }
        if let Some(check) = self.access_control.0.accounts.open_check() {
            return Ok(Authority { rights: None, check });
        }
        let accounts = self.access_control.0.accounts.read();
        let rights = accounts.authorize(&self.caller)?;
        Ok(Authority { rights: Some(rights), check: RightsCheck::at(accounts.settings().version) })
    }

    /// Decides, and once more by confirmed rights and alarms if the answer is no.
    async fn decide<T>(&self, decision: impl Fn() -> Result<T, Failure>) -> Result<T, Failure> {
        match decision() {
            Err(Failure::Refused(Refused::Denied(_) | Refused::DiskFull | Refused::Corrupt)) => {
                self.confirm_rights().await?;
                decision().map_err(|failure| self.audited(failure))
            }
            decided => decided,
        }
    }

    /// Decides by the rights that this node knows.
    fn meets(&self, need: &Need) -> Result<(), Denied> {
        let is_met = self.authority()?.rights.is_none_or(|rights| rights.meet(need));
        if is_met { Ok(()) } else { Err(Denied::NotPermitted) }
    }

    /// Refuses a caller who lacks something now, and makes the request depend on it.
    async fn require(&self, need: Need) -> Result<(), Failure> {
        self.depend_on(need.clone());
        self.decide(|| self.meets(&need).map_err(denied)).await
    }

    /// Refuses a caller who has not logged in.
    ///
    /// # Errors
    /// [`Denied`].
    pub async fn require_login(&self) -> Result<(), Failure> {
        self.require(Need::Login).await
    }

    /// Refuses everybody but administrators.
    ///
    /// # Errors
    /// [`Denied`], or group 0 cannot confirm who they are.
    pub async fn require_root(&self) -> Result<(), Failure> {
        // First, so that the audit log also gets a request that fails here.
        self.depend_on(Need::Root);
        self.confirm_rights().await?;
        self.meets(&Need::Root).map_err(|reason| denied(self.refuse_with(reason)))
    }

    /// The same as far as this node knows, for what must work without the others and changes nothing.
    ///
    /// # Errors
    /// [`Denied`].
    pub async fn require_known_root(&self) -> Result<(), Failure> {
        self.require(Need::Root).await
    }

    /// The name of the user; `None` if there is none.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        match &self.caller {
            Caller::User(name, _) => Some(name),
            Caller::Node | Caller::Nobody | Caller::Unknown => None,
        }
    }

    /// See [`Backend::propose`].
    ///
    /// # Errors
    /// [`Denied`] in addition, and [`Refused::DiskFull`] or [`Refused::Corrupt`] for a client while an alarm is raised.
    pub async fn propose(&self, command: &Command) -> Result<Applied, Failure> {
        if let Command::Compact { .. } = command {
            self.depend_on(Need::Root);
        }
        if self.needs_newest_leases(command) {
            self.linearize().await?;
        }
        loop {
            let check = self.decide(|| self.check(command)).await?;
            let context = self.context.checked(check);
            let applied = self.backend().propose(&context, command).await?;
            if matches!(applied.result, Err(Refusal::NotPermitted)) {
                self.refuse();
            }
            let Err(Refusal::OldRights { required }) = applied.result else { return Ok(applied) };
            // It certainly had no effect.
            self.access_control.reach(required).await?;
            self.linearize().await?;
        }
    }

    /// Whether the command attaches keys to leases whose other keys the caller may have no right to.
    fn needs_newest_leases(&self, command: &Command) -> bool {
        let is_restricted =
            |authority: Authority| authority.rights.is_some_and(|rights| !rights.is_root());
        let mut attaches = |used: KeyUse<'_>| match used {
            KeyUse::Attach(_) => Err(()),
            _ => Ok(()),
        };
        self.authority().is_ok_and(is_restricted) && command.each_use(&mut attaches).is_err()
    }

    fn check(&self, command: &Command) -> Result<RightsCheck, Failure> {
        let check = self.check_rights(command)?;
        // A node still ends what its clients have begun, such as claims and sessions.
        if self.caller != Caller::Node {
            self.access_control.0.alarms.check(command).map_err(Failure::Refused)?;
        }
        Ok(check)
    }

    fn check_rights(&self, command: &Command) -> Result<RightsCheck, Failure> {
        let Authority { rights, check } = self.authority().map_err(denied)?;
        let Some(rights) = rights.filter(|rights| !rights.is_root()) else { return Ok(check) };
        let reader = self.backend().reader(&self.context)?;
        rights
            .check(command, &|lease| attached(&reader, lease).map_err(Refusing))
            .map_err(|it| it.0)?;
        let ends = matches!(command, Command::LeaseRevoke { .. });
        Ok(RightsCheck { attached_through: ends.then_some(reader.revision()), ..check })
    }

    /// See [`Backend::linearize`].
    ///
    /// # Errors
    /// Those of the backend.
    pub async fn linearize(&self) -> Result<(), Failure> {
        let began = self.access_control.now_ms();
        self.backend().linearize(&self.context).await?;
        // What was withdrawn before is required by the group, and the reader shows that.
        self.access_control.0.confirmed_ms.fetch_max(began, Ordering::Relaxed);
        Ok(())
    }

    /// See [`Backend::reader`]. The reader shows what the caller may read.
    ///
    /// # Errors
    /// [`Denied`] in addition. [`Refused::OldRights`] if the node cannot find out what is allowed.
    pub async fn reader(&self) -> Result<Reader, Failure> {
        self.confirmed_reader().await.map_err(|failure| self.audited(failure))
    }

    /// Like [`Access::reader`], for a stream of several requests: a caller without any right gets a reader that shows
    /// `nothing`, and the reason. The stream's protocol [refuses](Access::refuse) each request on its own.
    ///
    /// # Errors
    /// As [`Access::reader`], except for [`Denied`].
    pub async fn reader_or(&self, nothing: &Arc<KeySet>) -> Result<(Reader, Denied), Failure> {
        match self.confirmed_reader().await {
            Err(Failure::Refused(Refused::Denied(reason))) => {
                Ok((self.backend().reader(&self.context)?.showing(Arc::clone(nothing)), reason))
            }
            reader => Ok((reader?, Denied::NotPermitted)),
        }
    }

    async fn confirmed_reader(&self) -> Result<Reader, Failure> {
        if self.needs_confirmation() {
            self.linearize().await?;
        }
        let mut is_confirmed = false;
        loop {
            match self.reader_now() {
                Err(Failure::Refused(Refused::OldRights)) => {
                    let required = self.backend().reader(&self.context)?.required_rights();
                    self.access_control.reach(required).await?;
                }
                Err(Failure::Refused(Refused::Denied(_))) if !is_confirmed => {
                    self.confirm_rights().await?;
                    is_confirmed = true;
                }
                result => return result,
            }
        }
    }

    /// Like [`Access::reader`], but refuses with [`Refused::OldRights`] instead of waiting. Its refusals are not
    /// final, so they are not logged: ask [`Access::reader`] then.
    ///
    /// # Errors
    /// As [`Access::reader`].
    pub fn reader_now(&self) -> Result<Reader, Failure> {
        // First the data, then the rights: they are at least as new as what is shown.
        let reader = self.backend().reader(&self.context)?;
        let Authority { rights, check } = self.authority().map_err(denied)?;
        if check.version < reader.required_rights() {
            return Err(Failure::Refused(Refused::OldRights));
        }
        let readable = rights.as_ref().and_then(|rights| rights.readable());
        Ok(readable.map_or_else(|| reader.clone(), |keys| reader.clone().showing(Arc::clone(keys))))
    }

    /// The whole state, for a protocol that asks [`Access::may_read`] what it may show to whom.
    ///
    /// # Errors
    /// [`Refused::OldRights`] until this node knows the rights that the state requires.
    pub fn state(&self) -> Result<Reader, Failure> {
        let reader = self.backend().reader(&self.context)?;
        if self.access_control.0.accounts.version() < reader.required_rights() {
            return Err(Failure::Refused(Refused::OldRights));
        }
        Ok(reader)
    }

    /// Waits until this node knows the rights that its state requires.
    ///
    /// # Errors
    /// [`Refused::OldRights`] if it cannot find out in time.
    pub async fn reach_rights(&self) -> Result<(), Failure> {
        let required = self.backend().reader(&self.context)?.required_rights();
        self.access_control.reach(required).await
    }

    /// Whether the caller may read a key, whose parts these are.
    #[must_use]
    pub fn may_read(&self, key: &[&[u8]]) -> bool {
        let Ok(Authority { rights, .. }) = self.authority() else { return false };
        let Some(rights) = rights else { return true };
        let Some(keys) = rights.readable() else { return true };
        keys.contains(&KeyRange::single(key.concat().into()))
    }

    /// Whether the rights may have been withdrawn too long ago to go on by them.
    fn needs_confirmation(&self) -> bool {
        // If authentication was never enabled, there is nothing to confirm.
        let never_enabled = self.access_control.0.accounts.open_check() == Some(RightsCheck::at(0));
        let is_checked = self.caller != Caller::Node && !never_enabled;
        let confirmed =
            Duration::from_millis(self.access_control.0.confirmed_ms.load(Ordering::Relaxed));
        is_checked && self.access_control.0.started.elapsed() > confirmed + RIGHTS_CONFIRMED_FOR
    }

    /// Makes sure that the next decision knows every change of rights that returned before this call.
    ///
    /// # Errors
    /// Group 0 cannot confirm it.
    pub async fn confirm_rights(&self) -> Result<(), Failure> {
        self.backend().confirm_accounts().await
    }

    /// The newest revision of the local state, which everybody may know.
    ///
    /// # Errors
    /// See [`Backend::reader`].
    pub fn revision(&self) -> Result<synod_mvcc::Revision, Failure> {
        self.backend().reader(&self.context).map(|reader| reader.revision())
    }

    /// See [`Backend::revision_changed`].
    ///
    /// # Errors
    /// Those of the backend.
    pub fn revision_changed(&self) -> Result<watch::Receiver<u64>, Failure> {
        self.backend().revision_changed(&self.context)
    }

    /// See [`Backend::resolve_intent`].
    ///
    /// # Errors
    /// Those of the backend.
    pub async fn resolve_intent(&self, owner: IntentOwner) -> Result<(), Failure> {
        self.backend().resolve_intent(&self.context, owner).await
    }

    /// See [`Backend::renew`].
    ///
    /// # Errors
    /// [`Denied`] if the caller may not write every key of the lease, or if it is a session of the tree, which would
    /// go on without its client.
    pub async fn renew(&self, lease: LeaseId) -> Result<Option<LeaseTime>, Failure> {
        if self.backend().reader(&self.context)?.tree_clients().has_session(lease) {
            return Err(denied(self.refuse()));
        }
        self.reach_rights().await?;
        let decision = || {
            let rights = self.authority().map_err(denied)?.rights;
            let Some(rights) = rights.filter(|rights| !rights.is_root()) else { return Ok(()) };
            let keys = attached(&self.backend().reader(&self.context)?, lease)?;
            if rights.may_write_all(keys) { Ok(()) } else { Err(denied(Denied::NotPermitted)) }
        };
        self.decide(decision).await?;
        self.backend().renew(&self.context, lease).await
    }

    /// See [`Backend::renew_all`].
    ///
    /// # Errors
    /// [`Denied`] for everybody but the node itself, which renews the sessions of its clients.
    pub async fn renew_all(&self, leases: Vec<LeaseId>) -> Result<Renewals, Failure> {
        if self.caller != Caller::Node {
            return Err(denied(self.refuse()));
        }
        self.backend().renew_all(&self.context, leases).await
    }

    /// See [`Backend::time_to_live`]
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn time_to_live(&self, lease: LeaseId) -> Result<Option<LeaseTime>, Failure> {
        self.require_login().await?;
        self.backend().time_to_live(&self.context, lease).await
    }

    /// See [`Backend::move_leader`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn move_leader(&self, to: StoreId) -> Result<(), Failure> {
        self.require_root().await?;
        self.backend().move_leader(&self.context, to).await
    }

    /// See [`Backend::defragment`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn defragment(&self) -> Result<(), Failure> {
        self.require_known_root().await?;
        self.backend().defragment(&self.context).await
    }

    /// See [`Backend::members`].
    #[must_use]
    pub fn members(&self) -> Vec<Member> {
        self.backend().members(&self.context)
    }

    /// See [`Backend::change_members`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_members(&self, change: MemberChange) -> Result<u64, Failure> {
        self.require_root().await?;
        self.backend().change_members(&self.context, change).await
    }

    /// See [`Backend::cluster_versions`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn cluster_versions(&self) -> Result<ClusterVersions, Failure> {
        self.require_login().await?;
        self.backend().cluster_versions(&self.context).await
    }

    /// See [`Backend::upgrade_cluster`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn upgrade_cluster(&self) -> Result<ClusterVersions, Failure> {
        self.require_root().await?;
        self.backend().upgrade_cluster(&self.context).await
    }

    /// See [`Backend::key_spaces`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn key_spaces(&self) -> Result<Vec<KeySpace>, Failure> {
        self.require_login().await?;
        self.backend().key_spaces().await
    }

    /// See [`Backend::backup_source`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn backup_source(&self) -> Result<Option<BackupSource>, Failure> {
        self.require_root().await?;
        self.backend().backup_source()
    }

    /// See [`Backend::export_key_space`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn export_key_space(&self, name: String) -> Result<KeySpaceExport, Failure> {
        self.require_root().await?;
        self.backend().export_key_space(name).await
    }

    /// See [`Backend::restore_key_space`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn restore_key_space(&self, restore: KeySpaceRestore) -> Result<(), Failure> {
        self.require_root().await?;
        self.backend().restore_key_space(restore).await
    }

    /// See [`Backend::change_key_spaces`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_key_spaces(&self, change: KeySpaceChange) -> Result<(), Failure> {
        self.require_root().await?;
        self.backend().change_key_spaces(change).await
    }

    /// See [`Backend::plan_placement`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn plan_placement(&self, begins: bool) -> Result<PlacementPlan, Failure> {
        if begins {
            self.require_root().await?;
        } else {
            self.require_login().await?;
        }
        self.backend().plan_placement(begins).await
    }

    /// See [`Backend::events`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn events(&self) -> Result<Vec<ClusterEvent>, Failure> {
        self.require_login().await?;
        self.backend().events().await
    }

    /// See [`Backend::broadcast`].
    ///
    /// # Errors
    /// [`Denied`] in addition, unless the caller may write the key of the topic.
    pub async fn broadcast(&self, message: BroadcastMessage, route: Route) -> Result<(), Failure> {
        self.require(Need::Write(topic_key(&message.topic))).await?;
        self.confirm_dependencies().await?;
        self.backend().broadcast(message, route).await
    }

    /// The messages of a topic that arrive at this member from now on: see [`Backend::listen`].
    ///
    /// # Errors
    /// [`Denied`] in addition, unless the caller may read the key of the topic.
    pub async fn listen(&self, topic: String) -> Result<Listener, Failure> {
        self.require(Need::Read(topic_key(&topic))).await?;
        Ok(Listener::new(self.clone(), topic, self.backend().listen()?))
    }

    /// See [`Backend::nodes`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn nodes(&self) -> Result<Vec<NodeView>, Failure> {
        self.require_login().await?;
        self.backend().nodes()
    }

    /// See [`Backend::drain_member`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn drain_member(&self, member: u64, drains: bool) -> Result<(), Failure> {
        self.require_root().await?;
        self.backend().drain_member(member, drains).await
    }

    /// Reads the users and roles, as of now. The protocol decides what to show to whom.
    ///
    /// # Errors
    /// Group 0 cannot confirm them.
    pub async fn read_accounts<T>(&self, read: impl FnOnce(&Accounts) -> T) -> Result<T, Failure> {
        self.confirm_rights().await?;
        Ok(read(&self.access_control.0.accounts.read()))
    }

    /// The users and roles that this node knows, without asking others.
    #[must_use]
    pub fn known_accounts(&self) -> Accounts {
        self.access_control.0.accounts.read().clone()
    }

    /// See [`Backend::change_accounts`].
    ///
    /// # Errors
    /// [`Denied`] in addition.
    pub async fn change_accounts(&self, change: Change) -> Result<(), Failure> {
        self.depend_on(Need::Root);
        let changed = self.backend().change_accounts(change, self.caller.clone()).await;
        changed.map_err(|failure| self.audited(failure))
    }

    /// See [`Backend::leadership`].
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        self.backend().leadership(&self.context)
    }

    /// See [`Backend::status`].
    #[must_use]
    pub fn status(&self) -> Status {
        self.backend().status(&self.context)
    }

    /// See [`Backend::metrics`].
    #[must_use]
    pub fn metrics(&self) -> NodeMetrics {
        self.backend().metrics(&self.context)
    }

    /// See [`Backend::identity`].
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.backend().identity()
    }
}

/// A failure that [`Rights::check`] can pass on.
struct Refusing(Failure);

impl From<Denied> for Refusing {
    fn from(reason: Denied) -> Self {
        Self(denied(reason))
    }
}

pub(crate) fn denied(reason: Denied) -> Failure {
    Failure::Refused(Refused::Denied(reason))
}

fn topic_key(topic: &str) -> KeyRange {
    KeyRange::single(format!("{TOPIC_PREFIX}{topic}").into())
}

/// The keys of a lease.
fn attached(reader: &Reader, lease: LeaseId) -> Result<Vec<Bytes>, Failure> {
    reader.lease_keys(lease).map_err(|error| match error {
        ReadError::Fatal(fatal) => Failure::Fatal(fatal.to_string()),
        ReadError::Refused(_) => Failure::Unknown(Unknown::LeaderLost),
    })
}
