//! A claim in a lock's queue: created, followed until it holds the lock, and deleted.
//!
//! # Invariants
//! - A claim is reported to hold only from a state that was read after the wait and contains it.
//! - A waiter wakes only when the claim that it waits for is deleted, not when others are.

use crate::kv::{Delete, Get, GetAnswer, Put};
use crate::txn::{Answer, Compare, Txn, TxnAnswer};
use crate::watch::{Watch, Watcher};
use crate::{Error, EventType, Keys, Kind, Loss, Session};
use bytes::Bytes;
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use synod_lock::{
    Behind, Claim as QueuedClaim, LeaseId, LockName, Mode, Revision, Sequencer, Standing, standing,
};

/// An existing claim. Dropping it deletes it on a best-effort basis.
pub(crate) struct Claim {
    session: Session,
    lock: LockName,
    key: Bytes,
    /// 0 until the claim is known to exist.
    generation: i64,
    mode: Mode,
    released: AtomicBool,
}

/// The claim's standing in the queue, and the revision at which it was read.
pub(crate) struct QueueView {
    standing: Standing,
    revision: i64,
}

impl Claim {
    /// Creates the claim and reads the queue in the same revision.
    pub(crate) async fn make(
        session: &Session,
        lock: &LockName,
        mode: Mode,
        value: &Bytes,
    ) -> Result<(Self, QueueView), Error> {
        let key = lock.claim_key(LeaseId(session.lease()), mode);
        if !session.begin_claim(&key) {
            let text = "this session already claims this lock; use another session, or wait";
            return Err(Error::Invalid(text.into()));
        }
        let (session, lock) = (session.clone(), lock.clone());
        let mut claim =
            Self { session, lock, key, generation: 0, mode, released: AtomicBool::new(false) };
        let put = Put::new(claim.key.clone(), value.clone()).lease(claim.session.lease());
        let queue = claim.lock.range();
        let queue = || Get::new(Keys::range(queue.start.clone(), queue.end.clone())).keys_only();
        let txn = Txn::new().when(Compare::missing(claim.key.clone()));
        let txn = txn.then(put).then(queue()).otherwise(queue());
        // Repeating the transaction is safe: the claim exists once and keeps its generation.
        let answer = claim.session.client().txn_as(Kind::Repeatable, txn).await;
        let answer = claim.check_lease(answer)?;
        let queue = last_get(answer)?;
        claim.generation = claim.own_generation(&queue)?;
        let view = claim.view_of(&queue);
        Ok((claim, view))
    }

    fn own_generation(&self, queue: &GetAnswer) -> Result<i64, Error> {
        let own = queue.kvs.iter().find(|kv| kv.key == self.key);
        match own {
            Some(own) if own.lease == self.session.lease() => Ok(own.create_revision),
            Some(_) => Err(Error::Invalid("another client wrote the key of this claim".into())),
            None => Err(Error::Lost(Loss::ClaimDeleted)),
        }
    }

    /// Maps the error that the lease is gone to the end of the session.
    fn check_lease<T>(&self, answer: Result<T, Error>) -> Result<T, Error> {
        match answer {
            Err(error) if error.is_lease_gone() => {
                self.session.gone();
                Err(self.session.loss().map_or(error, Error::Lost))
            }
            answer => answer,
        }
    }

    fn view_of(&self, queue: &GetAnswer) -> QueueView {
        let claim = |kv: &crate::KeyValue| {
            self.lock.claim_of(&kv.key, Revision(kv.create_revision), LeaseId(kv.lease))
        };
        let claims: Vec<QueuedClaim> = queue.kvs.iter().filter_map(claim).collect();
        let standing = standing(&claims, &self.key, Revision(self.generation));
        QueueView { standing, revision: queue.revision }
    }

    /// Reads the queue up to the own claim; claims behind it are irrelevant.
    async fn read_queue(&self) -> Result<QueueView, Error> {
        let range = self.lock.range();
        let get = Get::new(Keys::range(range.start, range.end)).keys_only();
        let get = get.with(|get| get.max_create_revision = self.generation);
        let queue = self.session.client().get(get).await;
        Ok(self.view_of(&self.check_lease(queue)?))
    }

    /// Returns whether the claim held the lock in the state that was read.
    ///
    /// # Errors
    /// [`Error::Lost`] if the claim or its session is gone.
    pub(crate) fn holds(&self, view: &QueueView) -> Result<bool, Error> {
        if let Some(loss) = self.session.loss() {
            return Err(Error::Lost(loss));
        }
        match view.standing {
            Standing::Holds => Ok(true),
            Standing::Waits(_) => Ok(false),
            Standing::Gone => Err(Error::Lost(Loss::ClaimDeleted)),
        }
    }

    /// Waits until the claim holds the lock.
    ///
    /// # Errors
    /// [`Error::Lost`] if the claim or its session is gone.
    pub(crate) async fn wait(&self, mut view: QueueView) -> Result<(), Error> {
        let mut own: Option<Watcher> = None;
        while !self.holds(&view)? {
            if own.is_none() {
                own = Some(self.watch_own(view.revision).await?);
            }
            let watcher = own.as_mut().expect("it was just created");
            let over = tokio::select! {
                heard = self.wait_for_turn(&view) => heard.map(|()| false)?,
                // Deleted, which the next read reports; or the history was compacted.
                next = watcher.next() => next.is_err(),
                _ = self.session.expired() => false,
            };
            if over {
                own = None;
            }
            view = self.read_queue_with_retry().await?;
        }
        Ok(())
    }

