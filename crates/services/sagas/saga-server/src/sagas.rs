//! What protocols can do with transactions, each call with the rights of its caller.

use crate::calls::{Connector, HttpTransport};
use crate::commit::{Change, until_available};
use crate::dtm::RequestCounters;
use crate::follow::{Ends, follow};
use crate::limits::{OPEN_MAX, PAGE_ROWS_MAX, RESTART_DELAY};
use crate::metrics::Counters;
use crate::{AllowList, Error};
use std::fmt;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_access::{Access, AccessControl, GroupFinder, Live};
use synod_auth::Need;
use synod_frontend::{DescriptorLimit, MetricsText};
use synod_mvcc::{KeyRange, RangeEnd, Reader};
use synod_saga_rules::{Refusal, Request, SAGAS, Transaction, check_id, store};
use synod_tls::ClientTls;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{debug, warn};

/// For rights, a transaction counts as the key of this prefix and its gid.
const RIGHTS_PREFIX: &str = "saga:";

/// The operator's settings.
#[derive(Clone, Debug)]
pub struct SagasOptions {
    /// The URLs that this node may call. Without any, it begins no transaction and lets none time out.
    pub allowed: Live<AllowList>,
    /// How it verifies services with `https`. It is set before the first of them is allowed.
    pub tls: Arc<OnceLock<ClientTls>>,
    /// The file descriptors that connections to services may use.
    pub descriptors: DescriptorLimit,
    /// How long a finished transaction is kept.
    pub keep_finished: Live<Duration>,
}

/// What the leader knows of the open transactions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Health {
    /// How many have waited for a service for too long, or all if this member may call none.
    pub stuck: u64,
    /// Since when the first of them waits, and for which service; `None` if this member may call none.
    pub longest: Option<(u64, String)>,
}

/// The transactions of a cluster, through one node.
#[derive(Clone)]
pub struct Sagas(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) options: SagasOptions,
    pub(crate) group: GroupFinder,
    pub(crate) transport: HttpTransport,
    pub(crate) ends: Ends,
    pub(crate) counters: Counters,
    pub(crate) requests: RequestCounters,
}

impl fmt::Debug for Sagas {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sagas").field(&self.0.options).finish()
    }
}

impl Shared {
    pub(crate) fn is_enabled(&self) -> bool {
        self.options.allowed.with(|allowed| !allowed.0.is_empty())
    }
}

fn rights_key(gid: &str) -> KeyRange {
    KeyRange::single(format!("{RIGHTS_PREFIX}{gid}").into())
}

impl Sagas {
    /// Nothing happens to transactions until [`Sagas::run`].
    #[must_use]
    pub fn new(access_control: &AccessControl, options: SagasOptions) -> Self {
        let connector =
            Connector { tls: Arc::clone(&options.tls), descriptors: options.descriptors };
        Self(Arc::new(Shared {
            options,
            group: GroupFinder::new(access_control, &SAGAS),
            transport: HttpTransport::new(connector),
            ends: Ends::new(),
            counters: Counters::default(),
            requests: RequestCounters::default(),
        }))
    }

    /// Writes `synod_sagas_*`.
    pub fn write_counters(&self, text: &mut MetricsText) {
        self.0.counters.write(text, self.health().stuck);
    }

    /// Does this node's part until the future is dropped.
    pub async fn run(self) {
        loop {
            let failed = tokio::select! {
                // The leader begins anew, so that it calls what is allowed now, and nothing else.
                () = self.0.options.allowed.changed() => continue,
                failed = follow(&self.0) => failed,
            };
            match failed {
                Err(Error::Internal(error)) => warn!(%error, "sagas are interrupted"),
                Err(error) => debug!(%error, "sagas are interrupted"),
            }
            sleep(RESTART_DELAY).await;
        }
    }

    /// Empty unless this member leads the group.
    #[must_use]
    pub fn health(&self) -> Health {
        match self.0.counters.summary() {
            Some(summary) if self.0.is_enabled() => {
                Health { stuck: summary.stuck, longest: summary.longest }
            }
            Some(_) => {
                Health { stuck: self.0.counters.open.load(Ordering::Relaxed), longest: None }
            }
            None => Health::default(),
        }
    }

    /// The transactions in this member's replica; `None` if it has none. It checks no rights, and needs no majority.
    pub async fn local_state(&self) -> Option<Reader> {
        self.0.group.known().ok()?.service?;
        self.0.group.wait().await.ok()?.reader_now().ok()
    }

