//! One request: what the services do for it with the rights of its user.

use crate::base::Shared;
use crate::errors::{
    Error, failure, fatal, no_leader_yet, read_error, refusal, too_many_snapshots,
};
use crate::header::check_leader;
use crate::intents::IntentRetry;
use crate::limits::{CONCURRENT_SNAPSHOTS_MAX, FIRST_LEADER_CHECK_INTERVAL};
use futures::future::try_join_all;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use synod_access::{Access, Leadership, Member, Status as MemberStatus};
use synod_memory::Pool;
use synod_mvcc::{Command, ReadError, Reader, Refusal, Reply, Revision};
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::metadata::MetadataMap;

/// One request to a service, with the rights of its user. Clones are the same request.
#[derive(Clone)]
pub struct Call {
    /// The cluster as the user may use it.
    pub access: Access,
    shared: Arc<Shared>,
}

impl Deref for Call {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Call {
    pub(crate) fn new(access: Access, shared: Arc<Shared>) -> Self {
        Self { access, shared }
    }

    /// Takes one of the [`CONCURRENT_SNAPSHOTS_MAX`] places for a backup or a snapshot, or refuses the call.
    pub fn begin_snapshot(&self) -> Result<OwnedSemaphorePermit, Status> {
        let permit = Arc::clone(&self.snapshots).try_acquire_owned();
        permit.map_err(|_| too_many_snapshots(CONCURRENT_SNAPSHOTS_MAX))
    }

    /// The same with the rights of this member, for the consequences of a request that was allowed.
    pub fn as_node(&self) -> Self {
        Self { access: self.access.as_node(), shared: Arc::clone(&self.shared) }
    }

