//! Runs gossip between the members: who lives, and what each node says of itself. It needs no leader, and informs only: what must
//! never be wrong is decided by consensus.

mod broadcasts;
mod facts;
mod proxies;
mod silences;

use crate::handle::NodeHandle;
use crate::limits::GOSSIP_PACKETS_MAX;
use crate::roster::Roster;
pub(crate) use broadcasts::{Broadcasts, decode as decode_broadcast};
use bytes::Bytes;
pub(crate) use facts::NodeFacts;
use parking_lot::{Mutex, MutexGuard};
use silences::Silences;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::time::{Duration, SystemTime};
use synod_access::{LackOfSpace, NodeView};
use synod_catalog::Reach;
use synod_consensus::{GroupId, StoreId};
use synod_contract::gossip::load_percent;
use synod_gossip::{Broadcast, Event, Gossip, Peer, Settings};
use synod_group_host::random;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};
use tracing::debug;

/// Packets travel like messages of groups that do not exist; no group gets these numbers.
pub(crate) const GOSSIP: GroupId = GroupId(u64::MAX);
/// The same for messages to all members.
pub(crate) const BROADCAST: GroupId = GroupId(u64::MAX - 1);

/// How often a node looks whom it reaches, and how busy it is.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// A difference of the load that is worth telling, in percent.
const LOAD_CHANGE: u32 = 10;
/// Clusters are small: news are repeated as in a network of this size.
const NODES_EXPECTED: NonZeroU32 = NonZeroU32::new(16).expect("it is not zero");

/// A packet, with what it belongs to and its sender.
type Packet = (GroupId, StoreId, Bytes);

/// Packets of other nodes, on their way to the gossip task.
#[derive(Debug, Default)]
pub(crate) struct Packets(Mutex<Option<mpsc::Sender<Packet>>>);

impl Packets {
    fn lock(&self) -> MutexGuard<'_, Option<mpsc::Sender<Packet>>> {
        self.0.lock()
    }

    /// Passes a packet on, or drops it, as the network might have.
    pub(crate) fn deliver(&self, group: GroupId, from: StoreId, packet: Bytes) {
        if let Some(sender) = self.lock().as_ref() {
            let _ = sender.try_send((group, from, packet));
        }
    }

    fn take(&self) -> mpsc::Receiver<Packet> {
        let (sender, receiver) = mpsc::channel(GOSSIP_PACKETS_MAX);
        *self.lock() = Some(sender);
        receiver
    }
}

/// What this node knows by gossip: who is alive, and what each says of itself.
#[derive(Debug, Default)]
pub(crate) struct Neighbours {
    alive: Mutex<BTreeMap<StoreId, Option<NodeFacts>>>,
    last_connected: Mutex<BTreeMap<StoreId, SystemTime>>,
}

impl Neighbours {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<StoreId, Option<NodeFacts>>> {
        self.alive.lock()
    }

    /// When this node last saw that it had a connection to a member.
    pub(crate) fn last_connected(&self, store: StoreId) -> Option<SystemTime> {
        self.last_connected.lock().get(&store).copied()
    }

    /// Takes the other members, and whether each is connected.
    fn note_connections(&self, members: impl Iterator<Item = (StoreId, bool)>) {
        let mut last = self.last_connected.lock();
        let now = synod_clock::machine_system_time();
        let time = |(store, is_connected)| {
            Some((store, if is_connected { now } else { *last.get(&store)? }))
        };
        *last = members.filter_map(time).collect();
    }

    /// Why a living member takes no more messages, as it says.
    pub(crate) fn lack_of_space(&self, store: StoreId) -> Option<LackOfSpace> {
        self.lock().get(&store)?.as_ref()?.lacks_space
    }

    /// Whether a living member says that it has no room for the data of services.
    pub(crate) fn refuses_services(&self, store: StoreId) -> bool {
        self.lock().get(&store).and_then(Option::as_ref).is_some_and(|facts| facts.refuses_services)
    }

