//! Makes claims, and waits until they are granted.

use super::cached::QueueCache;
use super::events::EventCursor;
use super::registry::WaiterRegistry;
use super::withdraw::{WithdrawGuard, compare_generation};
use crate::limits::{CHECK_RETRY_DELAY, CHECK_RETRY_TIMEOUT};
use crate::wakeups::Wakeups;
use bytes::Bytes;
use synod_auth::Need;
use synod_mvcc::{
    CachedQueue, ClaimQueue, ClaimStatus, Command, KeyRange, KeyValue, LeaseId, LockName, Mode,
    Put, Range, Reader, Reply, Revision, Sequencer, SortBy, Txn, TxnOperation, TxnOperationReply,
    Waiter,
};
use synod_service::errors::{Error, failure, stopped_in_wait};
use synod_service::{Call, ServiceBase, grant};
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Status};

/// The services for locks and elections of one port.
#[derive(Clone)]
pub struct LockPort {
    base: ServiceBase,
    registry: WaiterRegistry,
}

impl LockPort {
    pub(crate) fn new(base: ServiceBase, wakeups: Wakeups) -> Self {
        // It follows the deletions for all waiters, whatever each may read.
        let registry = WaiterRegistry::new(&base.as_node(), wakeups);
        Self { base, registry }
    }

    /// See [`ServiceBase::admit`].
    pub fn admit<T>(&self, request: Request<T>) -> Result<(LockService, T), Status> {
        let (base, request) = self.base.admit(request)?;
        Ok((LockService { base, registry: self.registry.clone() }, request))
    }

    /// See [`ServiceBase::admit_stream`].
    pub(crate) async fn admit_stream<T>(
        &self,
        request: Request<T>,
    ) -> Result<(LockService, T), Status> {
        let (base, request) = self.base.admit_stream(request).await?;
        Ok((LockService { base, registry: self.registry.clone() }, request))
    }
}

/// One request to the services for locks and elections.
#[derive(Clone)]
pub struct LockService {
    /// The request.
    pub base: Call,
    registry: WaiterRegistry,
}

/// A claim that exists. It is withdrawn if this is dropped while it is armed.
pub struct PendingClaim {
    pub(crate) lock: LockName,
    pub(crate) key: Bytes,
    pub(crate) generation: Revision,
    /// A revision at which the claim existed.
    pub(crate) revision: Revision,
    /// The claim as it was found, if this call did not make it.
    pub(crate) found: Option<KeyValue>,
    cache: QueueCache,
    guard: WithdrawGuard,
}

/// A claim that is granted.
pub struct Grant {
    /// What its holder shows to others.
    pub sequencer: Sequencer,
    /// The revision at which it was seen to hold.
    pub revision: Revision,
}

/// The result of checking a claim.
pub enum Outcome {
    /// It holds.
    Granted(Grant),
    /// Older claims hold.
    Waits(Box<PendingClaim>),
    /// It has ended.
    Lost,
}

impl Grant {
    fn new(sequencer: Sequencer, waiter: &Waiter) -> Self {
        Self { sequencer, revision: waiter.checked_at() }
    }
}

impl LockService {
    /// The session that the request names, or a new one if it names none, as in etcd.
    pub(crate) async fn session(&self, lease: i64, ttl_seconds: i64) -> Result<LeaseId, Status> {
        if lease != LeaseId::NONE.0 {
            return Ok(LeaseId(lease));
        }
        grant(&self.base, LeaseId::NONE, ttl_seconds, 0).await.map(|granted| granted.lease)
    }

    /// Makes a claim, or finds the one that this session already has. This runs to its end even if
    /// the call is cancelled, so that the claim is withdrawn then.
    pub async fn claim(
        &self,
        lock: &LockName,
        lease: LeaseId,
        mode: Mode,
        value: Bytes,
    ) -> Result<PendingClaim, Status> {
        let (lock_service, lock) = (self.clone(), lock.clone());
        let claiming = async move { lock_service.claim_now(lock, lease, mode, value).await };
        tokio::spawn(claiming).await.unwrap_or_else(|_| Err(Error::Stopped.into()))
    }

