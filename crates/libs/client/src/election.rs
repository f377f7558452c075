//! Elections: the holder of a lock is the leader, and publishes a value.

use crate::claim::Claim;
use crate::kv::Get;
use crate::watch::{Watch, Watcher};
use crate::{Client, Error, EventType, Guard, KeyValue, Keys, Mode, Session};
use bytes::Bytes;
use synod_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use synod_lock::LockName;

/// An election that a session can enter.
#[derive(Clone, Debug)]
pub struct Election {
    session: Session,
    name: LockName,
}

/// Leadership of an election. Dereferences to its [`Guard`], which reports when it is lost.
#[derive(Debug)]
pub struct Leader {
    guard: Guard,
}

impl std::ops::Deref for Leader {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.guard
    }
}

impl Election {
    pub(crate) fn new(session: Session, name: &[u8]) -> Self {
        Self { session, name: LockName::new(name) }
    }

    /// Waits until this session leads, and publishes `value`. Dropping the future withdraws the
    /// candidacy.
    ///
    /// # Errors
    /// [`Error::Lost`] if the session ended or another client deleted the claim during the wait.
    pub async fn campaign(&self, value: impl Into<Bytes>) -> Result<Leader, Error> {
        let value = value.into();
        let (claim, view) = Claim::make(&self.session, &self.name, Mode::Exclusive, &value).await?;
        claim.wait(view).await?;
        Ok(Leader { guard: Guard::new(claim)? })
    }
}

impl Leader {
    /// Publishes a new value.
    ///
    /// # Errors
    /// [`Error::Lost`] if this session no longer leads.
    pub async fn proclaim(&self, value: impl Into<Bytes>) -> Result<(), Error> {
        self.guard.set_value(value.into()).await
    }

    /// Returns the guard alone.
    #[must_use]
    pub fn into_guard(self) -> Guard {
        self.guard
    }

    /// Resigns, and waits until that is done.
    ///
    /// # Errors
    /// Leadership is given up locally, but other candidates may have to wait until the session
    /// expires.
    pub async fn resign(self) -> Result<(), Error> {
        self.guard.release().await
    }
}

impl Client {
    /// Returns the leader's claim with its published value, or `None` if there is no leader.
    ///
    /// # Errors
    /// No member could answer.
    pub async fn leader(&self, election: impl AsRef<[u8]>) -> Result<Option<KeyValue>, Error> {
        self.leader_at(&LockName::new(election.as_ref())).await.map(|(leader, _)| leader)
    }

    async fn leader_at(&self, name: &LockName) -> Result<(Option<KeyValue>, i64), Error> {
        let range = name.range();
        let first = Get::new(Keys::range(range.start, range.end)).limit(1).with(|get| {
            get.sort_target = SortTarget::Create.into();
            get.sort_order = SortOrder::Ascend.into();
        });
        let answer = self.get(first).await?;
        let revision = answer.revision;
        Ok((answer.kvs.into_iter().next(), revision))
    }

    /// Observes the leader of an election and its published values.
    pub fn observe(&self, election: impl AsRef<[u8]>) -> Observer {
        let name = LockName::new(election.as_ref());
        Observer { client: self.clone(), name, reported: None, had_leader: false, watcher: None }
    }
}

/// Reports the leader of an election, then each change. A slow reader may miss changes, but never
/// the newest one.
#[derive(Debug)]
pub struct Observer {
    client: Client,
    name: LockName,
    /// The claim that was reported last, and the revision that wrote it.
    reported: Option<(Bytes, i64)>,
    /// Whether there was a leader at the last read.
    had_leader: bool,
    watcher: Option<Watcher>,
}

impl Observer {
    /// Waits for a new leader, or a new value of the same one.
    ///
    /// # Errors
    /// No member could answer in time. The call can be repeated.
    pub async fn next(&mut self) -> Result<KeyValue, Error> {
        loop {
            let (leader, revision) = self.client.leader_at(&self.name).await?;
            self.had_leader = leader.is_some();
            if let Some(leader) = leader {
                let found = Some((leader.key.clone(), leader.mod_revision));
                if found != self.reported {
                    self.reported = found;
                    return Ok(leader);
                }
            }
            self.wait(revision).await?;
        }
    }

    /// Waits for a relevant change in the queue.
    async fn wait(&mut self, seen_at: i64) -> Result<(), Error> {
        if self.watcher.is_none() {
            let range = self.name.range();
            let keys = Keys::range(range.start, range.end);
            self.watcher = Some(self.client.watch(Watch::new(keys).from(seen_at + 1)).await?);
        }
        let watcher = self.watcher.as_mut().expect("it was just created");
        let had_leader = self.had_leader;
        loop {
            match watcher.next().await {
                Ok(changes)
                    if changes.events.iter().any(|event| may_change_leader(event, had_leader)) =>
                {
                    break;
                }
                Ok(_) => {}
                Err(_) => {
                    // The history was compacted. The next read returns the current state.
                    self.watcher = None;
                    break;
                }
            }
        }
        Ok(())
    }
}

/// Returns whether an event may change the leader or its value. A new candidate does so only if
/// there was no leader.
fn may_change_leader(event: &crate::Event, had_leader: bool) -> bool {
    let version = event.kv.as_ref().map_or(0, |kv| kv.version);
    event.r#type() == EventType::Delete || version > 1 || !had_leader
}
