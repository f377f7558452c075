//! Keeps the keys of writers and backups alive for as long as something uses them.

use crate::Error;
use crate::error::is_transient;
use crate::limits::{
    RENEW_INTERVAL, RETRY_DELAY, TICK, WAIT_TIMEOUT, WRITER_AGE_MAX, WRITER_IDLE_MAX,
};
use crate::shared::{Shared, random};
use std::sync::Arc;
use synod_access::{Access, Failure, Refused};
use synod_files_rules::{Leased, Stamp, WriterId};
use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep};

/// A key whose lease is renewed until this is dropped, and revoked then.
#[derive(Debug)]
pub(crate) struct LeasedKey {
    pub(crate) key: Leased,
    _alive: oneshot::Sender<()>,
}

impl LeasedKey {
    /// Returns once the key is committed.
    pub(crate) async fn begin(
        shared: &Shared,
        kind: fn(WriterId) -> Leased,
    ) -> Result<Self, Error> {
        let (node, deadline) = (shared.cluster.node()?, Instant::now() + WAIT_TIMEOUT);
        loop {
            // What a failed attempt leaves behind ends with its lease.
            let key = kind(WriterId(random()?));
            match create(node, key).await {
                Ok(()) => {
                    let (_alive, dropped) = oneshot::channel();
                    shared.spawn(keep(node.clone(), key, dropped));
                    return Ok(Self { key, _alive });
                }
                Err(failure) if is_transient(&failure) && Instant::now() < deadline => {
                    sleep(RETRY_DELAY).await
                }
                Err(failure) => return Err(failure.into()),
            }
        }
    }
}

async fn create(node: &Access, key: Leased) -> Result<(), Failure> {
    for command in key.begin() {
        // The lease exists already, or has ended already: another id helps.
        node.propose(&command)
            .await?
            .result
            .map_err(|_| Failure::Refused(Refused::LeaderChanged))?;
    }
    Ok(())
}

async fn keep(node: Access, key: Leased, mut dropped: oneshot::Receiver<()>) {
    let mut pause = RENEW_INTERVAL;
    while tokio::time::timeout(pause, &mut dropped).await.is_err() {
        pause = match node.renew(key.id().lease()).await {
            Ok(Some(_)) => RENEW_INTERVAL,
            Ok(None) => return,
            Err(_) => TICK,
        };
    }
    // If this fails, the lease runs out.
    let _ = node.propose(&key.end()).await;
}

/// The writer that new uploads get.
#[derive(Debug, Default)]
pub(crate) struct Writers(Mutex<Option<Current>>);

#[derive(Debug)]
struct Current {
    writer: Arc<LeasedKey>,
    stamps: u32,
    begun: Instant,
    used: Instant,
}

impl Writers {
    /// A stamp that was never used, and its writer, which the upload keeps until its piece is committed.
    pub(crate) async fn stamp(&self, shared: &Shared) -> Result<(Stamp, Arc<LeasedKey>), Error> {
        let locked = tokio::time::timeout(2 * WAIT_TIMEOUT, self.0.lock()).await;
        let mut locked = locked.map_err(|_| Error::from(Failure::Refused(Refused::NoLeader)))?;
        let is_usable = |it: &Current| {
            let exists = || Ok::<_, Error>(it.writer.key.exists(&shared.cluster.state()?)?);
            it.begun.elapsed() < WRITER_AGE_MAX && exists() == Ok(true)
        };
        let current = match locked.take().filter(is_usable) {
            Some(current) => current,
            None => {
                let writer = Arc::new(LeasedKey::begin(shared, Leased::Writer).await?);
                Current { writer, stamps: 0, begun: Instant::now(), used: Instant::now() }
            }
        };
        let current = locked.insert(Current { used: Instant::now(), ..current });
        current.stamps += 1;
        Ok((
            Stamp { writer: current.writer.key.id(), number: current.stamps },
            Arc::clone(&current.writer),
        ))
    }

    /// Lets the writer end with its last upload, if no new one has come for a while.
    pub(crate) fn release_idle(&self) {
        if let Ok(mut current) = self.0.try_lock() {
            current.take_if(|it| it.used.elapsed() > WRITER_IDLE_MAX);
        }
    }
}