    /// Waits until this member has known a leader. Once `leaderless_grace` of the limits is over, the
    /// client should try another member.
    pub async fn wait_for_first_leader(&self) -> Result<(), Status> {
        let deadline = Instant::now() + self.limits().leaderless_grace;
        while self.leadership().leader.is_none() && !self.had_leader.load(Ordering::Relaxed) {
            if Instant::now() >= deadline {
                return Err(no_leader_yet());
            }
            sleep(FIRST_LEADER_CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Refuses a request that demands a leader if none is known.
    pub fn check_leader(&self, metadata: &MetadataMap) -> Result<(), Status> {
        check_leader(self, metadata)
    }

    /// The memory for responses.
    pub fn responses(&self) -> &Pool {
        &self.access.environment().memory.etcd_responses
    }

    /// The local state as of now, as far as the user may read it.
    pub async fn reader(&self) -> Result<Reader, Status> {
        self.access.reader().await.map_err(failure)
    }

    /// Like [`Call::reader`], after the transactions that the local state has prepared have ended. A commit is acknowledged
    /// before its intents are resolved.
    pub async fn settled_reader(&self) -> Result<Reader, Status> {
        let end = |transaction| async move {
            let mut intent_retry = IntentRetry::new(self.limits().intent_timeout);
            while self.reader().await?.prepared(transaction).map_err(|it| fatal(&it))?.is_some() {
                intent_retry.resolve(self, transaction).await?;
            }
            Ok::<_, Status>(())
        };
        let open = self.reader().await?.all_prepared().map_err(|it| fatal(&it))?;
        try_join_all(open.into_iter().map(|it| end(it.attempt.transaction))).await?;
        self.reader().await
    }

    /// The revision of the local state.
    pub fn revision(&self) -> Result<Revision, Status> {
        self.access.revision().map_err(failure)
    }

    /// The revision of the local state, and every change of it.
    pub fn revision_changed(&self) -> Result<watch::Receiver<u64>, Status> {
        self.access.revision_changed().map_err(failure)
    }

    /// The leader that this member believes in.
    pub fn leadership(&self) -> Leadership {
        let leadership = self.access.leadership();
        // Written once, because every response asks for the leadership.
        if leadership.leader.is_some() && !self.had_leader.load(Ordering::Relaxed) {
            self.had_leader.store(true, Ordering::Relaxed);
        }
        leadership
    }

    /// Refuses a request at once if it would wait for a leader in vain, so that the client tries another member.
    fn check_may_get_leader(&self) -> Result<(), Status> {
        let is_in_vain = self.access.environment().availability.is_unable()
            && self.leadership().leader.is_none();
        if is_in_vain { Err(Error::NoLeader.into()) } else { Ok(()) }
    }

    /// Completes with the error that ends an open stream, once the member stops or its replica learns of no more changes. etcd's
    /// clients then resume at another member.
    pub fn until_streams_end(&self) -> impl Future<Output = Status> + Send + use<> {
        let availability = &self.access.environment().availability;
        let left_behind = availability.until_left_behind(self.access.group());
        let closing = self.closing.clone().signal();
        async move {
            tokio::select! {
                () = closing => Error::Stopped.into(),
                () = left_behind => Status::unavailable(
                    "synod: the other members go on without this one: use one of them, and see `synod cluster health`",
                ),
            }
        }
    }

    /// The cluster's members.
    pub fn members(&self) -> Vec<Member> {
        self.access.members()
    }

    /// The state of this member.
    pub fn status(&self) -> MemberStatus {
        self.access.status()
    }

    /// Refuses a caller who needs to log in and has not.
    pub async fn require_login(&self) -> Result<(), Status> {
        self.access.require_login().await.map_err(failure)
    }

    /// The same as far as this member knows, for what must work without the others.
    pub async fn require_known_root(&self) -> Result<(), Status> {
        self.access.require_known_root().await.map_err(failure)
    }

    /// Refuses everybody but administrators.
    pub async fn require_root(&self) -> Result<(), Status> {
        self.access.require_root().await.map_err(failure)
    }

    /// Refuses everybody but administrators and the users who have this role.
    pub async fn require_role(&self, role: &str) -> Result<(), Status> {
        let has_it = self.access.read_accounts(|accounts| {
            let user = self.access.user().and_then(|user| accounts.user(user));
            user.is_some_and(|user| accounts.roles_of(user).any(|own| own == role))
        });
        if !has_it.await.map_err(failure)? {
            self.require_root().await?;
        }
        self.require_login().await
    }

    /// Proposes a command, and returns the reply with the revision after it. A command that an
    /// intent blocked had no effect, so it is proposed again once the intent is resolved.
    pub async fn propose(&self, command: Command) -> Result<(Reply, Revision), Status> {
        let mut intent_retry = IntentRetry::new(self.limits().intent_timeout);
        loop {
            self.check_may_get_leader()?;
            let applied = self.access.propose(&command).await.map_err(failure)?;
            match applied.result {
                Ok(reply) => return Ok((reply, applied.revision)),
                Err(Refusal::BlockedByIntent(owner)) => intent_retry.resolve(self, owner).await?,
                Err(reason) => return Err(refusal(reason)),
            }
        }
    }

    /// Reads like [`Call::read`], but linearizably, and returns the revision that was read.
    /// Repeats the read until no intent blocks it.
    pub async fn read_newest<T: Send + 'static, R: Send + 'static>(
        &self,
        small: bool,
        request: R,
        read: impl Fn(&Reader, &R) -> Result<T, ReadError> + Copy + Send + 'static,
    ) -> Result<(T, Revision), Status> {
        self.read_unblocked(true, small, request, read).await
    }

    /// Like [`Call::read_newest`], but unless `confirmed` is set, the first attempt reads
    /// the local state as it is.
    pub async fn read_unblocked<T: Send + 'static, R: Send + 'static>(
        &self,
        mut confirmed: bool,
        small: bool,
        mut request: R,
        read: impl Fn(&Reader, &R) -> Result<T, ReadError> + Copy + Send + 'static,
    ) -> Result<(T, Revision), Status> {
        let mut intent_retry = IntentRetry::new(self.limits().intent_timeout);
        let mut has_newest_rights = false;
        loop {
            if std::mem::replace(&mut confirmed, true) {
                self.linearize().await?;
            }
            // The closure returns the request, so that a rare second attempt needs no copy.
            let reading =
                move |reader: &Reader| (read(reader, &request), reader.revision(), request);
            let (result, revision, returned) = self.read(small, reading).await?;
            request = returned;
            match result {
                Ok(answer) => return Ok((answer, revision)),
                Err(ReadError::Refused(Refusal::BlockedByIntent(owner))) => {
                    intent_retry.resolve(self, owner).await?;
                }
                // The right may have been granted through another member.
                Err(ReadError::Refused(Refusal::NotPermitted)) if !has_newest_rights => {
                    self.access.confirm_rights().await.map_err(failure)?;
                    has_newest_rights = true;
                }
                Err(error) => return Err(self.read_error(error)),
            }
        }
    }

    /// Converts the error of a read with this call's reader, which refuses the keys that the user may not read.
    pub fn read_error(&self, error: ReadError) -> Status {
        match error {
            ReadError::Refused(Refusal::NotPermitted) => self.refuse(),
            error => read_error(error),
        }
    }

    /// Refuses the call for lack of a right.
    pub fn refuse(&self) -> Status {
        Error::from(self.access.refuse()).into()
    }

    /// Waits until the local state is recent enough for a linearizable read.
    pub async fn linearize(&self) -> Result<(), Status> {
        self.check_may_get_leader()?;
        self.access.linearize().await.map_err(failure)
    }

    /// Reads the local state: a small read in place, a large one on a thread that may wait for the
    /// disk. At most [`CONCURRENT_SCANS_MAX`](crate::limits::CONCURRENT_SCANS_MAX) large reads run at a
    /// time.
    pub async fn read<T: Send + 'static>(
        &self,
        small: bool,
        read: impl FnOnce(&Reader) -> T + Send + 'static,
    ) -> Result<T, Status> {
        if small {
            return Ok(read(&self.reader().await?));
        }
        let scans = Arc::clone(&self.scans);
        let permit = scans.acquire_owned().await.expect("the semaphore is never closed");
        let reader = self.reader().await?;
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read(&reader)
        });
        Ok(task.await.expect("a read panics only on a broken invariant, which must not be hidden"))
    }
}
