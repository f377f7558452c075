//! The transport: the set of peers, and the routes to them.

use crate::accept::accept_all;
use crate::clones::Clones;
use crate::dial::keep_connected;
use crate::limits::{FRAME_BODY_BYTES_MAX, INBOUND_STREAMS_MAX, LOST_AFTER};
use crate::links::{LinkMetrics, Links};
use crate::open::{admits_older_protocol, open_stream};
use crate::outbox::{Outbox, PushResult};
use crate::report::Reports;
use crate::{Frame, FrameKind, Hello, LocalPeer, Refusal, Service};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_consensus::{GroupId, StoreId};
use synod_tls::{PeerTls, Stream};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tracing::error;

/// A peer's configured name and addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PeerAddress {
    /// The name that the peer must present in the handshake; empty to accept any.
    pub name: String,
    /// Each a `host:port`; at least one. They are tried in turn until one connects. The host is
    /// resolved on every attempt, so its IP address may change.
    pub addresses: Vec<String>,
}

/// The numbers of dropped frames and malformed connections since the start.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TransportCounters {
    /// Frames dropped because the peer's queue was full.
    pub dropped_full: u64,
    /// Frames dropped because there was no connection to the peer.
    pub dropped_unconnected: u64,
    /// Connections closed because the other side violated the protocol.
    pub malformed: u64,
}

/// A peer that this node dials.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) name: String,
    addresses: Mutex<Addresses>,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) dial_now: Notify,
}

#[derive(Debug)]
struct Addresses {
    all: Vec<String>,
    /// The place of the one in use.
    current: usize,
}

impl Addresses {
    fn of(all: &[String]) -> Self {
        assert!(!all.is_empty(), "a peer without an address cannot be dialled");
        Self { all: all.to_vec(), current: 0 }
    }
}

impl Peer {
    fn addresses(&self) -> MutexGuard<'_, Addresses> {
        self.addresses.lock()
    }

    /// Returns the address to dial.
    pub(crate) fn address(&self) -> String {
        let addresses = self.addresses();
        addresses.all[addresses.current].clone()
    }

    /// Passes on to the next address, because the current one did not lead to the peer.
    pub(crate) fn try_next_address(&self) {
        let mut addresses = self.addresses();
        addresses.current = (addresses.current + 1) % addresses.all.len();
    }

    fn set_addresses(&self, wanted: &[String]) {
        let mut addresses = self.addresses();
        if addresses.all != wanted {
            *addresses = Addresses::of(wanted);
        }
    }
}

/// The state shared by the transport's tasks.
pub(crate) struct Shared<L> {
    pub(crate) local: L,
    /// If set, every connection is encrypted.
    pub(crate) tls: Option<PeerTls>,
    pub(crate) reports: Reports,
    pub(crate) links: Links,
    clones: Mutex<Clones>,
    pub(crate) hello_changes: watch::Sender<u64>,
    routes: RwLock<BTreeMap<StoreId, Arc<Outbox>>>,
    /// Notified after every change of `routes`.
    route_changes: watch::Sender<()>,
    peers: Mutex<BTreeMap<String, (Arc<Peer>, AbortHandle)>>,
    dropped_full: AtomicU64,
    dropped_unconnected: AtomicU64,
    malformed: AtomicU64,
    inbound_streams: Arc<Semaphore>,
}

