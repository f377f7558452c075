//! Keeps a server registered, whatever happens to its key.
//!
//! The newest registration of an address holds `NAME/HOST:PORT`. An older one that is still alive moves to a standby key, so the server
//! stays listed without a gap whichever of them ends first, and moves back when the key is free.

use super::{Instance, VERIFY_INTERVAL};
use crate::{Client, Compare, Delete, Error, Loss, Put, Session, SessionOptions, Txn, Watch};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// The pause if the user may write the key but not read it. Each refusal is a line in the audit log.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// A server that is registered until its session ends.
#[derive(Debug)]
pub struct Registration {
    session: Session,
    /// Runs [`Keeper::run`] until it is dropped.
    keeper: JoinSet<()>,
}

impl Registration {
    /// Waits until the server is not registered any more, because the cluster could not be reached for long or has lost the session.
    pub async fn lost(&self) -> Loss {
        Loss::Session(self.session.expired().await)
    }

    /// Removes the server from its service.
    ///
    /// # Errors
    /// The cluster may list it until its lease expires.
    pub async fn end(mut self) -> Result<(), Error> {
        self.keeper.abort_all();
        self.session.close().await
    }
}

impl Client {
    /// Registers a server. If this process ends, the cluster removes it after the time to live in `options`. Until then it stays
    /// registered, even if its key is deleted or another registration of the same address ends.
    ///
    /// # Errors
    /// No member could do it in time, or the cluster refused.
    pub async fn register(
        &self,
        service: &str,
        instance: &Instance,
        options: SessionOptions,
    ) -> Result<Registration, Error> {
        let session = self.session(options).await?;
        let (key, value) = (format!("{service}/{}", instance.address), instance.encode());
        let keeper = Keeper { session: session.clone(), key, value, may_have_standby: false };
        self.put_with(keeper.put(&keeper.key)).await?;
        let mut task = JoinSet::new();
        task.spawn(keeper.run());
        Ok(Registration { session, keeper: task })
    }
}

struct Keeper {
    session: Session,
    key: String,
    value: String,
    may_have_standby: bool,
}

impl Keeper {
    async fn run(mut self) {
        while self.session.loss().is_none() {
            match self.repair_and_wait().await {
                Ok(()) => {}
                Err(error) if error.is_lease_gone() => self.session.gone(),
                Err(Error::Refused(_)) => sleep(REFUSED_PAUSE).await,
                Err(_) => sleep(VERIFY_INTERVAL).await,
            }
        }
    }

    /// Repairs the keys, and waits until that may be needed again. A watch alone would not notice a recreated cluster.
    async fn repair_and_wait(&mut self) -> Result<(), Error> {
        let client = self.session.client().clone();
        let read = client.get(self.key.clone()).await?;
        let mut watcher =
            client.watch(Watch::new(self.key.clone()).from(read.revision + 1)).await?;
        let standby = format!("{}#{:x}", self.key, self.session.lease());
        match read.kvs.first() {
            None => {
                let is_free = Compare::missing(self.key.clone());
                client.txn(Txn::new().when(is_free).then(self.put(&self.key))).await?;
                return Ok(());
            }
            Some(kv) if kv.lease != self.session.lease() => {
                self.may_have_standby = true;
                let is_new = Compare::missing(standby.clone());
                match client.txn(Txn::new().when(is_new).then(self.put(&standby))).await {
                    Err(error) if error.is_lease_gone() => return Err(error),
                    // The user may have rights to one key only. Then it is taken back once it is free.
                    Ok(_) | Err(_) => {}
                }
            }
            Some(_) if self.may_have_standby => {
                let deleted = client.delete(Delete::new(standby)).await;
                self.may_have_standby = !matches!(deleted, Ok(_) | Err(Error::Refused(_)));
            }
            Some(_) => {}
        }
        timeout(VERIFY_INTERVAL, watcher.next()).await.map_or(Ok(()), |changes| changes.map(drop))
    }

    fn put(&self, key: &str) -> Put {
        Put::new(key.to_owned(), self.value.clone()).lease(self.session.lease())
    }
}
