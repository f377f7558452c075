//! Small messages for everybody.
//!
//! A message reaches every node that is alive from its sending on, at least once, as long as its sender lives until then. [`Route`] says
//! how it travels. Whatever does not arrive is sent again, so only the numbers of packets and the time differ.
//!
//! Random pushes and digests may all fall into a partition. So every route also has an acknowledged path, which is retried for
//! [`MESSAGE_RETENTION`]: a node hands each message to its successor on the ring, or the sender of a star to everybody. A node that returns
//! gets them from its predecessor and from their senders. These retries travel as [`Route::Ring`], so the receiver continues the chain.

use crate::codec::{put_varint, varint};
use bytes::{Buf, BufMut, Bytes};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use synod_codec::DecodeError;
use synod_random::SplitMix64;

/// The maximum length of a message, in bytes: it has to fit into a packet.
pub const MESSAGE_BYTES_MAX: usize = 1024;
/// How many messages a node remembers, its own included: a thousand every second, which take 64 MiB at most. More are refused.
pub const MESSAGES_MAX: usize = 64 << 10;
/// For how long a node remembers a message, so that it is delivered once, and reaches nodes that were cut off meanwhile: a partition of
/// 30 s, and as long again to find each other and to catch up.
pub const MESSAGE_RETENTION: Duration = Duration::from_secs(60);

/// With [`Route::Gossip`], a node passes a message to as many others as the natural logarithm of their number, and so many more. Then
/// most messages reach everybody at once.
const FANOUT_MORE: usize = 2;
/// It also tells others which messages it has, so many times after each: first after this time, which doubles, up to the maximum.
const DIGESTS: u32 = 8;
const DIGEST_AFTER: Duration = Duration::from_millis(250);
const DIGEST_AFTER_MAX: Duration = Duration::from_secs(4);
/// A packet that is not acknowledged is sent again after this time, which doubles.
const RETRY_MIN: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// With [`Route::Ring`], a message that has not come back after this time for each node begins again.
const RING_HOP_TIMEOUT: Duration = Duration::from_millis(50);
/// How many packets a tick retries to one node, so that catching up does not overflow its queue.
const RETRIES_PER_TICK_MAX: usize = 256;
/// Everything that is due within this time is done together: a node with many messages has little to do for each.
const TICK: Duration = Duration::from_millis(50);

/// How a message travels.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Route {
    /// Each node passes it to some random others: fast, and the work is shared, but most nodes get it several times.
    #[default]
    Gossip,
    /// Each node passes it to the next one: the fewest packets, but the time grows with the number of nodes.
    Ring,
    /// The sender sends it to all others: the fastest, but the sender has all the work.
    Star,
}

impl Route {
    /// All routes.
    pub const ALL: [Self; 3] = [Self::Gossip, Self::Ring, Self::Star];

    /// Its name in commands.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Gossip => "gossip",
            Self::Ring => "ring",
            Self::Star => "star",
        }
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Route {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|route| route.name() == name);
        found.ok_or_else(|| format!("`{name}` is neither `gossip`, `ring` nor `star`"))
    }
}

/// Why a message is not sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotSent {
    /// It is longer than [`MESSAGE_BYTES_MAX`].
    #[error("a message has at most {MESSAGE_BYTES_MAX} bytes")]
    TooLarge,
    /// [`MESSAGES_MAX`] messages are on their way.
    #[error("{MESSAGES_MAX} messages are on their way; try again in a moment")]
    TooMany,
}

/// A message's sender, and its number there.
type Id = (u64, u64);

#[derive(Clone, Debug)]
struct Known {
    route: Route,
    /// How often its sender has begun to send it around the ring.
    turn: u32,
    content: Bytes,
    since: Duration,
    /// When to tell others about it, how long to wait after that, and how often.
    digest_at: Duration,
    digest_after: Duration,
    digests: u32,
}

