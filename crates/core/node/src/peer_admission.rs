//! Peer admission: admits or refuses peers, and passes their messages to the hosted groups.

use crate::bootstrap::Bootstrap;
use crate::cluster_version::ClusterVersion;
use crate::gossip::{BROADCAST, GOSSIP, Packets};
use crate::services::Services;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use synod_consensus::{GroupId, MEMBERS_MAX, StoreId};
use synod_group::decode_message;
use synod_group_host::HostHandle;
use synod_transport::{
    Hello, LocalPeer, PROTOCOL_VERSION_MIN, Refusal, RefusalCode, Service, TakeStream,
};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tracing::warn;

/// The most stores that are remembered as admitted: all members, and as many that were replaced since.
const ADMITTED_STORES_MAX: usize = 2 * MEMBERS_MAX;

/// See the module's documentation. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct PeerAdmission {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    bootstrap: Mutex<Bootstrap>,
    /// The version that the node has adopted.
    cluster_version: watch::Sender<ClusterVersion>,
    /// Notified when the bootstrap may have progressed.
    progressed: Notify,
    /// Set once the groups run. Messages that arrive before are dropped.
    running: OnceLock<HostHandle>,
    unreadable: AtomicU64,
    services: Services,
    gossip: Packets,
    /// The stores that were admitted as members. Nodes that only want to join are not among them.
    members: RwLock<BTreeMap<StoreId, ConnectedMember>>,
    /// The names of the nodes that have admitted or refused this one.
    answered: Mutex<BTreeSet<String>>,
    /// When a peer has last refused this node's version of the peer protocol.
    refused_for_release: Mutex<Option<Instant>>,
}

/// What a member said when it last connected.
#[derive(Clone, Debug)]
pub(crate) struct ConnectedMember {
    pub(crate) name: String,
    /// Where it can be reached.
    pub(crate) peer_urls: Vec<String>,
}

impl PeerAdmission {
    pub(crate) fn new(bootstrap: Bootstrap, cluster_version: ClusterVersion) -> Self {
        let shared = Shared {
            bootstrap: Mutex::new(bootstrap),
            cluster_version: watch::Sender::new(cluster_version),
            progressed: Notify::new(),
            running: OnceLock::new(),
            unreadable: AtomicU64::new(0),
            services: Services::default(),
            gossip: Packets::default(),
            members: RwLock::default(),
            answered: Mutex::default(),
            refused_for_release: Mutex::default(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// The version that the node has adopted.
    pub(crate) fn cluster_version(&self) -> &watch::Sender<ClusterVersion> {
        &self.shared.cluster_version
    }

    /// Locks the state of the bootstrap. Callers keep the guard for a moment only.
    pub(crate) fn bootstrap(&self) -> MutexGuard<'_, Bootstrap> {
        self.shared.bootstrap.lock()
    }

    /// Waits until the bootstrap may have progressed.
    pub(crate) async fn progressed(&self) {
        self.shared.progressed.notified().await;
    }

    /// The services that this node offers over byte streams.
    pub(crate) fn services(&self) -> &Services {
        &self.shared.services
    }

    /// The packets of gossip from members.
    pub(crate) fn gossip(&self) -> &Packets {
        &self.shared.gossip
    }

    /// Passes the messages of members to `host` from now on.
    pub(crate) fn start_delivery(&self, host: HostHandle) {
        let set = self.shared.running.set(host);
        assert!(set.is_ok(), "a node starts its groups once");
    }

    fn has_admitted(&self, store: StoreId) -> bool {
        self.shared.members.read().contains_key(&store)
    }

    fn note_admitted(&self, store: StoreId, member: ConnectedMember) {
        let roster = self.bootstrap().roster().cloned();
        let mut members = self.shared.members.write();
        members.insert(store, member);
        if let Some(roster) = roster.filter(|_| members.len() > ADMITTED_STORES_MAX) {
            members.retain(|known, _| *known == store || roster.members.contains_key(known));
        }
    }

    fn note_answer(&self, name: &str) {
        let mut answered = self.shared.answered.lock();
        answered.insert(name.to_owned());
    }

    /// Whether all these nodes have admitted or refused this one since the process started.
    pub(crate) fn have_answered<'a>(&self, mut names: impl Iterator<Item = &'a String>) -> bool {
        let answered = self.shared.answered.lock();
        names.all(|name| answered.contains(name))
    }

    /// When a peer has last refused this node because it runs another release.
    pub(crate) fn last_refused_for_release(&self) -> Option<Instant> {
        *self.refused_for_release()
    }

    fn refused_for_release(&self) -> MutexGuard<'_, Option<Instant>> {
        self.shared.refused_for_release.lock()
    }

