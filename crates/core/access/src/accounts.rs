//! A node's copy of the users, roles and rights, which its threads share.

use bytes::Bytes;
use parking_lot::{RwLock, RwLockReadGuard};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use synod_auth::Accounts;
use synod_codec::DecodeError;
use synod_mvcc::RightsCheck;
use tokio::sync::watch;

/// The copy. Clones share it.
#[derive(Clone)]
pub struct SharedAccounts(Arc<State>);

struct State {
    accounts: RwLock<Accounts>,
    /// The version of the copy, which grows.
    version: watch::Sender<u64>,
    /// While everybody may do everything, the version with which their commands count as checked.
    /// [`CHECKS_NEEDED`] otherwise. It spares most clusters the lock.
    open: AtomicU64,
    /// Whether any user has limits. It spares the requests of other clusters the lock.
    has_limits: AtomicBool,
}

const CHECKS_NEEDED: u64 = u64::MAX;

impl Default for SharedAccounts {
    fn default() -> Self {
        let (accounts, version) = (RwLock::default(), watch::Sender::new(0));
        let (open, has_limits) = (AtomicU64::new(0), AtomicBool::new(false));
        Self(Arc::new(State { accounts, version, open, has_limits }))
    }
}

impl fmt::Debug for SharedAccounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SharedAccounts(version {})", self.version())
    }
}

impl SharedAccounts {
    /// The accounts. Hold the guard briefly.
    pub fn read(&self) -> RwLockReadGuard<'_, Accounts> {
        self.0.accounts.read()
    }

    /// Replaces the accounts by those that group 0 has.
    pub fn replace(&self, accounts: Accounts) {
        let mut own = self.0.accounts.write();
        *own = accounts;
        self.publish(&own);
    }

    /// Applies the writes of one revision of group 0, in one step.
    ///
    /// # Errors
    /// A record cannot be read.
    pub fn apply(
        &self,
        writes: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<(), DecodeError> {
        let mut own = self.0.accounts.write();
        for (key, value) in writes {
            own.apply(&key, value)?;
        }
        self.publish(&own);
        Ok(())
    }

    fn publish(&self, accounts: &Accounts) {
        let settings = accounts.settings();
        let open = match (settings.enabled, settings.required) {
            (true, _) => CHECKS_NEEDED,
            // Nothing was ever taken away: commands are as in clusters without users.
            (false, 0) => 0,
            (false, _) => settings.version,
        };
        self.0.open.store(open, Ordering::Release);
        self.0.has_limits.store(accounts.limits().next().is_some(), Ordering::Relaxed);
        self.0.version.send_if_modified(|version| {
            let newer = settings.version > *version;
            *version = settings.version.max(*version);
            newer
        });
    }

    /// The version of the copy.
    #[must_use]
    pub fn version(&self) -> u64 {
        *self.0.version.borrow()
    }

    /// Waits until the copy has this version. The caller limits the time.
    pub async fn reach(&self, version: u64) {
        let mut changed = self.changed();
        // The sender lives as long as this copy.
        let _ = changed.wait_for(|own| *own >= version).await;
    }

    /// The version of the copy, and every change of it.
    #[must_use]
    pub fn changed(&self) -> watch::Receiver<u64> {
        self.0.version.subscribe()
    }

    /// Whether any user has limits.
    #[must_use]
    pub fn has_limits(&self) -> bool {
        self.0.has_limits.load(Ordering::Relaxed)
    }

    /// If everybody may do everything: how their commands count as checked.
    #[must_use]
    pub fn open_check(&self) -> Option<RightsCheck> {
        let open = self.0.open.load(Ordering::Acquire);
        (open != CHECKS_NEEDED).then_some(RightsCheck::at(open))
    }
}