    /// Whether any other member has reached a reserve of its disk.
    pub(crate) fn lacks_any_disk_space(&self) -> bool {
        let is_short = |facts: &NodeFacts| {
            facts.refuses_services
                || matches!(facts.lacks_space, Some(LackOfSpace::Disk | LackOfSpace::Full))
        };
        self.lock().values().flatten().any(is_short)
    }

    /// Whether a living member says that it cannot do its work.
    pub(crate) fn is_unable(&self, store: StoreId) -> bool {
        self.lock().get(&store).and_then(Option::as_ref).is_some_and(|facts| facts.is_unable)
    }

    /// Whom the living members reach, as they say.
    pub(crate) fn reach(&self) -> Reach {
        let mut reach = Reach::default();
        for (store, facts) in &*self.lock() {
            if let Some(facts) = facts {
                reach.report(*store, facts.unreached.clone());
            }
        }
        reach
    }
}

/// Runs as long as the node. `own` is what never changes of its facts.
pub(crate) async fn run_gossip(node: NodeHandle, own: NodeFacts, incarnation: u64) {
    let mut packets = node.shared.transport.local().gossip().take();
    // Each start needs a higher number than the one before. A node does not start four billion times.
    let start = u32::try_from(incarnation).unwrap_or(u32::MAX);
    let seed = random::draw().unwrap_or(node.store().0);
    let peer = Peer::started(node.store().0, start);
    let mut gossip = Gossip::new(peer, Settings::new(NODES_EXPECTED), seed);
    let mut broadcast = Broadcast::new(peer.node, start, !seed);
    let mut outgoing = node.shared.broadcasts.take();
    let (begun, mut facts) = (Instant::now(), own);
    let mut silences = Silences::default();
    let mut lack_of_space = node.shared.lack_of_space.subscribe();
    let mut refuses_services = node.shared.refuses_services.subscribe();
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut has_news = false;
        let next = broadcast
            .next_timeout()
            .map_or(gossip.next_timeout(), |next| next.min(gossip.next_timeout()));
        tokio::select! {
            Some((group, from, packet)) = packets.recv() => {
                let handled = match group {
                    BROADCAST => broadcast.handle(begun.elapsed(), from.0, packet),
                    _ => gossip.handle(begun.elapsed(), from.0, packet),
                };
                if let Err(error) = handled {
                    debug!(%from, %group, "dropped a packet: {error}");
                }
                // New facts cause no event, and a lack of room must stop appends at once.
                has_news = group == GOSSIP;
            }
            Some(message) = outgoing.recv() => message.send(&mut broadcast, begun.elapsed()),
            () = sleep_until(begun + next) => {
                gossip.tick(begun.elapsed());
                broadcast.tick(begun.elapsed());
            }
            Ok(()) = lack_of_space.changed() => looks.reset_immediately(),
            Ok(()) = refuses_services.changed() => looks.reset_immediately(),
            _ = looks.tick() => {
                let others = node.other_members();
                node.look(&others, &mut gossip, &mut facts, begun.elapsed());
                let connections = others.iter().map(|store| (*store, node.reaches(*store)));
                node.shared.neighbours.note_connections(connections.clone());
                if silences.observe(begun.elapsed(), connections) {
                    node.shared.broadcasts.report_gap();
                }
                has_news = true;
            }
        }
        for (to, packet) in gossip.take_packets() {
            node.shared.transport.send(StoreId(to), GOSSIP, packet);
        }
        for (to, packet) in broadcast.take_packets() {
            node.shared.transport.send(StoreId(to), BROADCAST, packet);
        }
        node.shared.broadcasts.hear(broadcast.take_messages());
        for event in gossip.take_events() {
            node.note_gossip(event);
            has_news = true;
        }
        if has_news {
            let peers: BTreeSet<u64> = gossip.peers().map(|peer| peer.node).collect();
            broadcast.set_peers(begun.elapsed(), peers);
            let known = |peer: Peer| {
                let facts = gossip.facts(peer.node).and_then(|facts| NodeFacts::decode(facts).ok());
                (StoreId(peer.node), facts)
            };
            let all = gossip.peers().chain([gossip.peer()]);
            *node.shared.neighbours.lock() = all.map(known).collect();
        }
    }
}