impl Known {
    fn new(now: Duration, route: Route, turn: u32, content: Bytes) -> Self {
        let digests = if route == Route::Gossip { DIGESTS } else { 0 };
        let (digest_at, digest_after) = (now + DIGEST_AFTER, DIGEST_AFTER);
        Self { route, turn, content, since: now, digest_at, digest_after, digests }
    }
}

/// A packet that has to be acknowledged.
#[derive(Clone, Debug)]
struct Unconfirmed {
    retry_at: Duration,
    pause: Duration,
}

enum Packet {
    Message {
        id: Id,
        route: Route,
        turn: u32,
        content: Bytes,
    },
    /// The message arrived.
    Taken(Id),
    /// What the sender has.
    Has(Vec<Id>),
    /// What the sender wants.
    Wants(Vec<Id>),
}

/// The messages of one node. The host calls it with each packet, and when [`Self::next_timeout`] is reached; then it sends
/// [`Self::take_packets`]. Times are those since any moment, the same for all calls.
#[derive(Debug)]
pub struct Broadcast {
    node: u64,
    peers: BTreeSet<u64>,
    random: SplitMix64,
    last: u64,
    known: BTreeMap<Id, Known>,
    unconfirmed: BTreeMap<(Id, u64), Unconfirmed>,
    /// When own messages must have come back around the ring.
    returns: BTreeMap<Id, Duration>,
    /// When something is due, at the earliest.
    due: Option<Duration>,
    packets: Vec<(u64, Bytes)>,
    messages: Vec<Bytes>,
}

impl Broadcast {
    /// A node without others. `start` must be higher than at the last start of this node.
    #[must_use]
    pub fn new(node: u64, start: u32, seed: u64) -> Self {
        Self {
            node,
            peers: BTreeSet::new(),
            random: SplitMix64::new(seed),
            last: u64::from(start) << 32,
            known: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            returns: BTreeMap::new(),
            due: None,
            packets: Vec::new(),
            messages: Vec::new(),
        }
    }

    /// Sets the other nodes that are alive.
    pub fn set_peers(&mut self, now: Duration, peers: BTreeSet<u64>) {
        if self.peers == peers {
            return;
        }
        let newcomers: Vec<u64> = peers.difference(&self.peers).copied().collect();
        self.peers = peers;
        // They may have been cut off for a while.
        let (node, next) = (self.node, self.next_on_ring());
        for peer in newcomers {
            let ids = self.known.keys().filter(|id| id.0 == node || next == Some(peer));
            for id in ids.copied().collect::<Vec<Id>>() {
                self.expect_confirmation(id, peer, now);
            }
        }
        let lost: Vec<(Id, u64)> = self
            .unconfirmed
            .keys()
            .filter(|(_, peer)| !self.peers.contains(peer))
            .copied()
            .collect();
        for (id, peer) in lost {
            self.unconfirmed.remove(&(id, peer));
            let is_on_ring = self.known.get(&id).is_some_and(|known| known.route != Route::Star);
            if let Some(next) = next.filter(|_| is_on_ring) {
                self.expect_confirmation(id, next, now);
            }
        }
    }

    /// Sends a message to all nodes, this one included.
    ///
    /// # Errors
    /// See [`NotSent`].
    pub fn send(&mut self, now: Duration, route: Route, content: Bytes) -> Result<(), NotSent> {
        if content.len() > MESSAGE_BYTES_MAX {
            return Err(NotSent::TooLarge);
        }
        if self.known.len() >= MESSAGES_MAX {
            return Err(NotSent::TooMany);
        }
        self.last += 1;
        self.learn(now, (self.node, self.last), Known::new(now, route, 0, content));
        Ok(())
    }