    /// Reads the queue, and retries while no member answers: an outage must not cost the claim its
    /// place.
    async fn read_queue_with_retry(&self) -> Result<QueueView, Error> {
        loop {
            match self.read_queue().await {
                Err(Error::Unavailable(_)) if self.session.loss().is_none() => {}
                view => return view,
            }
        }
    }

    /// Returns when the event that the claim waits for has happened, or may have.
    async fn wait_for_turn(&self, view: &QueueView) -> Result<(), Error> {
        let from = view.revision + 1;
        let (keys, mut deletions) = match &view.standing {
            Standing::Waits(Behind::Claim(key)) => (Keys::one(key.clone()), 1),
            Standing::Waits(Behind::Releases(count)) => {
                let range = self.lock.range();
                (Keys::range(range.start, range.end), *count)
            }
            Standing::Holds | Standing::Gone => return Ok(()),
        };
        let watch = Watch::new(keys).deletions().from(from);
        let mut watcher = match self.watch_with_retry(watch).await {
            Ok(watcher) => watcher,
            Err(error) => return ignore_compaction(error),
        };
        while deletions > 0 {
            match watcher.next().await {
                Ok(changes) => deletions = deletions.saturating_sub(changes.events.len()),
                Err(error) => return ignore_compaction(error),
            }
        }
        Ok(())
    }

    /// Watches for the deletion of the own claim.
    pub(crate) async fn watch_own(&self, seen_at: i64) -> Result<Watcher, Error> {
        let watch = Watch::new(Keys::one(self.key.clone())).deletions();
        self.watch_with_retry(watch.from(seen_at + 1)).await
    }

    async fn watch_with_retry(&self, watch: Watch) -> Result<Watcher, Error> {
        loop {
            match self.session.client().watch(watch.clone()).await {
                Err(Error::Unavailable(_)) if self.session.loss().is_none() => {}
                watcher => return watcher,
            }
        }
    }

    /// Reads whether the claim still exists; returns the revision of the read if it does.
    pub(crate) async fn revision_if_present(&self) -> Result<Option<i64>, Error> {
        let answer = self.session.client().get(Keys::one(self.key.clone())).await?;
        let there = answer.kvs.first().is_some_and(|kv| kv.create_revision == self.generation);
        Ok(there.then_some(answer.revision))
    }

    /// Sets the claim's value. Idempotent.
    pub(crate) async fn set_value(&self, value: Bytes) -> Result<(), Error> {
        let put = Put::new(self.key.clone(), value).lease(self.session.lease());
        let there = Compare::created_at(self.key.clone(), self.generation);
        let txn = Txn::new().when(there).then(put);
        let answer = self.session.client().txn_as(Kind::Repeatable, txn).await;
        match self.check_lease(answer)?.succeeded {
            true => Ok(()),
            false => Err(Error::Lost(Loss::ClaimDeleted)),
        }
    }

    /// Deletes the claim. Succeeds if it is already gone.
    pub(crate) async fn delete(&self) -> Result<(), Error> {
        self.deletion().await?;
        // If the deletion fails, `Drop` tries again.
        self.released.store(true, Ordering::Relaxed);
        self.session.end_claim(&self.key);
        Ok(())
    }

    fn deletion(&self) -> impl Future<Output = Result<(), Error>> + Send + 'static {
        let client = self.session.client().clone();
        let own = match self.generation {
            0 => Compare::lease(self.key.clone(), self.session.lease()),
            generation => Compare::created_at(self.key.clone(), generation),
        };
        // Safe to repeat: the condition does not hold for a later claim with the same key.
        let delete = Delete::new(Keys::one(self.key.clone()));
        let txn = Txn::new().when(own).then(delete);
        async move { client.txn_as(Kind::Repeatable, txn).await.map(|_| ()) }
    }

    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    /// Returns the sequencer of the claim's grant.
    pub(crate) fn sequencer(&self) -> Result<Sequencer, Error> {
        let claim = QueuedClaim {
            key: self.key.clone(),
            mode: self.mode,
            generation: Revision(self.generation),
            lease: LeaseId(self.session.lease()),
        };
        Sequencer::of(&claim).map_err(|error| Error::Invalid(error.to_string()))
    }

    /// Returns whether an event deletes this claim.
    pub(crate) fn is_deleted_by(&self, event: &crate::Event) -> bool {
        let key = event.kv.as_ref().map(|kv| &kv.key);
        event.r#type() == EventType::Delete && key == Some(&self.key)
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.released.load(Ordering::Relaxed) {
            return;
        }
        let (session, key) = (self.session.clone(), self.key.clone());
        if session.loss().is_some() {
            return session.end_claim(&key);
        }
        let deletion = self.deletion();
        self.session.client().detach(async move {
            // If this fails, the end of the session deletes the claim.
            let _ = deletion.await;
            session.end_claim(&key);
        });
    }
}

/// Ignores the error that history was compacted: the next read returns the current state anyway.
fn ignore_compaction(error: Error) -> Result<(), Error> {
    match error {
        Error::Refused(refusal) if refusal.compacted_at.is_some() => Ok(()),
        error => Err(error),
    }
}

fn last_get(answer: TxnAnswer) -> Result<GetAnswer, Error> {
    match answer.answers.into_iter().next_back() {
        Some(Answer::Get(get)) => Ok(GetAnswer { revision: answer.revision, ..get }),
        _ => Err(Error::Unknown("the response does not match the request".into())),
    }
}
