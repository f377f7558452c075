//! Runs the procedures that commit a client's request, and checks its rights and quotas for them.

use crate::cluster::confirm;
use crate::error::proposal_failure;
use crate::local_node::LocalNode;
use crate::rights::{self, Granted, audited};
use crate::shared::Shared;
use crate::{Error, usage};
use std::collections::BTreeMap;
use std::time::Duration;
use synod_access::Access;
use synod_files_rules::procedures::{self, Host, ProposalFailure, Proposer, Timing};
use synod_files_rules::{Decision, Entry, Now, Right, State};
use synod_mvcc::{Applied, Command, TransactionId};

/// One request of a client, with the rights that it needs.
#[derive(Debug)]
pub(crate) struct Request<'a> {
    shared: &'a Shared,
    access: Access,
    rights: &'a [Right],
}

impl<'a> Request<'a> {
    pub(crate) fn new(
        shared: &'a Shared,
        access: &Access,
        rights: &'a [Right],
    ) -> Result<Self, Error> {
        Ok(Self { shared, access: shared.cluster.client(access)?, rights })
    }

    /// Refuses a caller who lacks the rights by now.
    pub(crate) async fn require_rights(&self) -> Result<(), Error> {
        self.state().await.map(drop)
    }

    /// The local state, if the caller has the rights.
    pub(crate) async fn state(&self) -> Result<State, Error> {
        Ok(self.grant(&[]).await?.0)
    }

    pub(crate) async fn grant(&self, further: &[Right]) -> Result<(State, Granted), Error> {
        rights::require(&self.shared.cluster, &self.access, [self.rights, further]).await
    }

    /// Refuses entries that exceed the caller's rights, or together a quota. No client's entry is proposed without its result.
    pub(crate) async fn admit(&self, entries: &[Entry]) -> Result<Granted, Error> {
        let mut further: Vec<Right> =
            entries.iter().flat_map(|entry| entry.rights.clone()).collect();
        further.retain(|right| !self.rights.contains(right));
        let (_, granted) = self.grant(&further).await?;
        let mut growths = BTreeMap::<&str, u64>::new();
        for (bucket, bytes) in entries.iter().filter_map(|entry| entry.growth.as_ref()) {
            *growths.entry(bucket).or_default() += bytes;
        }
        let credit_bytes = entries.iter().map(|entry| entry.credit_bytes).min().unwrap_or(0);
        for (bucket, bytes) in growths {
            usage::check_quota_with_credit(self.shared, bucket, bytes, credit_bytes).await?;
        }
        Ok(granted)
    }

    /// The local state with every write that was acknowledged before this call.
    pub(crate) async fn confirmed_state(&self) -> Result<State, Error> {
        self.confirm().await?;
        self.state().await
    }

    /// See [`procedures::check`].
    pub(crate) fn check<T>(
        &self,
        check: impl Fn(&State) -> Result<T, synod_files_rules::Error>,
    ) -> impl Future<Output = Result<T, Error>> {
        procedures::check(self, check)
    }

    /// See [`procedures::write`].
    pub(crate) fn write<T>(
        &self,
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>,
    ) -> impl Future<Output = Result<T, Error>> {
        procedures::write(self, decide)
    }

    /// See [`procedures::write_confirmed`].
    pub(crate) fn write_confirmed<T>(
        &self,
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>,
    ) -> impl Future<Output = Result<T, Error>> {
        procedures::write_confirmed(self, decide)
    }
}

impl Host for Request<'_> {
    type Error = Error;

    const TIMING: Timing = LocalNode::TIMING;

    fn elapsed(&self) -> Duration {
        self.shared.started.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }

    async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        tokio::time::timeout(limit, work).await.ok()
    }
}

impl Proposer for Request<'_> {
    type Permit = Granted;

    async fn state(&self) -> Result<State, Error> {
        Request::state(self).await
    }

    fn state_for_outcomes(&self) -> Result<State, Error> {
        self.shared.cluster.state()
    }

    /// Also waits for the commits over several groups that write the names of the request.
    async fn confirm(&self) -> Result<(), Error> {
        confirm(&self.access).await?;
        let state = self.shared.cluster.state()?;
        if state.0.intents() == 0 {
            return Ok(());
        }
        self.require_rights().await?;
        for Right { bucket, key, .. } in self.rights {
            for commit in state.open_commits(bucket, key)? {
                self.access.resolve_intent(commit).await?;
            }
        }
        Ok(())
    }

    async fn now(&self) -> Result<Now, Error> {
        self.shared.cluster.now().await
    }

    async fn permit(&self, entries: &[Entry]) -> Result<Granted, Error> {
        self.admit(entries).await
    }

    async fn propose_once(
        &self,
        granted: &Granted,
        command: &Command,
    ) -> Result<Applied, ProposalFailure<Error>> {
        granted.access.propose_needing(&granted.needs, command).await.map_err(proposal_failure)
    }

    async fn resolve_intent(&self, owner: TransactionId) -> Result<(), Error> {
        Ok(self.access.resolve_intent(owner).await?)
    }

    fn refuse(&self, error: synod_files_rules::Error) -> Error {
        audited(&self.access, error)
    }
}