    async fn claim_now(
        &self,
        lock: LockName,
        lease: LeaseId,
        mode: Mode,
        value: Bytes,
    ) -> Result<PendingClaim, Status> {
        let key = lock.claim_key(lease, mode);
        let range = KeyRange::single(key.clone());
        let put = Put { key: key.clone(), value, lease, ..Put::default() };
        let (reply, revision) = self
            .base
            .propose(Command::Txn(Txn {
                compares: vec![compare_generation(range.clone(), Revision(0))],
                success: vec![TxnOperation::Put(put)],
                failure: vec![TxnOperation::Range(Range::of(range))],
            }))
            .await?;
        let Reply::Txn(reply) = reply else { unreachable!("a transaction is answered as one") };
        let found = match reply.replies.into_iter().next() {
            Some(TxnOperationReply::Range(range)) => range.keys.into_iter().next(),
            _ => None,
        };
        let generation = found.as_ref().map_or(revision, |kv| kv.create_revision);
        // A claim that existed before this call may hold, and is not for this call to withdraw.
        // A user who may make a claim may withdraw it, even if the right to it has ended since.
        let base = self.base.as_node();
        let guard = WithdrawGuard::new(base, key.clone(), generation, found.is_none());
        let cache = self.registry.cache_of(&lock);
        Ok(PendingClaim { lock, key, generation, revision, found, cache, guard })
    }

    /// Checks a claim once, in a state that contains it.
    pub async fn check_once(&self, claimed: PendingClaim) -> Result<Outcome, Status> {
        let mut waiter = claimed.waiter();
        self.catch_up(claimed.revision).await?;
        let status = self.check(&claimed.cache, &mut waiter).await?;
        Ok(claimed.outcome(status, &waiter))
    }

    /// Waits until a claim is granted. `None` if the claim or its session is lost.
    ///
    /// # Errors
    /// If the server stops, or cannot continue.
    pub async fn wait_until_granted(&self, claimed: PendingClaim) -> Result<Option<Grant>, Status> {
        match self.check_once(claimed).await? {
            Outcome::Granted(grant) => Ok(Some(grant)),
            Outcome::Lost => Ok(None),
            Outcome::Waits(claimed) => self.wait(*claimed).await,
        }
    }

    async fn wait(&self, claimed: PendingClaim) -> Result<Option<Grant>, Status> {
        let mut closing = self.base.closing.clone();
        let access = &self.base.access;
        access.depend_on(Need::Read(claimed.lock.range().into()));
        access.depend_on(Need::Write(KeyRange::single(claimed.key.clone())));
        tokio::select! {
            biased;
            refusal = access.withdrawn() => {
                // Before the response: a client that logs in and asks again must not find this claim.
                claimed.withdraw().await;
                Err(failure(refusal))
            }
            granted = self.wait_registered(&claimed) => {
                let granted = granted?;
                claimed.guard.disarm();
                Ok(granted)
            }
            () = closing.wait() => Err(stopped_in_wait(claimed.guard.withdraw().await)),
            () = self.until_unable() => {
                // The client may ask another member, and keep its place. A late withdrawal could end its grant.
                claimed.guard.disarm();
                Err(Error::TimeoutConnectionLost.into())
            }
        }
    }

    /// Waits until this member cannot learn of a grant. A team's key space may have a leader without the cluster's majority.
    async fn until_unable(&self) {
        loop {
            let availability = &self.base.access.environment().availability;
            availability.until_unable().await;
            if availability.is_faulty() || self.base.leadership().leader.is_none() {
                return;
            }
            sleep(self.base.limits().leaderless_grace).await;
        }
    }

    /// Waits as a registered waiter. `None` if the claim is lost.
    async fn wait_registered(&self, claimed: &PendingClaim) -> Result<Option<Grant>, Status> {
        let mut registered = self.registry.register(&claimed.lock, claimed.cache.clone())?;
        let mut waiter = claimed.waiter();
        loop {
            match self.check_with_retry(&registered.cache, &mut waiter).await? {
                ClaimStatus::Granted(sequencer) => return Ok(Some(Grant::new(sequencer, &waiter))),
                ClaimStatus::Lost => return Ok(None),
                ClaimStatus::Waits => waiter = registered.wait(waiter).await?,
            }
        }
    }

    /// Checks a claim, again while there is no leader: a call that has waited for long should not
    /// lose its place for that.
    async fn check_with_retry(
        &self,
        cache: &QueueCache,
        waiter: &mut Waiter,
    ) -> Result<ClaimStatus, Status> {
        let ends = Instant::now() + CHECK_RETRY_TIMEOUT.max(self.base.limits().leaderless_grace);
        loop {
            match self.check_linearizable(cache, waiter).await {
                Err(status) if is_transient(&status) && Instant::now() < ends => {
                    sleep(CHECK_RETRY_DELAY).await;
                }
                result => return result,
            }
        }
    }