    /// Takes a packet of another node.
    ///
    /// # Errors
    /// The packet is not one of this protocol. It has no effect.
    pub fn handle(&mut self, now: Duration, from: u64, packet: Bytes) -> Result<(), DecodeError> {
        match Packet::decode(packet)? {
            Packet::Message { id, route, turn, content } => {
                if route != Route::Gossip {
                    self.push(from, &Packet::Taken(id));
                }
                if id.0 == self.node {
                    self.returns.remove(&id);
                }
                match self.known.get_mut(&id) {
                    _ if id.0 == self.node => {}
                    Some(known) if known.turn >= turn => {}
                    Some(known) => {
                        known.turn = turn;
                        self.pass_on(now, id);
                    }
                    None => self.learn(now, id, Known::new(now, route, turn, content)),
                }
                if route == Route::Gossip {
                    // The sender has it, which saves the handover in a small network.
                    self.unconfirmed.remove(&(id, from));
                }
            }
            Packet::Taken(id) => drop(self.unconfirmed.remove(&(id, from))),
            Packet::Has(ids) => {
                let is_new = |id: &Id| !self.known.contains_key(id) && id.0 != self.node;
                let wanted: Vec<Id> = ids.into_iter().filter(is_new).collect();
                if !wanted.is_empty() {
                    self.push(from, &Packet::Wants(wanted));
                }
            }
            Packet::Wants(ids) => ids.into_iter().for_each(|id| self.push_message(from, id)),
        }
        Ok(())
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Duration) {
        let is_due = |(_, sent): &(&(Id, u64), &Unconfirmed)| sent.retry_at <= now;
        let due: Vec<(Id, u64)> = self.unconfirmed.iter().filter(is_due).map(|it| *it.0).collect();
        let mut retries = BTreeMap::<u64, usize>::new();
        for (id, peer) in due {
            let count = retries.entry(peer).or_default();
            *count += 1;
            if *count > RETRIES_PER_TICK_MAX {
                continue;
            }
            if let Some(Known { turn, content, .. }) = self.known.get(&id).cloned() {
                self.push(peer, &Packet::Message { id, route: Route::Ring, turn, content });
            }
            if let Some(sent) = self.unconfirmed.get_mut(&(id, peer)) {
                sent.pause = (sent.pause * 2).min(RETRY_MAX);
                sent.retry_at = now + sent.pause;
            }
        }
        let late: Vec<Id> =
            self.returns.iter().filter(|(_, due)| **due <= now).map(|(id, _)| *id).collect();
        for id in late {
            let Some(known) = self.known.get_mut(&id) else {
                self.returns.remove(&id);
                continue;
            };
            known.turn += 1;
            known.since = now;
            // Without others, it waits for them.
            self.returns.insert(id, now + RETRY_MAX);
            self.pass_on(now, id);
        }
        self.tell_what_is_known(now);
        let is_in_use = |id: &Id| self.returns.contains_key(id);
        let is_old = |known: &Known| now.saturating_sub(known.since) > MESSAGE_RETENTION;
        let old: Vec<Id> = self
            .known
            .iter()
            .filter(|(id, it)| is_old(it) && !is_in_use(id))
            .map(|it| *it.0)
            .collect();
        old.iter().for_each(|id| drop(self.known.remove(id)));
        self.unconfirmed.retain(|(id, _), _| self.known.contains_key(id));
        self.due = self.find_due().map(|due| due.max(now) + TICK);
    }

    /// When [`Self::tick`] is to be called; `None` if there is nothing to wait for.
    #[must_use]
    pub const fn next_timeout(&self) -> Option<Duration> {
        self.due
    }

    fn find_due(&self) -> Option<Duration> {
        let retries = self.unconfirmed.values().map(|sent| sent.retry_at);
        let next = |known: &Known| match known.digests {
            0 => known.since + MESSAGE_RETENTION,
            _ => known.digest_at,
        };
        let all =
            retries.chain(self.returns.values().copied()).chain(self.known.values().map(next));
        all.min()
    }

