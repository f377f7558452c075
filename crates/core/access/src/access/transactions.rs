//! The calls of [`Transactions`]. Each part is checked by the rights of its own key space.

use super::{Access, denied};
use crate::{Context, Credentials, Failure, Transactions};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use synod_auth::{Caller, Need};
use synod_consensus::GroupId;
use synod_mvcc::{
    Author, Command, Commit, CommitProtocol, IntentWrite, KeyRange, Part, Refusal, RightsCheck,
    TransactionCommand,
};
use synod_transaction::{
    CheckedPart, CommitId, Outcome, Page, Reason, Scan, Snapshots, Spec, Wanted,
};

/// What a commit asks of one group.
#[derive(Clone, Debug)]
pub struct Share {
    /// The group, and who the client is there.
    pub access: Access,
    /// The conditions and writes.
    pub part: Part,
    /// See [`CheckedPart::condition_numbers`].
    pub condition_numbers: Vec<u32>,
    /// If the keys are Synod's own records: what the client needs instead of rights to them.
    pub needs: Option<Vec<Need>>,
}

/// Why a transaction did not begin, and the group that this concerns.
pub type ShareFailure = (GroupId, Failure);

impl Share {
    /// An empty share.
    #[must_use]
    pub fn of(access: Access) -> Self {
        Self { access, part: Part::default(), condition_numbers: Vec::new(), needs: None }
    }

    async fn checked(&self, id: Option<&CommitId>) -> Result<CheckedPart, Failure> {
        let Self { access, part, condition_numbers, needs } = self;
        let id = id.filter(|_| access.group() == GroupId::DEFAULT);
        let command = command_of(id.map_or_else(|| part.clone(), |id| id.added_to(part.clone())));
        let check = access.decide(|| match needs {
            Some(needs) => access.meets_all(needs).map_err(denied),
            None => access.check(&command),
        });
        let check = check.await?;
        Ok(CheckedPart { part: part.clone(), check, condition_numbers: condition_numbers.clone() })
    }
}

fn command_of(part: Part) -> Command {
    TransactionCommand::Commit(Commit { part, ..Commit::default() }).into()
}