impl<L> Shared<L> {
    pub(crate) fn clones(&self) -> MutexGuard<'_, Clones> {
        self.clones.lock()
    }

    pub(crate) fn add_route(&self, store: StoreId, outbox: &Arc<Outbox>) {
        let mut routes = self.routes.write();
        routes.insert(store, Arc::clone(outbox));
        drop(routes);
        self.route_changes.send_replace(());
    }

    pub(crate) fn remove_route(&self, store: StoreId, outbox: &Arc<Outbox>) {
        let mut routes = self.routes.write();
        if routes.get(&store).is_some_and(|current| Arc::ptr_eq(current, outbox)) {
            routes.remove(&store);
        }
        drop(routes);
        self.route_changes.send_replace(());
    }

    fn remove_routes_to(&self, outbox: &Arc<Outbox>) {
        let mut routes = self.routes.write();
        routes.retain(|_, current| !Arc::ptr_eq(current, outbox));
        outbox.close();
        drop(routes);
        self.route_changes.send_replace(());
    }

    /// Returns the peer that identified itself as `store`, if it is connected.
    fn peer_of(&self, store: StoreId) -> Option<Arc<Peer>> {
        let outbox = {
            let routes = self.routes.read();
            Arc::clone(routes.get(&store)?)
        };
        let peers = self.peers.lock();
        let is_its = |(peer, _): &&(Arc<Peer>, AbortHandle)| Arc::ptr_eq(&peer.outbox, &outbox);
        peers.values().find(is_its).map(|(peer, _)| Arc::clone(peer))
    }

    /// Returns the addresses at which this node dials the peer `name`.
    pub(crate) fn addresses_of(&self, name: &str) -> Vec<String> {
        let peers = self.peers.lock();
        peers.get(name).map(|(peer, _)| peer.addresses().all.clone()).unwrap_or_default()
    }

    /// Reserves capacity for one more byte stream from a peer, if available.
    pub(crate) fn reserve_stream(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.inbound_streams).try_acquire_owned().ok()
    }

    /// Dials the peer `name` without further delay, because it was heard from.
    pub(crate) fn dial_now(&self, name: &str) {
        let peers = self.peers.lock();
        if let Some((peer, _)) = peers.get(name) {
            peer.dial_now.notify_waiters();
        }
    }

    pub(crate) fn count_malformed(&self) {
        self.malformed.fetch_add(1, Ordering::Relaxed);
    }
}

impl<L: LocalPeer> Shared<L> {
    /// Returns this node's hello in `version` of the protocol.
    pub(crate) fn hello(&self, version: u32) -> Hello {
        Hello { version, ..self.local.hello() }
    }

    /// Refuses a version that the node no longer accepts. That may change during a connection, so
    /// both sides check it with every ping.
    pub(crate) fn check_version(&self, version: u32) -> Result<(), Refusal> {
        let oldest = self.local.oldest_protocol();
        if version < oldest { Err(Refusal::outdated_version(version, oldest)) } else { Ok(()) }
    }
}

/// The connections of one node. Clones share them; [`Transport::close`] closes them.
pub struct Transport<L> {
    shared: Arc<Shared<L>>,
    /// The tasks that accept connections and reload the TLS files.
    tasks: Arc<Mutex<Vec<AbortHandle>>>,
    /// The runtime that every connection runs on, whichever thread sets the peers.
    runtime: Handle,
    seed: u64,
}

impl<L> Clone for Transport<L> {
    fn clone(&self) -> Self {
        let (shared, tasks) = (Arc::clone(&self.shared), Arc::clone(&self.tasks));
        Self { shared, tasks, runtime: self.runtime.clone(), seed: self.seed }
    }
}

impl<L> std::fmt::Debug for Transport<L> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}

impl<L: LocalPeer> Transport<L> {
    /// Starts to accept connections on `listeners`, on the current tokio runtime. With `tls`, every
    /// connection is encrypted, and the certificate files are reloaded when they change; without,
    /// no connection is. `seed` jitters the reconnection delays.
    ///
    /// # Panics
    /// Panics if called outside a tokio runtime.
    #[must_use]
    pub fn start(local: L, listeners: Vec<TcpListener>, tls: Option<PeerTls>, seed: u64) -> Self {
        let shared = Arc::new(Shared {
            local,
            tls,
            reports: Reports::default(),
            clones: Mutex::default(),
            links: Links::default(),
            hello_changes: watch::Sender::new(0),
            routes: RwLock::default(),
            route_changes: watch::Sender::new(()),
            peers: Mutex::default(),
            dropped_full: AtomicU64::new(0),
            dropped_unconnected: AtomicU64::new(0),
            malformed: AtomicU64::new(0),
            inbound_streams: Arc::new(Semaphore::new(INBOUND_STREAMS_MAX)),
        });
        let accept = |listener| tokio::spawn(accept_all(Arc::clone(&shared), listener));
        let following = shared.tls.clone().map(|tls| tokio::spawn(tls.watch_files()));
        let tasks = listeners.into_iter().map(accept).chain(following);
        let tasks = tasks.map(|task| task.abort_handle()).collect();
        let runtime = Handle::current();
        Self { shared, tasks: Arc::new(Mutex::new(tasks)), runtime, seed }
    }