impl NodeHandle {
    fn other_members(&self) -> Vec<StoreId> {
        let roster = self.roster().unwrap_or_default();
        let others = roster
            .members
            .iter()
            .filter(|(store, member)| **store != self.store() && member.has_joined());
        others.map(|(store, _)| *store).collect()
    }

    /// Tells the others what has changed, and meets members that are new.
    fn look(&self, others: &[StoreId], gossip: &mut Gossip, facts: &mut NodeFacts, now: Duration) {
        let unreached = others.iter().copied().filter(|store| !self.reaches(*store)).collect();
        let (load_percent, lacks_space) = (load_percent(), *self.shared.lack_of_space.borrow());
        let refuses_services = *self.shared.refuses_services.borrow();
        let is_unable = self.shared.environment.availability.is_unable();
        let is_new = facts.unreached != unreached
            || facts.is_unable != is_unable
            || facts.lacks_space != lacks_space
            || facts.refuses_services != refuses_services
            || facts.load_percent.abs_diff(load_percent) >= LOAD_CHANGE
            || gossip.facts(self.store().0).is_none();
        if is_new {
            (facts.unreached, facts.load_percent) = (unreached, load_percent);
            facts.lacks_space = lacks_space;
            facts.refuses_services = refuses_services;
            facts.is_unable = is_unable;
            gossip.set_facts(facts.encode()).expect("names, zones and members are bounded");
        }
        // Groups of members that have never met would not find each other by themselves.
        let known: BTreeSet<u64> = gossip.peers().map(|peer| peer.node).collect();
        let unknown = others.iter().filter(|it| !known.contains(&it.0) && self.reaches(**it));
        unknown.for_each(|it| gossip.join(now, it.0));
    }

    fn note_gossip(&self, event: Event) {
        let (kind, peer, text) = match event {
            Event::Up(peer) | Event::Renewed(peer) => ("up", peer, "is alive"),
            Event::Down(peer) => ("down", peer, "is dead, or nobody reaches it"),
            Event::Unanswered(peer) => {
                ("silent", peer, "does not answer, not through others either")
            }
            Event::Misjudged(_) => {
                let text = "others took this node for dead, and learn now that it lives";
                return self.note("misjudged", "", text.to_owned());
            }
        };
        let name = self.name_of(StoreId(peer.node));
        let text = format!("{name} {text}");
        self.note(kind, &name, text);
    }

    /// The name of a member, or its id.
    pub(crate) fn name_of(&self, store: StoreId) -> String {
        let Roster { members, removed } = self.roster().unwrap_or_default();
        let name = members.get(&store).map(|member| member.node.name.clone());
        let name = name.or_else(|| removed.get(&store).map(|node| node.name.clone()));
        name.unwrap_or_else(|| format!("{:x}", store.0))
    }

    /// See [`synod_access::Administration::nodes`].
    pub(crate) fn view_nodes(&self) -> Vec<NodeView> {
        let (roster, known) = (self.roster().unwrap_or_default(), self.shared.neighbours.lock());
        let own = self.store();
        let view = |(store, member): (&StoreId, &crate::roster::RosterMember)| {
            let facts = known.get(store).cloned();
            let is_alive = facts.is_some() || *store == own;
            let facts = facts.flatten().unwrap_or_default();
            NodeView {
                id: store.0,
                name: member.node.name.clone(),
                is_alive,
                is_unable: facts.is_unable,
                zone: facts.zone,
                release: member.node.release.clone(),
                load_percent: facts.load_percent,
                unreached: facts.unreached.iter().map(|store| self.name_of(*store)).collect(),
                service: String::new(),
            }
        };
        let members = roster.members.iter().map(view);
        members.chain(self.shared.broadcasts.proxies.view(Instant::now())).collect()
    }
}
