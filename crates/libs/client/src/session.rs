//! A session: a lease that is kept alive, and whether it can still be relied on.
//!
//! [`synod_lock::Session`] computes the state; this module provides its clock, timer and requests.

use crate::lease::renew;
use crate::options::{LOOK_INTERVAL, SessionOptions};
use crate::{Client, Election, Error, Granted, Kind, Lock, Loss, clock};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use synod_lock::session::{End, State};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// A lease that is kept alive in the background. Clones share the session. Dropping the last clone,
/// and the last guard that depends on it, ends the session on a best-effort basis;
/// [`Session::close`] reports whether that succeeded.
#[derive(Clone)]
pub struct Session {
    handle: Arc<Handle>,
}

/// Ends the session when dropped.
struct Handle {
    core: Arc<Core>,
    renewing: tokio::task::AbortHandle,
}

struct Core {
    client: Client,
    lease: i64,
    machine: Mutex<synod_lock::Session>,
    states: watch::Sender<State>,
    /// The keys claimed by this session: two guards must not claim the same key.
    claims: Mutex<BTreeSet<Bytes>>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "session {:x}: {:?}", self.lease(), self.state())
    }
}

impl Client {
    /// Opens a session. Retries until it succeeds: a lease whose grant was not received expires by
    /// itself.
    ///
    /// # Errors
    /// No member could open it in time, or the cluster refused.
    pub async fn session(&self, options: SessionOptions) -> Result<Session, Error> {
        let sent_at = Mutex::new(clock::now());
        let ask = |call: crate::Call| {
            *sent_at.lock() = clock::now();
            crate::lease::open(call, options.clone())
        };
        let Granted { lease, ttl_seconds } = self.call(Kind::Repeatable, ask).await?;
        let sent_at = *sent_at.lock();
        let ttl = Duration::from_secs(ttl_seconds.max(1).unsigned_abs());
        let machine = synod_lock::Session::opened(sent_at, ttl, options.grace);
        let core = Arc::new(Core {
            client: self.clone(),
            lease,
            machine: Mutex::new(machine),
            states: watch::Sender::new(State::Safe),
            claims: Mutex::default(),
        });
        let renewing = tokio::spawn(keep_alive(core.clone())).abort_handle();
        Ok(Session { handle: Arc::new(Handle { core, renewing }) })
    }
}

impl Session {
    /// Returns the id of the session's lease.
    #[must_use]
    pub fn lease(&self) -> i64 {
        self.handle.core.lease
    }

    /// Returns the client that opened the session.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.handle.core.client
    }

    /// Returns the current state, computed from the clock, so it is correct even if no task has run
    /// recently.
    #[must_use]
    pub fn state(&self) -> State {
        self.handle.core.machine.lock().state(clock::now())
    }

    /// Returns a receiver of state changes, which are reported within a second. A slow reader sees
    /// only the newest state.
    #[must_use]
    pub fn states(&self) -> watch::Receiver<State> {
        self.handle.core.states.subscribe()
    }

    /// Returns how long the session stays safe if no further renewal is acknowledged.
    #[must_use]
    pub fn safe_for(&self) -> Duration {
        self.handle.core.machine.lock().safe_until().saturating_sub(clock::now())
    }

    /// Waits until the session ends, and returns why.
    pub async fn expired(&self) -> End {
        let mut states = self.states();
        loop {
            if let State::Expired(end) = *states.borrow_and_update() {
                return end;
            }
            if states.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Ends the session. The cluster deletes its claims at once, without a lock-delay.
    ///
    /// # Errors
    /// The session has ended for this client, but the cluster may keep it until its lease expires.
    pub async fn close(&self) -> Result<(), Error> {
        self.handle.core.close();
        self.handle.core.revoke().await
    }

    /// Returns the lock of this name. Sends nothing.
    pub fn lock(&self, name: impl AsRef<[u8]>) -> Lock {
        Lock::new(self.clone(), name.as_ref())
    }

    /// Returns the election of this name. Sends nothing.
    pub fn election(&self, name: impl AsRef<[u8]>) -> Election {
        Election::new(self.clone(), name.as_ref())
    }

    /// Records that the cluster reported the lease as gone.
    pub(crate) fn gone(&self) {
        self.handle.core.machine.lock().gone(clock::now());
        self.handle.core.publish();
    }

    pub(crate) fn loss(&self) -> Option<Loss> {
        match self.state() {
            State::Expired(end) => Some(Loss::Session(end)),
            State::Safe | State::Jeopardy => None,
        }
    }

    /// Registers a claim. Returns false if this session already claims the key.
    pub(crate) fn begin_claim(&self, key: &Bytes) -> bool {
        self.handle.core.claims.lock().insert(key.clone())
    }

    pub(crate) fn end_claim(&self, key: &Bytes) {
        self.handle.core.claims.lock().remove(key);
    }
}

impl Core {
    /// Computes the state and notifies receivers if it has changed.
    fn publish(&self) -> State {
        let state = self.machine.lock().state(clock::now());
        self.states.send_if_modified(|reported| std::mem::replace(reported, state) != state);
        state
    }

    fn close(&self) {
        self.machine.lock().close(clock::now());
        self.publish();
    }

    /// Safe to repeat: the cluster has chosen the lease's id, so no other lease gets it.
    async fn revoke(&self) -> Result<(), Error> {
        let revoked = self.client.lease_revoke_as(Kind::Repeatable, self.lease).await;
        revoked.or_else(|error| if error.is_lease_gone() { Ok(()) } else { Err(error) })
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.renewing.abort();
        let over = matches!(self.core.machine.lock().state(clock::now()), State::Expired(_));
        self.core.close();
        if !over {
            let core = self.core.clone();
            self.core.client.detach(async move {
                // If this fails, the lease expires by itself.
                let _ = core.revoke().await;
            });
        }
    }
}

/// Renews the lease when due and publishes state changes, until the session ends.
async fn keep_alive(core: Arc<Core>) {
    let mut renewals = JoinSet::new();
    loop {
        let now = clock::now();
        let (due, wake_at, ttl) = {
            let mut machine = core.machine.lock();
            (machine.poll(now), machine.wake_at(now), machine.ttl())
        };
        core.publish();
        let Some(wake_at) = wake_at else { return };
        if due {
            // An attempt that takes longer than the lease lives is useless. Attempts are spaced, so
            // few run at once.
            renewals.spawn(renew_once(core.clone(), now, ttl));
            continue;
        }
        let pause = wake_at.saturating_sub(now).min(LOOK_INTERVAL);
        let mut states = core.states.subscribe();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            Some(_) = renewals.join_next() => {}
            _ = states.changed() => {}
        }
    }
}

async fn renew_once(core: Arc<Core>, sent_at: Duration, timeout: Duration) {
    let lease = core.lease;
    let answer = core.client.call_once(timeout, |call| renew(call, lease)).await;
    // Without an answer, `keep_alive` starts the next attempt in time.
    let Ok(answer) = answer else { return };
    let mut machine = core.machine.lock();
    match u64::try_from(answer.ttl) {
        Ok(ttl) if ttl > 0 => machine.renewed(sent_at, Duration::from_secs(ttl), clock::now()),
        _ => machine.gone(clock::now()),
    }
    drop(machine);
    core.publish();
}