    /// Returns the node that this transport serves.
    #[must_use]
    pub fn local(&self) -> &L {
        &self.shared.local
    }

    /// Sets the peers to dial. Peers that remain keep their connections; changed addresses take
    /// effect on the next connection attempt. Can be called from any thread.
    pub fn set_peers(&self, wanted: &[PeerAddress]) {
        let mut peers = self.shared.peers.lock();
        peers.retain(|name, (peer, task)| {
            let stays = wanted.iter().any(|one| one.name == *name);
            if !stays {
                task.abort();
                self.shared.remove_routes_to(&peer.outbox);
                self.shared.clones().disconnected(name);
            }
            stays
        });
        for one in wanted {
            if let Some((peer, _)) = peers.get(&one.name) {
                peer.set_addresses(&one.addresses);
            } else {
                peers.insert(one.name.clone(), self.spawn_peer(one));
            }
        }
    }

    fn spawn_peer(&self, wanted: &PeerAddress) -> (Arc<Peer>, AbortHandle) {
        let peer = Arc::new(Peer {
            name: wanted.name.clone(),
            addresses: Mutex::new(Addresses::of(&wanted.addresses)),
            outbox: Arc::default(),
            dial_now: Notify::new(),
        });
        let seed = self.seed ^ crate::token_hash(&wanted.name);
        let keeping = keep_connected(Arc::clone(&self.shared), Arc::clone(&peer), seed);
        (peer, self.runtime.spawn(keeping).abort_handle())
    }

    /// Sends a message to `store`'s member of `group`, or drops it if there is no connection or the
    /// queue is full. Never blocks, and can be called from any thread.
    pub fn send(&self, store: StoreId, group: GroupId, body: Bytes) {
        if let Some(outbox) = self.queue(store, group, body) {
            outbox.wake_writer();
        }
    }

    /// Sends messages like [`Transport::send`], but writes them on this thread if their connections are idle. That saves a thread
    /// outside of the transport's runtime from waking it. Never blocks.
    pub fn send_now(&self, messages: impl IntoIterator<Item = (StoreId, GroupId, Bytes)>) {
        let mut outboxes: Vec<Arc<Outbox>> = Vec::new();
        for (store, group, body) in messages {
            let Some(outbox) = self.queue(store, group, body) else { continue };
            if !outboxes.iter().any(|known| Arc::ptr_eq(known, &outbox)) {
                outboxes.push(outbox);
            }
        }
        outboxes.iter().for_each(|outbox| outbox.write_now());
    }

    /// Returns the queue that has taken the message, unless it was dropped.
    fn queue(&self, store: StoreId, group: GroupId, body: Bytes) -> Option<Arc<Outbox>> {
        if body.len() > FRAME_BODY_BYTES_MAX {
            let bytes = body.len();
            error!(%store, %group, bytes, "dropped a message larger than a frame");
            return None;
        }
        let outbox = {
            let routes = self.shared.routes.read();
            routes.get(&store).cloned()
        };
        let pushed = match &outbox {
            Some(outbox) => outbox.push(Frame { kind: FrameKind::Group, group, body }),
            None => PushResult::Closed,
        };
        let counter = match pushed {
            PushResult::Queued => return outbox,
            PushResult::Full => &self.shared.dropped_full,
            PushResult::Closed => &self.shared.dropped_unconnected,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        self.shared.links.to(store).dropped.add(1);
        None
    }

    /// Opens a byte stream to a service of `store`, over a new connection. The stream stays open
    /// when the transport is closed; dropping it closes it.
    ///
    /// # Errors
    /// - `NotConnected`, at once: there is no connection to the store.
    /// - `Unsupported`: the store does not offer the service.
    /// - `ResourceBusy`: the store has reached its limit of streams.
    /// - `ConnectionRefused`: one node refuses the other.
    /// - `TimedOut`, after at most [`crate::limits::CONNECT_TIMEOUT`],
    ///   [`crate::limits::HANDSHAKE_TIMEOUT`] and [`crate::limits::OPEN_TIMEOUT`]. The first two
    ///   count again for each version of the protocol that the store refuses.
    /// - Any other kind: a network error.
    ///
    /// The source of an error that is a refusal is the [`crate::Refusal`].
    pub fn open_stream(
        &self,
        store: StoreId,
        service: Service,
    ) -> impl Future<Output = io::Result<Stream>> + Send + 'static + use<L> {
        let (shared, runtime) = (Arc::clone(&self.shared), self.runtime.clone());
        async move {
            let peer = shared.peer_of(store).ok_or_else(|| not_connected(store))?;
            open_stream(&shared, &peer, store, service, &runtime).await
        }
    }

