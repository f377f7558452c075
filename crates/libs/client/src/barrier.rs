//! Barriers: one that a client holds and releases, and one where a number of sessions meet.

use crate::kv::{Delete, Get, Put};
use crate::txn::{Compare, Txn};
use crate::watch::Watch;
use crate::{Client, Error, Keys, Kind, Loss, Session};
use bytes::Bytes;

/// A barrier at a key: callers of [`Barrier::wait`] block until it is released. It has no lease, so
/// it outlives the client that holds it.
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    key: Bytes,
}

impl Client {
    /// Returns the barrier at this key. Sends nothing.
    pub fn barrier(&self, key: impl Into<Bytes>) -> Barrier {
        Barrier { client: self.clone(), key: key.into() }
    }
}

impl Barrier {
    /// Raises the barrier. Succeeds if it is already up.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the barrier may be up.
    pub async fn hold(&self) -> Result<(), Error> {
        let missing = Compare::missing(self.key.clone());
        let txn = Txn::new().when(missing).then(Put::new(self.key.clone(), ""));
        self.client.txn_as(Kind::Repeatable, txn).await.map(|_| ())
    }

    /// Releases the barrier and everyone who waits for it.
    ///
    /// # Errors
    /// [`Error::Unknown`] if the barrier may be released.
    pub async fn release(&self) -> Result<(), Error> {
        self.client.delete(Keys::one(self.key.clone())).await.map(|_| ())
    }

    /// Waits until the barrier is released.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn wait(&self) -> Result<(), Error> {
        loop {
            let seen = self.client.get(Keys::one(self.key.clone())).await?;
            if seen.kvs.is_empty() {
                return Ok(());
            }
            let keys = Keys::one(self.key.clone());
            changed(&self.client, Watch::new(keys).deletions().from(seen.revision + 1)).await?;
        }
    }
}

/// A barrier at which `count` sessions wait for each other, on entering and on leaving. A session
/// that ends counts as having left.
#[derive(Clone, Debug)]
pub struct DoubleBarrier {
    session: Session,
    inside: Bytes,
    own: Bytes,
    open: Bytes,
    count: usize,
}

impl Session {
    /// Returns the double barrier of this name for `count` sessions. Sends nothing.
    pub fn double_barrier(&self, name: impl AsRef<[u8]>, count: usize) -> DoubleBarrier {
        let name = name.as_ref();
        let inside = Bytes::from([name, b"/inside/"].concat());
        let own = [&inside, format!("{:x}", self.lease()).as_bytes()].concat().into();
        let open = [name, b"/open"].concat().into();
        DoubleBarrier { session: self.clone(), inside, own, open, count }
    }
}

impl DoubleBarrier {
    /// Enters, and waits until `count` sessions have entered.
    ///
    /// # Errors
    /// [`Error::Lost`] if the session ended meanwhile.
    pub async fn enter(&self) -> Result<(), Error> {
        let put = Put::new(self.own.clone(), "").lease(self.session.lease());
        self.do_repeatable(Txn::new().then(put)).await?;
        loop {
            let seen = self.read_state().await?;
            if seen.open.is_some() {
                return Ok(());
            }
            if seen.inside >= self.count {
                // The first session that sees this opens the barrier. It stays open if a session
                // ends.
                let missing = Compare::missing(self.open.clone());
                let open = Put::new(self.open.clone(), "");
                self.do_repeatable(Txn::new().when(missing).then(open)).await?;
                return Ok(());
            }
            self.wait(seen.revision).await?;
        }
    }

    /// Leaves, and waits until all sessions have left.
    ///
    /// # Errors
    /// [`Error::Lost`] if the session ended meanwhile.
    pub async fn leave(&self) -> Result<(), Error> {
        let opened_at = self.read_state().await?.open;
        self.do_repeatable(Txn::new().then(Delete::new(Keys::one(self.own.clone())))).await?;
        loop {
            let seen = self.read_state().await?;
            if seen.open.is_none() || seen.open != opened_at {
                return Ok(());
            }
            if seen.inside == 0 {
                // The last session closes the barrier, unless it was reopened meanwhile.
                let same = Compare::created_at(self.open.clone(), seen.open.unwrap_or_default());
                let close = Delete::new(Keys::one(self.open.clone()));
                return self.do_repeatable(Txn::new().when(same).then(close)).await;
            }
            self.wait(seen.revision).await?;
        }
    }

    async fn read_state(&self) -> Result<BarrierState, Error> {
        let inside = Get::prefix(self.inside.clone()).count_only();
        let open = Get::new(Keys::one(self.open.clone()));
        let answer = self.session.client().txn(Txn::new().then(inside).then(open)).await?;
        let revision = answer.revision;
        let mut gets = answer.answers.into_iter().filter_map(|answer| match answer {
            crate::Answer::Get(get) => Some(get),
            _ => None,
        });
        let inside = gets.next().map_or(0, |get| get.count);
        let open = gets.next().and_then(|get| get.kvs.first().map(|kv| kv.create_revision));
        let inside = usize::try_from(inside).unwrap_or(0);
        Ok(BarrierState { inside, open, revision })
    }

    async fn do_repeatable(&self, txn: Txn) -> Result<(), Error> {
        match self.session.client().txn_as(Kind::Repeatable, txn).await {
            Ok(_) => Ok(()),
            Err(error) if error.is_lease_gone() => {
                self.session.gone();
                Err(self.session.loss().map_or(error, Error::Lost))
            }
            Err(error) => Err(error),
        }
    }

    async fn wait(&self, seen_at: i64) -> Result<(), Error> {
        // Watches both the keys inside and the `open` key: they share the name and its slash.
        let name = self.open.slice(..self.open.len() - b"open".len());
        let watch = Watch::prefix(name).from(seen_at + 1);
        tokio::select! {
            changed = changed(self.session.client(), watch) => changed,
            end = self.session.expired() => Err(Error::Lost(Loss::Session(end))),
        }
    }
}

struct BarrierState {
    inside: usize,
    /// The revision that opened the barrier.
    open: Option<i64>,
    revision: i64,
}

/// Waits for one change. Also returns if history was compacted, since changes may be lost then.
async fn changed(client: &Client, watch: Watch) -> Result<(), Error> {
    let compacted =
        |error: &Error| matches!(error, Error::Refused(refusal) if refusal.compacted_at.is_some());
    let mut watcher = match client.watch(watch).await {
        Ok(watcher) => watcher,
        Err(error) if compacted(&error) => return Ok(()),
        Err(error) => return Err(error),
    };
    match watcher.next().await {
        Ok(_) => Ok(()),
        Err(error) if compacted(&error) => Ok(()),
        Err(error) => Err(error),
    }
}