impl Access {
    /// The group that the calls are about.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.context.group()
    }

    fn transactions(&self) -> Result<&dyn Transactions, Failure> {
        self.administration()?.transactions()
    }

    /// Refuses a port or a cluster without transactions over several groups.
    ///
    /// # Errors
    /// See [`crate::Administration::transactions`].
    pub fn require_transactions(&self) -> Result<(), Failure> {
        self.transactions().map(drop)
    }

    /// The same request in a team's key space, as its own port would admit it: by `token`, or else by a certificate with which
    /// the request came. Who the caller is here means nothing there.
    ///
    /// # Errors
    /// See [`Transactions::key_space`].
    pub async fn in_key_space(&self, name: &str, token: Option<&str>) -> Result<Self, Failure> {
        let (group, port) = self.transactions()?.key_space(name.to_owned()).await?;
        let certificate = match &self.caller {
            Caller::User(name, None) => Some(name),
            _ => None,
        };
        let access_control = self.access_control.of_key_space(name, group, port);
        let admit =
            || access_control.admit(Context::new(group), Credentials { token, certificate });
        let mut access = admit();
        if access.caller == Caller::Unknown && access.checks_rights() {
            // The token may be newer than this node's copy of the users.
            access.confirm_rights().await?;
            access = admit();
        }
        Ok(Self { request: self.request.clone(), ..access })
    }

    /// See [`Transactions::commit`]. With an id, the default key space must have a share.
    ///
    /// # Errors
    /// A share is denied, or an alarm forbids it. Nothing was written.
    pub async fn commit(
        &self,
        shares: &[Share],
        protocol: CommitProtocol,
        id: Option<&CommitId>,
        author: &Author,
    ) -> Result<Outcome, ShareFailure> {
        let own = |failure| (self.group(), failure);
        loop {
            let mut parts = BTreeMap::new();
            for share in shares {
                let group = share.access.group();
                parts.insert(group, share.checked(id).await.map_err(|it| (group, it))?);
            }
            let spec = Spec { parts, protocol, id: id.cloned(), author: author.clone() };
            let outcome = self.transactions().map_err(own)?.commit(spec).await.map_err(own)?;
            let Outcome::Aborted(group, reason) = outcome else { return Ok(outcome) };
            let share = shares.iter().find(|share| share.access.group() == group);
            let access = share.map_or(self, |share| &share.access);
            if !access.catches_up(reason).await.map_err(|it| (group, it))? {
                return Ok(outcome);
            }
        }
    }

    /// Like [`Access::linearize`], for a reader that ignores intents: the local state then also has every two-phase commit that was
    /// decided before this call. It waits for no undecided one.
    ///
    /// # Errors
    /// This group cannot confirm its state, or it has intents and the default key space cannot.
    pub async fn linearize_commits(&self) -> Result<(), Failure> {
        let unreadable = |fatal: synod_mvcc::Fatal| Failure::Fatal(fatal.to_string());
        self.linearize().await?;
        let (node, default) = (self.as_node(), self.as_node().in_group(GroupId::DEFAULT));
        let owners = node.reader_now()?.intent_owners(&KeyRange::all()).map_err(unreadable)?;
        if owners.is_empty() {
            return Ok(());
        }
        default.linearize().await?;
        let decisions = default.reader_now()?;
        // A decision is removed only after its resolve, which the local state has after this.
        self.linearize().await?;
        for owner in owners {
            let is_decided = decisions.decision(owner).map_err(unreadable)?.is_some();
            if is_decided && node.reader_now()?.prepared(owner).map_err(unreadable)?.is_some() {
                self.resolve_intent(owner).await?;
            }
        }
        Ok(())
    }

    /// See [`Transactions::settle_id`].
    ///
    /// # Errors
    /// [`synod_auth::Denied`] unless the caller may read and write the key of the id.
    pub async fn settle_id(&self, id: &CommitId) -> Result<Outcome, Failure> {
        let command = command_of(id.added_to(Part::default()));
        loop {
            let check = self.decide(|| self.check_rights(&command)).await?;
            match self.transactions()?.settle_id(id.clone(), check).await? {
                Outcome::Aborted(_, reason) if self.catches_up(reason).await? => {}
                outcome => return Ok(outcome),
            }
        }
    }

    /// Returns whether a group has refused only because the rights were too old, once this node has newer ones.
    async fn catches_up(&self, reason: Reason) -> Result<bool, Failure> {
        match reason {
            Reason::Refused(Refusal::OldRights { required }) => {
                self.access_control.reach(required).await.map(|()| true)
            }
            Reason::Refused(
                Refusal::NotPermitted
                | Refusal::ZnodeUnreadable { .. }
                | Refusal::Znode { reason: synod_znodes::Refusal::NoAuth, .. },
            ) => {
                self.refuse();
                Ok(false)
            }
            _ => Ok(false),
        }
    }

    /// See [`Transactions::read`]. Each access names a group, and who the client is there.
    ///
    /// # Errors
    /// The client may not read a key.
    pub async fn read_groups(
        &self,
        keys: &[(Self, Vec<Bytes>)],
    ) -> Result<Snapshots, ShareFailure> {
        let mut wanted = BTreeMap::new();
        for (access, keys) in keys {
            let check = access.check_reading(keys, 0).await.map_err(|it| (access.group(), it))?;
            wanted.insert(access.group(), Wanted { keys: keys.clone(), check });
        }
        let own = |failure| (self.group(), failure);
        let read = self.transactions().map_err(own)?.read(wanted).await.map_err(own)?;
        let Ok(snapshots) = &read else { return Ok(read) };
        // First the data, then the rights: they are at least as new as what is shown.
        for (access, keys) in keys {
            let required = snapshots[&access.group()].required_rights;
            access.check_reading(keys, required).await.map_err(|it| (access.group(), it))?;
        }
        Ok(read)
    }

    /// See [`Transactions::scan`]. `within` names the group, and who the client is there.
    ///
    /// # Errors
    /// The client may not read every key of the range.
    pub async fn scan(&self, within: &Self, scan: Scan) -> Result<Result<Page, Reason>, Failure> {
        let need = Need::Read(scan.range.clone());
        let check = || within.decide(|| within.meets(&need).map_err(denied));
        check().await?;
        let page = self.transactions()?.scan(within.group(), scan).await?;
        // First the data, then the rights: they are at least as new as what is shown.
        if let Some(page) = page.as_ref().ok().filter(|_| within.caller != Caller::Node) {
            within.access_control.reach(page.required_rights).await?;
            check().await?;
        }
        Ok(page)
    }

    async fn check_reading(&self, keys: &[Bytes], required: u64) -> Result<RightsCheck, Failure> {
        self.access_control.reach(required).await?;
        let keys: BTreeSet<&Bytes> = keys.iter().collect();
        let writes = keys.into_iter().map(|key| (key.clone(), IntentWrite::Guard)).collect();
        let command = command_of(Part { writes, ..Part::default() });
        self.decide(|| self.check_rights(&command)).await
    }
}