    /// Returns whether `store` admits peers below [`crate::PROTOCOL_VERSION_MIN`]. A member does so
    /// while its cluster's version is too old for this release. The question changes nothing there.
    ///
    /// # Errors
    /// There is no connection to the store, or it does not respond.
    pub async fn admits_older_protocol(&self, store: StoreId) -> io::Result<bool> {
        let peer = self.shared.peer_of(store).ok_or_else(|| not_connected(store))?;
        admits_older_protocol(&self.shared, &peer).await
    }

    /// Reconnects to every dialled peer, because [`LocalPeer::hello`] has changed.
    pub fn renew_hello(&self) {
        self.shared.hello_changes.send_modify(|count| *count += 1);
        let peers = self.shared.peers.lock();
        peers.values().for_each(|(peer, _)| peer.dial_now.notify_waiters());
    }

    /// Returns whether this node has an outgoing connection to `store`.
    #[must_use]
    pub fn is_connected(&self, store: StoreId) -> bool {
        let routes = self.shared.routes.read();
        routes.contains_key(&store)
    }

    /// Returns a receiver that is notified whenever an outgoing connection begins or ends.
    #[must_use]
    pub fn connections_changed(&self) -> watch::Receiver<()> {
        self.shared.route_changes.subscribe()
    }

    /// Completes once this node has had no connection to `store` for [`LOST_AFTER`]: it is
    /// paused or cut off. Its byte streams fail a few seconds later, except in version 5 of the protocol.
    pub fn lost(&self, store: StoreId) -> impl Future<Output = ()> + Send + 'static + use<L> {
        let (transport, mut changes) = (self.clone(), self.connections_changed());
        async move {
            loop {
                // The sender lives as long as `transport`.
                _ = changes.wait_for(|()| !transport.is_connected(store)).await;
                let back = changes.wait_for(|()| transport.is_connected(store));
                if timeout(LOST_AFTER, back).await.is_err() {
                    return;
                }
            }
        }
    }

    /// Returns the counters since the start.
    #[must_use]
    pub fn counters(&self) -> TransportCounters {
        TransportCounters {
            dropped_full: self.shared.dropped_full.load(Ordering::Relaxed),
            dropped_unconnected: self.shared.dropped_unconnected.load(Ordering::Relaxed),
            malformed: self.shared.malformed.load(Ordering::Relaxed),
        }
    }

    /// Returns the counters of the connections to and from `store`.
    #[must_use]
    pub fn link_to(&self, store: StoreId) -> LinkMetrics {
        self.shared.links.to(store).metrics(store, self.is_connected(store))
    }

    /// Pings the peers every [`OBSERVED_PING_INTERVAL`](crate::limits::OBSERVED_PING_INTERVAL), from the next ping until `period`
    /// has passed.
    pub fn observe_links(&self, period: std::time::Duration) {
        self.shared.links.observe_until(std::time::Instant::now() + period);
    }

    /// Closes every connection and stops accepting. Queued frames are dropped.
    pub fn close(&self) {
        let mut tasks = self.tasks.lock();
        tasks.drain(..).for_each(|task| task.abort());
        self.set_peers(&[]);
    }
}

fn not_connected(store: StoreId) -> io::Error {
    let text = format!("there is no connection to store {store} now; it is down, or just starting");
    io::Error::new(io::ErrorKind::NotConnected, text)
}
