//! Carries out the decisions of [`State`]: proposes their entries until each request has one outcome.
//!
//! # Invariants
//! - No refusal rests on a state that may be behind.
//! - A request is decided again only after its entry was certainly refused.

use crate::cluster::confirm;
use crate::error::{CONTENDED, is_transient};
use crate::limits::{RETRY_DELAY, WAIT_TIMEOUT};
use crate::rights::{self, Granted, audited};
use crate::shared::Shared;
use crate::{Error, usage};
use std::collections::BTreeMap;
use std::sync::OnceLock;
use synod_access::{Access, Failure, FirstState, Refused, read_decide_commit};
use synod_files_rules::{Decision, Entry, Now, Right, State};
use synod_mvcc::{Applied, Refusal};
use tokio::time::{Instant, sleep};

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
        for (bucket, bytes) in growths {
            usage::check_quota(self.shared, bucket, bytes).await?;
        }
        Ok(granted)
    }

    /// The same with every write that was acknowledged before this call.
    pub(crate) async fn confirmed_state(&self) -> Result<State, Error> {
        self.confirm().await?;
        self.state().await
    }

    /// Waits until the local state has every acknowledged write to the names of the request, those of commits over several
    /// groups included.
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

    /// Checks something on the local state, and on a confirmed one if that refuses.
    pub(crate) async fn check<T>(
        &self,
        check: impl Fn(&State) -> Result<T, synod_files_rules::Error>,
    ) -> Result<T, Error> {
        let checked = check(&self.state().await?);
        if let Err(synod_files_rules::Error::Refused(_)) = checked {
            return check(&self.confirmed_state().await?).map_err(|it| audited(&self.access, it));
        }
        Ok(checked?)
    }

    /// Decides on a write until its entry takes effect. The first try goes by the local state, which saves a round.
    pub(crate) async fn write<T>(
        &self,
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>,
    ) -> Result<T, Error> {
        self.commit(FirstState::Local, decide).await
    }

    /// The same on confirmed states alone.
    pub(crate) async fn write_confirmed<T>(
        &self,
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>,
    ) -> Result<T, Error> {
        self.commit(FirstState::Confirmed, decide).await
    }

    async fn commit<T>(
        &self,
        first: FirstState,
        decide: impl Fn(&State, Now) -> Result<Decision<T>, synod_files_rules::Error>,
    ) -> Result<T, Error> {
        use synod_access::Decision::{Done, Propose};
        let deadline = &OnceLock::new();
        let confirm = async {
            deadline.get_or_init(|| Instant::now() + WAIT_TIMEOUT);
            self.confirm().await
        };
        let decide = || async {
            Ok(match decide(&self.state().await?, self.shared.cluster.now().await?) {
                Ok(Decision::Propose(entry, result)) => Propose(entry, Ok(result)),
                Ok(Decision::Done(result)) => Done(Ok(result)),
                Err(refusal) => Done(Err(refusal)),
            })
        };
        let propose = |entry| async move {
            match self.propose_one(entry).await? {
                false if deadline.get().is_some_and(|it| Instant::now() > *it) => Err(CONTENDED),
                took_effect => Ok(took_effect),
            }
        };
        read_decide_commit(first, confirm, decide, propose)
            .await?
            .map_err(|it| audited(&self.access, it))
    }

    pub(crate) async fn propose_one(&self, entry: Entry) -> Result<bool, Error> {
        self.propose(&[entry]).await?.pop().flatten().ok_or(Error::Unknown)
    }

    /// Proposes entries until they were applied once. Returns whether each took effect; `None` if that is not known.
    pub(crate) async fn propose(&self, entries: &[Entry]) -> Result<Vec<Option<bool>>, Error> {
        let (command, deadline) = (Entry::command(entries), Instant::now() + WAIT_TIMEOUT);
        let (Granted { access, needs }, mut may_have_been_applied) =
            (self.admit(entries).await?, false);
        let applied = loop {
            let failure = match access.propose_needing(&needs, &command).await {
                Ok(Applied { result: Err(Refusal::BlockedByIntent(owner)), .. }) => {
                    match self.access.resolve_intent(owner).await {
                        Ok(()) if Instant::now() <= deadline => continue,
                        // The entry had no effect, whatever became of the resolver.
                        _ => Failure::Refused(Refused::NoLeader),
                    }
                }
                Ok(applied) => break applied,
                Err(failure) => failure,
            };
            may_have_been_applied |= matches!(failure, Failure::Unknown(_) | Failure::Fatal(_));
            if !is_transient(&failure) || Instant::now() > deadline {
                return Err(if may_have_been_applied { Error::Unknown } else { failure.into() });
            }
            sleep(RETRY_DELAY).await;
        };
        let effects = Entry::effects(&applied)?;
        if !may_have_been_applied {
            return Ok(effects.into_iter().map(Some).collect());
        }
        let state = self.shared.cluster.state().map_err(|_| Error::Unknown)?;
        let outcome = |(entry, is_done): (&Entry, bool)| {
            if is_done { Some(true) } else { entry.took_effect(&state).ok().flatten() }
        };
        Ok(entries.iter().zip(effects).map(outcome).collect())
    }
}