    /// The members that have connected since this process started.
    pub(crate) fn connected_members(&self) -> BTreeMap<StoreId, ConnectedMember> {
        self.shared.members.read().clone()
    }

    /// Refuses a store that was removed, once no group needs it any more.
    fn check_removed(&self, store: StoreId) -> Result<(), Refusal> {
        let is_removed = {
            let bootstrap = self.bootstrap();
            bootstrap.roster().is_some_and(|roster| roster.removed.contains_key(&store))
        };
        let running = self.shared.running.get();
        if is_removed && !running.is_some_and(|host| host.status().has_member(store)) {
            let mut members = self.shared.members.write();
            members.remove(&store);
            return Err(Refusal::removed(store));
        }
        Ok(())
    }
}

impl LocalPeer for PeerAdmission {
    fn hello(&self) -> Hello {
        self.bootstrap().hello()
    }

    fn oldest_protocol(&self) -> u32 {
        if self.bootstrap().record().is_none() {
            return PROTOCOL_VERSION_MIN;
        }
        self.cluster_version().borrow().oldest_protocol()
    }

    fn admit(&self, dialled: Option<&str>, peer: &Hello) -> Result<(), Refusal> {
        if let Some(name) = dialled {
            self.note_answer(name);
        }
        let admitted = self.bootstrap().on_hello(peer);
        self.shared.progressed.notify_one();
        admitted?;
        if !peer.joining {
            self.check_removed(peer.store)?;
            let (name, peer_urls) = (peer.name.clone(), peer.peer_urls.clone());
            self.note_admitted(peer.store, ConnectedMember { name, peer_urls });
        }
        Ok(())
    }

    fn still_admits(&self, store: StoreId) -> Result<(), Refusal> {
        self.check_removed(store)
    }

    fn refused_by(&self, name: &str, refusal: &Refusal) {
        self.bootstrap().refused_by(name, refusal);
        if refusal.code == RefusalCode::Version {
            *self.refused_for_release() = Some(Instant::now());
        }
        if !refusal.is_transient() {
            self.note_answer(name);
        }
        self.shared.progressed.notify_one();
    }

    fn deliver(&self, from: StoreId, group: GroupId, body: Bytes) {
        let Some(host) = self.shared.running.get() else { return };
        if !self.has_admitted(from) {
            return;
        }
        if group == GOSSIP || group == BROADCAST {
            return self.shared.gossip.deliver(group, from, body);
        }
        let bytes = body.len();
        match decode_message(body) {
            Ok(message) => host.deliver(from, group, message, bytes),
            Err(error) => {
                if self.shared.unreadable.fetch_add(1, Ordering::Relaxed) == 0 {
                    warn!(%from, %group, "dropped a peer's message that cannot be read: {error}");
                }
            }
        }
    }

    fn accept_stream(&self, from: StoreId, service: Service) -> Result<TakeStream, Refusal> {
        let is_running = self.shared.running.get().is_some();
        if !is_running || !(service == Service::JOIN || self.has_admitted(from)) {
            return Err(Refusal::unknown_service(service));
        }
        self.shared.services.accept(from, service)
    }
}