    /// Packets to send, with the nodes that they are for.
    pub fn take_packets(&mut self) -> Vec<(u64, Bytes)> {
        std::mem::take(&mut self.packets)
    }

    /// Messages that have arrived, each once, those of this node included.
    pub fn take_messages(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.messages)
    }

    fn learn(&mut self, now: Duration, id: Id, known: Known) {
        if self.known.len() >= MESSAGES_MAX {
            let oldest = self.known.iter().min_by_key(|(_, known)| known.since).map(|it| *it.0);
            oldest.iter().for_each(|id| drop(self.known.remove(id)));
        }
        // Whatever else concerns it is due later.
        self.due = Some(self.due.map_or(now + RETRY_MIN, |due| due.min(now + RETRY_MIN)));
        self.messages.push(known.content.clone());
        self.known.insert(id, known);
        self.pass_on(now, id);
    }

    /// Passes a message on to those that this node has to tell.
    fn pass_on(&mut self, now: Duration, id: Id) {
        let Some(route) = self.known.get(&id).map(|known| known.route) else { return };
        match route {
            Route::Gossip => {
                let fanout = (self.peers.len() as f64 + 1.0).ln().ceil() as usize + FANOUT_MORE;
                for peer in self.draw(fanout) {
                    self.push_message(peer, id);
                }
                if let Some(next) = self.next_on_ring() {
                    self.expect_confirmation(id, next, now + RETRY_MIN);
                }
            }
            Route::Ring => {
                if id.0 == self.node && !self.peers.is_empty() {
                    let time_limit = RING_HOP_TIMEOUT * (self.peers.len() as u32 + 20);
                    self.returns.insert(id, now + time_limit);
                }
                if let Some(next) = self.next_on_ring() {
                    self.deliver(now, id, next);
                }
            }
            Route::Star if id.0 == self.node => {
                for peer in self.peers.clone() {
                    self.deliver(now, id, peer);
                }
            }
            Route::Star => {}
        }
    }

    fn next_on_ring(&self) -> Option<u64> {
        let after = self.peers.range(self.node + 1..).next();
        after.or_else(|| self.peers.first()).copied()
    }

    /// Sends a message to a node until that has it.
    fn deliver(&mut self, now: Duration, id: Id, peer: u64) {
        self.expect_confirmation(id, peer, now + RETRY_MIN);
        self.push_message(peer, id);
    }

    /// Sends a message to a node from `retry_at` on, until that has it.
    fn expect_confirmation(&mut self, id: Id, peer: u64, retry_at: Duration) {
        self.due = Some(self.due.map_or(retry_at, |due| due.min(retry_at)));
        self.unconfirmed.insert((id, peer), Unconfirmed { retry_at, pause: RETRY_MIN });
    }

    fn tell_what_is_known(&mut self, now: Duration) {
        let mut ids = Vec::new();
        for (id, known) in &mut self.known {
            if known.digests > 0 && known.digest_at <= now && ids.len() < IDS_MAX {
                known.digests -= 1;
                known.digest_after = (known.digest_after * 2).min(DIGEST_AFTER_MAX);
                known.digest_at = now + known.digest_after;
                ids.push(*id);
            }
        }
        if let Some(peer) = self.draw(1).first().filter(|_| !ids.is_empty()) {
            self.push(*peer, &Packet::Has(ids));
        }
    }

    /// Draws random others.
    fn draw(&mut self, count: usize) -> Vec<u64> {
        let mut peers: Vec<u64> = self.peers.iter().copied().collect();
        let count = count.min(peers.len());
        for place in 0..count {
            let drawn = place + self.random.below((peers.len() - place) as u64) as usize;
            peers.swap(place, drawn);
        }
        peers.truncate(count);
        peers
    }

    fn push_message(&mut self, to: u64, id: Id) {
        if let Some(Known { route, turn, content, .. }) = self.known.get(&id).cloned() {
            self.push(to, &Packet::Message { id, route, turn, content });
        }
    }

    fn push(&mut self, to: u64, packet: &Packet) {
        self.packets.push((to, packet.encode()));
    }
}

