//! Asks the stores of all members, this node's included, and remembers how each has fared.

mod answer;
mod frame;
mod message;
mod serve;

pub(crate) use message::{Request, Response};
pub(crate) use serve::serve;

use crate::limits::{PROBE_INTERVAL, PROBE_WAIT, SLOW_PENALTY, SLOW_TIMEOUT};
use crate::shared::Shared;
use crate::status::Condition;
use frame::ChunkFraming;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use synod_access::{Calls, Peers, Service};
use synod_consensus::StoreId;
use synod_files_rules::Placement;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

pub(crate) struct Stores {
    peers: Arc<dyn Peers>,
    /// Chunks that are written have streams of their own, so that no read waits behind a disk that syncs.
    puts: Calls<ChunkFraming>,
    others: Calls<ChunkFraming>,
    members: Mutex<BTreeMap<StoreId, Member>>,
    /// Changes whenever a probe ends.
    probed: watch::Sender<()>,
}

#[derive(Default)]
struct Member {
    /// What it said last, and when.
    heard: Option<(Condition, Instant)>,
    is_probed: bool,
    slow_until: Option<Instant>,
}

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stores")
    }
}

impl Stores {
    /// Its streams run on the current runtime.
    pub(crate) fn new(peers: Arc<dyn Peers>) -> Self {
        let calls =
            || Calls::with_framing(Service::CHUNKS, ChunkFraming::Gateway, Handle::current());
        Self {
            peers,
            puts: calls(),
            others: calls(),
            members: Mutex::default(),
            probed: watch::Sender::new(()),
        }
    }

    async fn ask_other(&self, store: StoreId, request: &Request) -> Option<Response> {
        let calls = if matches!(request, Request::Put(_)) { &self.puts } else { &self.others };
        let response = calls.exchange(&*self.peers, store, request.frame().into()).await.ok()?;
        Response::decode(response.frame).ok()
    }

    /// What is known of a store, without asking.
    pub(crate) fn condition(&self, store: StoreId) -> Condition {
        self.members.lock().get(&store).map_or(Condition::Unreachable, Member::condition)
    }

    pub(crate) fn note_slow(&self, store: StoreId) {
        self.members.lock().entry(store).or_default().slow_until =
            Some(Instant::now() + SLOW_PENALTY);
    }

    fn note(&self, store: StoreId, condition: Condition) {
        self.members.lock().entry(store).or_default().heard = Some((condition, Instant::now()));
    }
}

impl Member {
    fn condition(&self) -> Condition {
        let is_slow = self.slow_until.is_some_and(|until| Instant::now() < until);
        match self.heard.map_or(Condition::Unreachable, |(condition, _)| condition) {
            Condition::Accepts | Condition::Unreachable if is_slow => Condition::Slow,
            condition => condition,
        }
    }

    fn is_heard_within(&self, intervals: u32) -> bool {
        self.heard.is_some_and(|(_, when)| when.elapsed() < intervals * PROBE_INTERVAL)
    }
}

/// Asks a store; `None` if it cannot be reached. The caller limits the time.
pub(crate) async fn ask(
    shared: &Arc<Shared>,
    store: StoreId,
    request: Request,
) -> Option<Response> {
    let stores = &shared.stores;
    let response = if store == shared.cluster.own {
        Some(answer::answer(shared, request).await)
    } else {
        stores.ask_other(store, &request).await
    };
    match &response {
        None => stores.note(store, Condition::Unreachable),
        Some(Response::Refused(condition)) => stores.note(store, *condition),
        Some(Response::Status(status)) => stores.note(store, status.condition),
        Some(_) => {}
    }
    response
}

/// The condition of every member. Asks those that were not heard lately, and waits for them only after a longer silence.
pub(crate) async fn conditions(
    shared: &Arc<Shared>,
    placement: &Placement,
) -> BTreeMap<StoreId, Condition> {
    let stores = &shared.stores;
    let mut probed = stores.probed.subscribe();
    {
        let mut members = stores.members.lock();
        members.retain(|store, _| placement.members().contains(store));
        for store in placement.members() {
            let member = members.entry(*store).or_default();
            if !member.is_heard_within(1) && !std::mem::replace(&mut member.is_probed, true) {
                shared.spawn(probe(Arc::clone(shared), *store));
            }
        }
    }
    let are_known =
        |_: &()| stores.members.lock().values().all(|it| !it.is_probed || it.is_heard_within(4));
    let _ = timeout(PROBE_WAIT, probed.wait_for(are_known)).await;
    placement.members().iter().map(|store| (*store, stores.condition(*store))).collect()
}

async fn probe(shared: Arc<Shared>, store: StoreId) {
    if timeout(SLOW_TIMEOUT, ask(&shared, store, Request::Status)).await.is_err() {
        shared.stores.note(store, Condition::Unreachable);
    }
    shared.stores.members.lock().entry(store).or_default().is_probed = false;
    shared.stores.probed.send_replace(());
}