    /// Carries out a request, and returns the transaction afterwards.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn request(
        &self,
        access: &Access,
        gid: &str,
        request: &Request,
    ) -> Result<Transaction, Error> {
        check_id("gid", gid)?;
        let needs = [Need::Write(rights_key(gid))];
        let find = || async {
            access.require_all(&needs).await?;
            match request.may_begin() {
                true => self.0.group.find_or_create().await.map_err(Error::from),
                false => Ok(self.0.group.find().await?.ok_or(Refusal::NotFound)?),
            }
        };
        let access = &access.in_group(until_available(find).await?);
        let decide = |current: Option<&Transaction>, now_ms| {
            let after = request.decide(current, now_ms)?;
            if current.is_none() {
                self.check_space(access)?;
            }
            Ok(after)
        };
        Change { access, needs: &needs, gid, counters: &self.0.counters }.commit(decide).await
    }

    fn check_space(&self, access: &Access) -> Result<(), Error> {
        if self.0.counters.open.load(Ordering::Relaxed) >= OPEN_MAX {
            return Err(Error::TooManyOpen);
        }
        // Above the quota, no transaction begins. Open ones still end.
        match access.environment().data_limits.quota_bytes() {
            Some(quota) if access.status().database_used_bytes > quota => Err(Error::Full),
            _ => Ok(()),
        }
    }

    /// Waits until a transaction that the caller has just changed has ended, but not beyond `deadline`. Returns it as it is then.
    pub(crate) async fn wait(
        &self,
        gid: &str,
        mut last: Transaction,
        deadline: Instant,
    ) -> Transaction {
        let mut ended = self.0.ends.of(gid).subscribe();
        let Ok(node) = self.0.group.wait().await else { return last };
        let mut is_late = false;
        loop {
            let stored = node.reader_now().ok().and_then(|state| store::read(&state, gid).ok()?);
            let is_same = |it: &Transaction| it.definition.created_ms == last.definition.created_ms;
            last = stored.map(|it| it.transaction).filter(is_same).unwrap_or(last);
            if is_late || last.progress.status.is_finished() {
                return last;
            }
            is_late = timeout_at(deadline, ended.changed()).await.is_err();
        }
    }

    /// The caller's access to the group, and a state with every acknowledged change; `None` if there is no group.
    async fn confirmed(
        &self,
        access: &Access,
        need: Need,
    ) -> Result<Option<(Access, Reader)>, Error> {
        let needs = [need];
        until_available(|| async {
            access.require_all(&needs).await?;
            let Some(group) = self.0.group.find().await? else { return Ok(None) };
            let access = access.in_group(group);
            access.linearize().await?;
            // First the data, then the rights: they are at least as new as what is shown.
            let state = access.as_node().reader_now()?;
            access.require_all(&needs).await?;
            Ok(Some((access, state)))
        })
        .await
    }

    /// Reads a transaction.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read(&self, access: &Access, gid: &str) -> Result<Option<Transaction>, Error> {
        check_id("gid", gid)?;
        let Some((_, state)) = self.confirmed(access, Need::Read(rights_key(gid))).await? else {
            return Ok(None);
        };
        Ok(store::read(&state, gid)?.map(|it| it.transaction))
    }

    /// A page of the open or the finished transactions that the caller may read, from the first gid behind `after`. Returns a
    /// `row` for each, and whether more may follow.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list<T: Send + 'static>(
        &self,
        access: &Access,
        finished: bool,
        after: &str,
        row: fn(String, &Transaction) -> T,
    ) -> Result<(Vec<T>, bool), Error> {
        let Some((access, state)) = self.confirmed(access, Need::Login).await? else {
            return Ok((Vec::new(), false));
        };
        let start = format!("{RIGHTS_PREFIX}{after}\0").into();
        let readable = access
            .reader()
            .await?
            .shown_within(&KeyRange { start, ..KeyRange::prefix(RIGHTS_PREFIX) });
        let read = move || {
            let mut rows = Vec::new();
            for gids in readable.iter().map(gids_in) {
                for gid in
                    store::gids(&state, finished, &gids, (PAGE_ROWS_MAX - rows.len()) as u64)?
                {
                    rows.extend(store::read(&state, &gid)?.map(|it| row(gid, &it.transaction)));
                }
                if rows.len() == PAGE_ROWS_MAX {
                    return Ok((rows, true));
                }
            }
            Ok((rows, false))
        };
        spawn_blocking(read).await?
    }
}

/// The gids of a range of keys below [`RIGHTS_PREFIX`].
fn gids_in(keys: &KeyRange) -> KeyRange {
    let gid = |key: &bytes::Bytes| {
        key.starts_with(RIGHTS_PREFIX.as_bytes()).then(|| key.slice(RIGHTS_PREFIX.len()..))
    };
    let end = match &keys.end {
        RangeEnd::Before(end) => gid(end).map_or(RangeEnd::Unbounded, RangeEnd::Before),
        other => other.clone(),
    };
    KeyRange { start: gid(&keys.start).unwrap_or_default(), end }
}