    /// Checks a claim, and confirms a grant with a linearizable read: a member that lags could
    /// report a grant that has ended. Whether a claim waits or is lost needs no quorum. A waiter is
    /// told of later deletions, and a lost claim does not return.
    async fn check_linearizable(
        &self,
        cache: &QueueCache,
        waiter: &mut Waiter,
    ) -> Result<ClaimStatus, Status> {
        match self.check(cache, waiter).await? {
            ClaimStatus::Granted(_) => {
                self.base.linearize().await?;
                self.check(cache, waiter).await
            }
            status => Ok(status),
        }
    }

    /// Checks a claim in the local state, with the shared queue if it is recent enough. Otherwise
    /// it reads the queue, and repeats that linearizably if an intent blocked it.
    async fn check(&self, cache: &QueueCache, waiter: &mut Waiter) -> Result<ClaimStatus, Status> {
        if let Some(status) = cache.check(&self.base, waiter) {
            return Ok(status);
        }
        let read = |reader: &Reader, waiter: &Waiter| {
            let queue = CachedQueue::read(reader, waiter.lock().clone())?;
            let mut waiter = waiter.clone();
            let status = waiter.check_with(&queue, reader)?;
            Ok((waiter, status, queue))
        };
        let reading = self.base.read_unblocked(false, false, waiter.clone(), read);
        let ((checked, status, queue), _) = reading.await?;
        cache.remember(queue);
        *waiter = checked;
        Ok(status)
    }

    /// Follows the events of a range after a revision.
    pub(super) fn events_after(
        &self,
        range: KeyRange,
        after: Revision,
    ) -> Result<EventCursor, Status> {
        EventCursor::new(self.base.clone(), &self.registry.wakeups, range, after.next(), false)
    }

    /// Waits until the local state contains this revision.
    async fn catch_up(&self, revision: Revision) -> Result<(), Status> {
        let mut changed = self.base.revision_changed()?;
        let caught_up = changed.wait_for(|at| *at >= revision.0.unsigned_abs()).await;
        caught_up.map(|_| ()).map_err(|_| Error::Stopped.into())
    }

    /// The queue of a lock, at the newest revision.
    pub async fn queue(&self, lock: LockName) -> Result<(ClaimQueue, Revision), Status> {
        self.base.read_newest(false, lock, |reader, lock| reader.queue(lock)).await
    }

    /// The oldest claim of a lock with its value, at the newest revision.
    pub(crate) async fn oldest(
        &self,
        lock: &LockName,
    ) -> Result<(Option<KeyValue>, Revision), Status> {
        let range = Range { sort_by: SortBy::Create, limit: 1, ..Range::of(lock.range().into()) };
        let (reply, revision) =
            self.base.read_newest(false, range, |reader, range| reader.range(range)).await?;
        Ok((reply.keys.into_iter().next(), revision))
    }
}

/// Whether another check may succeed.
fn is_transient(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message() != Error::Stopped.parts().1
}

impl PendingClaim {
    fn waiter(&self) -> Waiter {
        let waiter = Waiter::new(self.lock.clone(), self.key.clone(), self.generation);
        waiter.expect("the key was made as a claim of this lock")
    }

    fn outcome(mut self, status: ClaimStatus, waiter: &Waiter) -> Outcome {
        match status {
            ClaimStatus::Granted(sequencer) => {
                self.guard.disarm();
                Outcome::Granted(Grant::new(sequencer, waiter))
            }
            ClaimStatus::Waits => {
                // This includes a claim that was found, as in etcd: a call that stops waiting
                // withdraws it.
                self.guard.arm();
                Outcome::Waits(Box::new(self))
            }
            // The claim is gone; or it lingers, and others must continue to wait for it.
            ClaimStatus::Lost => {
                self.guard.disarm();
                Outcome::Lost
            }
        }
    }

    /// Withdraws the claim if this call made it.
    pub async fn withdraw_if_made(self) {
        match self.found {
            Some(_) => self.guard.disarm(),
            None => self.withdraw().await,
        }
    }

    /// Withdraws the claim, also if an earlier call made it.
    pub(crate) async fn withdraw(self) {
        // If that is uncertain, the claim is left to its lease.
        _ = self.guard.withdraw().await;
    }
}
