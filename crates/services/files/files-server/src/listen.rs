//! Tells a client of the events of objects and buckets, from this node's state.
//!
//! # Invariants
//! - A listener gets every event, or an error. A node that may be behind the cluster sends it away.
//! - An event shows what a listing does. Only a caller who may read the object gets its headers.

use crate::cluster::confirm;
use crate::limits::{LISTENER_CONFIRM_INTERVAL, LISTENER_PAUSE, LISTENERS_MAX, TICK};
use crate::rights::allows;
use crate::shared::{Shared, blocking};
use crate::{Error, Files};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, AuditResult};
use synod_files_rules::{
    Action, FOLLOWED_AGE_MAX, Follower, Notice, Notices, ObjectEvent, Right, State, Subscription,
};
use synod_mvcc::Revision;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

const BEHIND: Error = Error::Unavailable("events were lost, because they were read too late");

/// What the listeners of a node share.
#[derive(Debug)]
pub(crate) struct Listeners {
    count_max: usize,
    turns: Arc<Semaphore>,
    /// When this node had which revision, the oldest first.
    revisions: Mutex<VecDeque<(Instant, Revision)>>,
    /// The last version of the accounts, and the revision at which this node noticed it. Single users have no versions.
    accounts: Mutex<(u64, Revision)>,
}

impl Listeners {
    pub(crate) fn new(memory: &synod_memory::Memory) -> Self {
        let count_max = memory.limit_for_clients(LISTENERS_MAX);
        Self {
            count_max,
            turns: Arc::new(Semaphore::new(count_max)),
            revisions: Mutex::default(),
            accounts: Mutex::new((0, Revision::FIRST)),
        }
    }

    /// Notes the version of the accounts, and returns the revision since which no user or role has changed.
    fn note_accounts(&self, version: u64, revision: Revision) -> Revision {
        let mut accounts = self.accounts.lock();
        let (known_version, since) = &mut *accounts;
        if version > *known_version {
            (*known_version, *since) = (version, revision.max(*since));
        }
        *since
    }

    fn note(&self, revision: Revision) {
        let mut revisions = self.revisions.lock();
        revisions.push_back((Instant::now(), revision));
        while revisions.get(1).is_some_and(|(time, _)| time.elapsed() >= FOLLOWED_AGE_MAX) {
            revisions.pop_front();
        }
    }

    /// The newest revision that is at least so old, or else the oldest one that was noted.
    fn revision_ago(&self, age: Duration) -> Revision {
        let revisions = self.revisions.lock();
        let old_count = revisions.partition_point(|(time, _)| time.elapsed() >= age);
        let (_, revision) = revisions[old_count.saturating_sub(1)];
        revision
    }
}

/// Notes the revisions of the last minutes, which have no times of their own. Runs until it is dropped.
pub(crate) async fn note_revisions(shared: Arc<Shared>) {
    let node = shared.cluster.node_once_ready().await;
    loop {
        if let Ok(revision) = node.revision() {
            shared.listeners.note(revision);
            shared.listeners.note_accounts(node.accounts_version(), revision);
        }
        sleep(TICK).await;
    }
}

/// The events for one client. After an error, or if a call is abandoned, it must be dropped.
#[derive(Debug)]
pub struct Listener {
    files: Files,
    access: Access,
    rights: [Right; 1],
    prefix: String,
    /// `None` while it reads.
    follower: Option<Follower>,
    has_more: bool,
    changed: watch::Receiver<u64>,
    confirmed: Instant,
    _turn: OwnedSemaphorePermit,
}

impl Files {
    /// Begins to listen behind every write that was acknowledged before this call. For one bucket, the caller needs the right to
    /// list the prefix. For all buckets, it hears of those in which it has that right.
    pub async fn listen(
        &self,
        access: &Access,
        subscription: Subscription,
    ) -> Result<Listener, Error> {
        let prefix = subscription.prefix.clone();
        let rights = [match &subscription.bucket {
            Some(bucket) => Action::LIST_BUCKET.below(bucket, &prefix),
            None => Action::LOGIN.anywhere(),
        }];
        let changed = self.shared.cluster.node()?.revision_changed()?;
        let state = self.request(access, &rights)?.confirmed_state().await?;
        if let Some(bucket) = &subscription.bucket {
            state.bucket(bucket)?;
        }
        let listeners = &self.shared.listeners;
        let turn = Arc::clone(&listeners.turns).try_acquire_owned().map_err(|_| Error::Busy)?;
        if listeners.revisions.lock().is_empty() {
            listeners.note(state.revision());
        }
        let roles_since = listeners.note_accounts(access.accounts_version(), state.revision());
        let follower =
            Follower::new(subscription, &state, roles_since, |age| listeners.revision_ago(age));
        if access.user().is_some() {
            access.log_change(AuditResult::Done).await;
        }
        Ok(Listener {
            files: self.clone(),
            access: access.clone(),
            rights,
            prefix,
            follower: Some(follower),
            has_more: true,
            changed,
            confirmed: Instant::now(),
            _turn: turn,
        })
    }

    /// The number of clients that listen to events at this node.
    #[must_use]
    pub fn listeners(&self) -> u64 {
        let Listeners { count_max, turns, .. } = &self.shared.listeners;
        (count_max - turns.available_permits()) as u64
    }
}

impl Listener {
    /// The next events, each with its revision. Returns none after waiting for a moment. Fails once the caller's right is
    /// withdrawn.
    pub async fn next(&mut self) -> Result<Vec<(Revision, Notice)>, Error> {
        if !self.has_more {
            sleep(LISTENER_PAUSE).await;
            if let Ok(Err(_)) = timeout(TICK, self.changed.changed()).await {
                return Err(crate::error::STOPPING);
            }
        }
        self.require_current().await?;
        let state = self.files.request(&self.access, &self.rights)?.state().await?;
        let mut follower = self.follower.take().ok_or(BEHIND)?;
        let shared = Arc::clone(&self.files.shared);
        let (access, prefix) = (self.access.clone(), self.prefix.clone());
        let (follower, Notices { notices, has_more, has_gap }) = blocking(move || {
            let mut read = follower.step(&state, |age| shared.listeners.revision_ago(age))?;
            read.notices.retain_mut(|(_, notice)| reduce(notice, &state, &access, &prefix));
            Ok::<_, Error>((follower, read))
        })
        .await?;
        if has_gap {
            return Err(BEHIND);
        }
        self.follower = Some(follower);
        self.has_more = has_more;
        Ok(notices)
    }

    /// Fails if the cluster may go on without this node, whose listeners would then wait in vain.
    async fn require_current(&mut self) -> Result<(), Error> {
        self.files.require_able()?;
        if self.confirmed.elapsed() >= LISTENER_CONFIRM_INTERVAL {
            confirm(self.files.shared.cluster.node()?).await?;
            self.confirmed = Instant::now();
        }
        Ok(())
    }
}

/// Removes from a notice what the caller may not see. Returns whether anything is left.
fn reduce(notice: &mut Notice, state: &State, access: &Access, prefix: &str) -> bool {
    let Notice::Object(event) = notice else {
        return allows(state, access, &Action::SEE.in_bucket(notice.bucket()));
    };
    let ObjectEvent { name, object, .. } = &mut **event;
    if let Some(object) = object {
        let needs_key = object.properties.envelope.is_some_and(|envelope| envelope.is_of_customer);
        if needs_key || !allows(state, access, &Action::GET_OBJECT.on(name).of_opened(object)) {
            object.headers.clear();
        }
    }
    allows(state, access, &Action::LIST_BUCKET.below(name.bucket(), prefix))
}