/// So many ids fit into a packet.
const IDS_MAX: usize = 60;

impl Packet {
    fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let put_ids = |out: &mut Vec<u8>, ids: &[Id]| {
            for (node, number) in ids {
                out.put_u64_le(*node);
                put_varint(out, *number);
            }
        };
        match self {
            Self::Message { id, route, turn, content } => {
                out.put_u8(*route as u8);
                put_ids(&mut out, &[*id]);
                put_varint(&mut out, u64::from(*turn));
                out.put_slice(content);
            }
            Self::Taken(id) => {
                out.put_u8(3);
                put_ids(&mut out, &[*id]);
            }
            Self::Has(ids) => {
                out.put_u8(4);
                put_ids(&mut out, ids);
            }
            Self::Wants(ids) => {
                out.put_u8(5);
                put_ids(&mut out, ids);
            }
        }
        out.into()
    }

    fn decode(mut packet: Bytes) -> Result<Self, DecodeError> {
        let short = |_| DecodeError::Invalid("a packet that ends early");
        let id = |packet: &mut Bytes| -> Result<Id, DecodeError> {
            Ok((packet.try_get_u64_le().map_err(short)?, varint(packet)?))
        };
        let tag = packet.try_get_u8().map_err(short)?;
        if let Some(route) = Route::ALL.into_iter().find(|route| *route as u8 == tag) {
            let (id, turn) = (id(&mut packet)?, varint(&mut packet)?);
            let turn = u32::try_from(turn).map_err(|_| DecodeError::Invalid("too many turns"))?;
            if packet.len() > MESSAGE_BYTES_MAX {
                return Err(DecodeError::Invalid("a message that is too long"));
            }
            return Ok(Self::Message { id, route, turn, content: packet });
        }
        let mut ids = vec![id(&mut packet)?];
        while packet.has_remaining() && ids.len() < IDS_MAX {
            ids.push(id(&mut packet)?);
        }
        match tag {
            3 => Ok(Self::Taken(ids[0])),
            4 => Ok(Self::Has(ids)),
            5 => Ok(Self::Wants(ids)),
            other => Err(DecodeError::UnknownTag("packet of a broadcast", other.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_is_too_much_is_refused() {
        let mut broadcast = Broadcast::new(1, 1, 1);
        let mut send = |length| broadcast.send(Duration::ZERO, Route::Star, vec![0; length].into());
        assert_eq!(send(MESSAGE_BYTES_MAX + 1), Err(NotSent::TooLarge));
        (0..MESSAGES_MAX).for_each(|_| assert_eq!(send(MESSAGE_BYTES_MAX), Ok(())));
        assert_eq!(send(1), Err(NotSent::TooMany));
        broadcast.tick(MESSAGE_RETENTION * 2);
        assert_eq!(broadcast.send(MESSAGE_RETENTION * 2, Route::Star, Bytes::new()), Ok(()));
    }

    /// Nodes 1 to 3, and what each has received. Packets to and from those that are cut off are lost.
    struct Three {
        nodes: Vec<Broadcast>,
        received: Vec<usize>,
    }

    impl Three {
        fn new() -> Self {
            let nodes = (1..4).map(|node| Broadcast::new(node, 1, node)).collect();
            Self { nodes, received: vec![0; 3] }
        }

        fn run(&mut self, from: u64, to: u64, cut_off: Option<u64>) {
            self.run_with(from, to, cut_off, cut_off);
        }

        /// The nodes take `dead` for dead, regardless of partitions.
        fn run_with(&mut self, from: u64, to: u64, cut_off: Option<u64>, dead: Option<u64>) {
            for step in from * 20..to * 20 {
                let now = TICK * step as u32;
                for place in 0..3 {
                    let node = place as u64 + 1;
                    let is_there = |other: u64| cut_off != Some(other) && cut_off != Some(node);
                    let lives = |other: u64| dead != Some(other) && dead != Some(node);
                    let peers = (1..4).filter(|other| *other != node && lives(*other)).collect();
                    self.nodes[place].set_peers(now, peers);
                    self.nodes[place].tick(now);
                    assert!(self.nodes[place].next_timeout().is_none_or(|due| due > now));
                    for (to, packet) in self.nodes[place].take_packets() {
                        if is_there(to) {
                            self.nodes[to as usize - 1].handle(now, node, packet).unwrap();
                        }
                    }
                    self.received[place] += self.nodes[place].take_messages().len();
                }
            }
        }
    }

    #[test]
    fn a_message_reaches_nodes_that_were_cut_off_for_a_while() {
        for route in Route::ALL {
            let mut three = Three::new();
            three.run(0, 1, None);
            three.run(1, 2, Some(3));
            three.nodes[0].send(Duration::from_secs(2), route, Bytes::from_static(b"x")).unwrap();
            three.run(2, 22, Some(3));
            assert_eq!(three.received, [1, 1, 0], "{route}");
            three.run(22, 27, None);
            assert_eq!(three.received, [1, 1, 1], "{route}");
        }
    }

    #[test]
    fn a_message_survives_a_partition_whatever_the_nodes_notice_of_it() {
        for route in Route::ALL {
            for (cut_off, is_noticed) in (1..4).flat_map(|node| [(node, false), (node, true)]) {
                let (mut three, cut_off) = (Three::new(), Some(cut_off));
                let dead = cut_off.filter(|_| is_noticed);
                three.run(0, 1, None);
                three.nodes[0].send(Duration::from_secs(1), route, Bytes::new()).unwrap();
                three.run_with(1, 36, cut_off, dead);
                // The first packets after the nodes have found each other are lost, too.
                three.run_with(36, 40, cut_off, None);
                three.run(40, 45, None);
                assert_eq!(three.received, [1, 1, 1], "{route}, {cut_off:?}, {is_noticed}");
                three.run(45, 120, None);
                assert_eq!(three.received, [1, 1, 1], "{route}: each message arrives once");
                assert!(three.nodes.iter().all(|node| node.next_timeout().is_none()), "{route}");
            }
        }
    }

    #[test]
    fn a_node_that_returns_gets_its_backlog_in_portions() {
        let mut broadcast = Broadcast::new(1, 1, 1);
        (0..1000).for_each(|_| broadcast.send(Duration::ZERO, Route::Star, Bytes::new()).unwrap());
        broadcast.set_peers(TICK, BTreeSet::from([2]));
        let portion = |tick| {
            broadcast.tick(TICK * tick);
            broadcast.take_packets().len()
        };
        assert_eq!((1..5).map(portion).collect::<Vec<_>>(), [256, 256, 256, 232]);
    }

    #[test]
    fn a_node_that_is_alone_waits_quietly_with_its_message() {
        let mut three = Three::new();
        three.run(0, 1, None);
        three.nodes[0].send(Duration::from_secs(1), Route::Ring, Bytes::from_static(b"x")).unwrap();
        // This asserts that nothing is due again and again.
        three.run(1, 20, Some(1));
        three.run(20, 25, None);
        assert_eq!(three.received, [1, 1, 1]);
    }

    #[test]
    fn routes_have_names() {
        assert!(Route::ALL.iter().all(|route| route.to_string().parse() == Ok(*route)));
        assert!("bus".parse::<Route>().is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(from: u64, raw: Vec<u8>) {
            let mut broadcast = Broadcast::new(1, 1, 1);
            broadcast.set_peers(Duration::ZERO, BTreeSet::from([2, 3]));
            let _ = broadcast.handle(Duration::ZERO, from, raw.into());
            broadcast.tick(Duration::from_secs(1));
        }
    }
}
