//! Guards: what the holder of a lock has.

use crate::claim::Claim;
use crate::options::RETRY_PAUSE_MAX;
use crate::{Error, Loss, Sequencer, Session};
use bytes::Bytes;
use std::sync::Arc;
use synod_lock::session::State;
use tokio::sync::watch;

/// The state of a grant, as far as the client knows.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Hold {
    /// The lock is held.
    Held,
    /// The session may have expired. Pause the work that the lock protects.
    Jeopardy,
    /// The lock is lost for good.
    Lost(Loss),
}

/// A grant of a lock, a permit or leadership. Dropping it releases it on a best-effort basis;
/// [`Guard::release`] reports whether that succeeded.
pub struct Guard {
    claim: Arc<Claim>,
    sequencer: Sequencer,
    deleted: watch::Receiver<bool>,
    claim_watch: tokio::task::AbortHandle,
}

impl std::fmt::Debug for Guard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {:?}", self.sequencer, self.state())
    }
}

impl Guard {
    pub(crate) fn new(claim: Claim) -> Result<Self, Error> {
        let sequencer = claim.sequencer()?;
        let claim = Arc::new(claim);
        let (deleted_sender, deleted) = watch::channel(false);
        let claim_watch = tokio::spawn(watch_claim(claim.clone(), deleted_sender)).abort_handle();
        Ok(Self { claim, sequencer, deleted, claim_watch })
    }

    /// Returns the name of this grant. Pass it with each request to the resource that the lock
    /// protects.
    #[must_use]
    pub fn sequencer(&self) -> &Sequencer {
        &self.sequencer
    }

    /// Returns the session that the grant depends on.
    #[must_use]
    pub fn session(&self) -> &Session {
        self.claim.session()
    }

    /// Returns the current state, computed from the clock, so it is correct even if no task has run
    /// recently. Call this right before relying on the lock; protect irreversible operations with
    /// the sequencer.
    #[must_use]
    pub fn state(&self) -> Hold {
        match self.session().state() {
            State::Expired(end) => Hold::Lost(Loss::Session(end)),
            _ if *self.deleted.borrow() => Hold::Lost(Loss::ClaimDeleted),
            State::Safe => Hold::Held,
            State::Jeopardy => Hold::Jeopardy,
        }
    }

    /// Waits until the grant is lost, and returns why.
    pub async fn lost(&self) -> Loss {
        let mut deleted = self.deleted.clone();
        let deletion = async {
            if deleted.wait_for(|deleted| *deleted).await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            end = self.session().expired() => Loss::Session(end),
            () = deletion => Loss::ClaimDeleted,
        }
    }

    /// Waits until the state differs from `than`, and returns it.
    pub async fn changed(&self, than: Hold) -> Hold {
        let mut states = self.session().states();
        let mut deleted = self.deleted.clone();
        loop {
            states.mark_unchanged();
            deleted.mark_unchanged();
            let state = self.state();
            if state != than {
                return state;
            }
            tokio::select! {
                Ok(()) = states.changed() => {}
                Ok(()) = deleted.changed() => {}
                else => std::future::pending().await,
            }
        }
    }

    /// Releases the grant, and waits until that is done.
    ///
    /// # Errors
    /// The grant is given up locally, but others may have to wait until the session expires.
    pub async fn release(self) -> Result<(), Error> {
        self.claim_watch.abort();
        self.claim.delete().await
    }

    pub(crate) async fn set_value(&self, value: Bytes) -> Result<(), Error> {
        self.claim.set_value(value).await
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.claim_watch.abort();
    }
}

/// Reports when another client deletes the claim.
async fn watch_claim(claim: Arc<Claim>, deleted_sender: watch::Sender<bool>) {
    loop {
        if claim.session().loss().is_some() {
            return;
        }
        let watcher = match claim.revision_if_present().await {
            Ok(None) => break,
            Ok(Some(revision)) => claim.watch_own(revision).await,
            Err(error) => Err(error),
        };
        let Ok(mut watcher) = watcher else {
            // Try again later. Meanwhile the session's own clock limits the grant.
            tokio::time::sleep(RETRY_PAUSE_MAX).await;
            continue;
        };
        while let Ok(changes) = watcher.next().await {
            if changes.events.iter().any(|event| claim.is_deleted_by(event)) {
                deleted_sender.send_replace(true);
                return;
            }
        }
    }
    deleted_sender.send_replace(true);
}
