//! Locks: exclusive, shared, or with a number of permits.

use crate::claim::Claim;
use crate::{Error, Guard, Mode, Session};
use bytes::Bytes;
use std::time::Duration;
use synod_lock::LockName;

/// A lock that a session can claim.
#[derive(Clone, Debug)]
pub struct Lock {
    session: Session,
    name: LockName,
    mode: Mode,
    value: Bytes,
}

impl Lock {
    pub(crate) fn new(session: Session, name: &[u8]) -> Self {
        let name = LockName::new(name);
        Self { session, name, mode: Mode::Exclusive, value: Bytes::new() }
    }

    /// Shares the lock with other shared claims.
    #[must_use]
    pub fn shared(self) -> Self {
        self.mode(Mode::Shared)
    }

    /// Sets the mode, which determines the claims that may hold the lock together.
    #[must_use]
    pub fn mode(mut self, mode: Mode) -> Self {
        self.mode = mode;
        self
    }

    /// Sets the value of the claim, visible to clients that read it.
    #[must_use]
    pub fn value(mut self, value: impl Into<Bytes>) -> Self {
        self.value = value.into();
        self
    }

    /// Waits until the lock is granted. Dropping the future withdraws the claim.
    ///
    /// # Errors
    /// [`Error::Lost`] if the session ended or another client deleted the claim during the wait.
    pub async fn acquire(self) -> Result<Guard, Error> {
        let (claim, view) = self.claim().await?;
        claim.wait(view).await?;
        Guard::new(claim)
    }

    /// Like [`Lock::acquire`], but returns `None` after `time_limit`.
    ///
    /// # Errors
    /// The same as [`Lock::acquire`].
    pub async fn acquire_within(self, time_limit: Duration) -> Result<Option<Guard>, Error> {
        match tokio::time::timeout(time_limit, self.acquire()).await {
            Ok(guard) => guard.map(Some),
            Err(_) => Ok(None),
        }
    }

    /// Acquires the lock if it is free; returns `None` otherwise.
    ///
    /// # Errors
    /// The same as [`Lock::acquire`]; also if the claim did not hold and could not be deleted.
    pub async fn try_acquire(self) -> Result<Option<Guard>, Error> {
        let (claim, view) = self.claim().await?;
        if claim.holds(&view)? {
            return Guard::new(claim).map(Some);
        }
        claim.delete().await.map(|()| None)
    }

    async fn claim(&self) -> Result<(Claim, crate::claim::QueueView), Error> {
        Claim::make(&self.session, &self.name, self.mode, &self.value).await
    }
}
