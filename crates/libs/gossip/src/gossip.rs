//! One node of the network.

use crate::Peer;
use crate::codec::PeerCodec;
use crate::exchange::{self, BUCKETS, Packet, Record, bucket_of};
use crate::facts::{FACTS_BYTES_MAX, Facts, SharedFacts, TooLarge};
use crate::output::{Event, Output};
use bytes::Bytes;
use foca::{Codec, Config, Foca, Member, PeriodicParams, State, Timer};
use rand_core::{Infallible, TryRng};
use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroUsize};
use std::time::Duration;
use synod_codec::DecodeError;
use synod_random::SplitMix64;

/// The maximum length of a packet, in bytes: with its signature and headers, it fits into an Ethernet frame.
pub const PACKET_BYTES_MAX: usize = 1300;

/// How often a node probes another one.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// How long it waits for an answer before it asks others to try: longer than between the ends of a continent.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(150);
/// How long a suspected node has to object.
const SUSPICION: Duration = Duration::from_millis(2500);
/// A node that receives nothing for this long has probably lost its own network, so it declares no other node dead. It does after the
/// longer time. Otherwise several packets arrive every second.
const SILENCE_MIN: Duration = Duration::from_secs(1);
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How often news are sent, as long as there are any.
const NEWS_INTERVAL: Duration = Duration::from_millis(100);
/// For how long a node remembers who is dead. It asks one of them in each of these intervals whether the network is whole again.
const DEAD_KEPT: Duration = Duration::from_secs(24 * 3600);
const DEAD_ASKED_INTERVAL: Duration = Duration::from_secs(10);
/// How often a node compares what it knows: soon after a change, and ever less often while nothing is new.
const EXCHANGE_INTERVAL_MIN: Duration = Duration::from_millis(500);
const EXCHANGE_INTERVAL_MAX: Duration = Duration::from_secs(32);

/// How to take part. The same on every node.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// How many nodes to expect, roughly: news are repeated more often in larger networks.
    pub nodes: NonZeroU32,
    /// Whether a node doubts itself before it accuses others, and asks them directly. Off only to measure what that brings.
    pub is_careful: bool,
}

impl Settings {
    /// For so many nodes.
    #[must_use]
    pub const fn new(nodes: NonZeroU32) -> Self {
        Self { nodes, is_careful: true }
    }

    fn config(self) -> Config {
        let periodic = |frequency, count: usize| {
            Some(PeriodicParams {
                frequency,
                num_members: NonZeroUsize::MIN.saturating_add(count - 1),
            })
        };
        Config {
            probe_period: PROBE_INTERVAL,
            probe_rtt: ANSWER_TIMEOUT,
            suspect_to_down_after: SUSPICION,
            remove_down_after: Some(DEAD_KEPT),
            max_packet_size: NonZeroUsize::MIN.saturating_add(PACKET_BYTES_MAX - 2),
            notify_down_members: true,
            // The exchange finds everybody sooner.
            periodic_announce: None,
            periodic_announce_to_down_members: periodic(DEAD_ASKED_INTERVAL, 1),
            periodic_gossip: periodic(NEWS_INTERVAL, 3),
            ..Config::new_lan(self.nodes)
        }
    }
}

/// The numbers of `foca`.
#[derive(Debug)]
struct Numbers(SplitMix64);

impl TryRng for Numbers {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.0.draw() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.0.draw())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&self.0.draw().to_le_bytes()[..chunk.len()]);
        }
        Ok(())
    }
}

/// The protocol of one node. The host calls it with each packet, and when [`Self::next_timeout`] is reached; then it sends
/// [`Self::take_packets`]. Times are those since any moment, the same for all calls.
pub struct Gossip {
    foca: Foca<Peer, PeerCodec, Numbers, SharedFacts>,
    output: Output,
    facts: SharedFacts,
    random: SplitMix64,
    /// When to compare with another node, and how long to wait afterwards.
    exchange_at: Duration,
    exchange_interval: Duration,
}

impl std::fmt::Debug for Gossip {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Gossip").field("peer", self.foca.identity()).finish_non_exhaustive()
    }
}

impl Gossip {
    /// A node that knows nobody yet.
    #[must_use]
    pub fn new(peer: Peer, settings: Settings, seed: u64) -> Self {
        let facts = SharedFacts::new(peer.node);
        let mut random = SplitMix64::new(seed);
        let numbers = Numbers(SplitMix64::new(random.draw()));
        let handler = facts.clone();
        let foca =
            Foca::with_custom_broadcast(peer, settings.config(), numbers, PeerCodec, handler);
        let output = Output::new(settings.is_careful);
        let (exchange_at, exchange_interval) = (Duration::ZERO, EXCHANGE_INTERVAL_MIN);
        Self { foca, output, facts, random, exchange_at, exchange_interval }
    }

    /// This node, in its present life.
    #[must_use]
    pub fn peer(&self) -> Peer {
        *self.foca.identity()
    }

    /// Joins the network of another node. To be repeated until somebody is [`Event::Up`].
    pub fn join(&mut self, now: Duration, node: u64) {
        self.output.now = now;
        // The other one takes it whatever its life is.
        let _ = self.foca.announce(Peer { node, life: 0 }, &mut self.output);
    }

    /// Begins with nodes that it has met already, in its last run for example.
    pub fn remember(&mut self, now: Duration, peers: impl Iterator<Item = Peer>) {
        self.output.now = now;
        let alive = peers.map(|peer| Member::new(peer, 0, State::Alive));
        let _ = self.foca.apply_many(alive, false, &mut self.output);
        self.note_events();
    }

    /// Takes a packet that `from` has sent for certain: a sender that can write in another node's name can declare it dead.
    ///
    /// # Errors
    /// The packet is not one of this protocol, or in the name of another node. It has no effect.
    pub fn handle(&mut self, now: Duration, from: u64, packet: Bytes) -> Result<(), DecodeError> {
        self.output.now = now;
        match Packet::decode(packet)? {
            Packet::Swim(data) => {
                if PeerCodec.decode_header(data.as_ref())?.src.node != from {
                    return Err(DecodeError::Invalid("a packet in the name of another node"));
                }
                // What can fail otherwise is late or twice, as packets are.
                let _ = self.foca.handle_data(&data, &mut self.output);
            }
            Packet::Summary(hash) => {
                let buckets = self.buckets();
                if exchange::summary(&buckets) != hash {
                    self.send(from, &Packet::Buckets(Box::new(buckets)));
                }
            }
            Packet::Buckets(theirs) => {
                let pairs = self.buckets().into_iter().zip(*theirs).enumerate();
                let differ = pairs.filter(|(_, (own, their))| own != their);
                let wanted = differ.fold(0, |wanted, (bucket, _)| wanted | 1 << bucket);
                self.send_records(from, wanted, wanted);
                self.exchange_soon();
            }
            Packet::Suspected { life, incarnation } => self.object(from, life, incarnation),
            Packet::Records { wanted, records } => {
                self.learn(records);
                if wanted != 0 {
                    self.send_records(from, 0, wanted);
                }
            }
        }
        self.note_events();
        Ok(())
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Duration) {
        self.output.now = now;
        let mut was_late = false;
        while let Some((due, timer)) = self.output.take_due() {
            was_late |= now - due > ANSWER_TIMEOUT;
            self.handle_timer(timer);
        }
        if was_late {
            self.output.health.worsen();
        }
        while let Some((Peer { node, life }, incarnation)) = self.output.take_suspect() {
            self.send(node, &Packet::Suspected { life, incarnation });
        }
        if now >= self.exchange_at {
            self.exchange_at = now + self.exchange_interval;
            self.exchange_interval = EXCHANGE_INTERVAL_MAX.min(self.exchange_interval * 2);
            let count = self.foca.num_members() as u64;
            if count > 0 {
                let chosen = self.random.below(count) as usize;
                let to = self.foca.iter_members().nth(chosen).map(|member| member.id().node);
                let summary = Packet::Summary(exchange::summary(&self.buckets()));
                to.into_iter().for_each(|to| self.send(to, &summary));
            }
        }
        self.note_events();
    }

    fn hears_nobody(&self) -> bool {
        let silence = self.output.now - self.output.heard_at;
        // With a single other node, there is nobody else to hear.
        let others = self.foca.num_members() > 1;
        self.output.is_careful && others && (SILENCE_MIN..SILENCE_MAX).contains(&silence)
    }

    fn handle_timer(&mut self, timer: Timer<Peer>) {
        let suspect = match &timer {
            Timer::ChangeSuspectToDown { member_id, .. } => Some(*member_id),
            _ => None,
        };
        if suspect.is_some() && self.hears_nobody() {
            return self.output.set(timer, SUSPICION);
        }
        let packets = self.output.packets.len();
        // A probe that was interrupted begins anew.
        let _ = self.foca.handle_timer(timer, &mut self.output);
        // Version 2.0.0 of `foca` tells a suspected node that it is dead, although it has objected in time.
        if suspect.is_some_and(|suspect| self.peers().any(|peer| peer == suspect)) {
            self.output.packets.truncate(packets);
        }
    }

    /// When to call [`Self::tick`] next.
    #[must_use]
    pub fn next_timeout(&self) -> Duration {
        self.output.next_timeout().map_or(self.exchange_at, |timer| timer.min(self.exchange_at))
    }

    /// Packets to send, with the nodes that they are for.
    pub fn take_packets(&mut self) -> Vec<(u64, Bytes)> {
        self.output.packets.drain(..).map(|(to, packet)| (to.node, packet)).collect()
    }

    /// What has happened since the last call.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.output.events)
    }

    /// The other nodes that are alive, as far as this one knows.
    pub fn peers(&self) -> impl Iterator<Item = Peer> {
        self.foca.iter_members().map(|member| *member.id())
    }

    /// Tells all nodes something about this one, instead of what it said before.
    ///
    /// # Errors
    /// It is longer than [`FACTS_BYTES_MAX`].
    pub fn set_facts(&mut self, content: Bytes) -> Result<(), TooLarge> {
        if content.len() > FACTS_BYTES_MAX {
            return Err(TooLarge);
        }
        let Peer { node, life } = self.peer();
        let mut all = self.facts.lock();
        // The versions of a later start are higher.
        let last = all.known.get(&node).map_or(0, |facts| facts.version);
        let facts = Facts { node, version: (life << 24).max(last) + 1, content };
        let mut encoded = Vec::new();
        facts.encode(&mut encoded);
        all.known.insert(node, facts);
        drop(all);
        self.foca.add_broadcast(&encoded).expect("own facts are valid and fit into a packet");
        self.exchange_soon();
        Ok(())
    }

    /// What a node that is alive has said of itself.
    #[must_use]
    pub fn facts(&self, node: u64) -> Option<Bytes> {
        self.facts.lock().known.get(&node).map(|facts| facts.content.clone())
    }

    /// Tells everybody, and the one who suspects this node at once, that it lives.
    fn object(&mut self, to: u64, life: u64, incarnation: u16) {
        let peer = self.peer();
        let mut objection = Record { peer, incarnation: 0, is_down: false, facts: None };
        if peer.life == life {
            let suspected = Member::new(peer, incarnation, State::Suspect);
            let _ = self.foca.apply_many([suspected].into_iter(), false, &mut self.output);
            objection.incarnation = incarnation.saturating_add(1);
        }
        self.send(to, &Packet::Records { wanted: 0, records: vec![objection] });
    }

    fn send(&mut self, to: u64, packet: &Packet) {
        self.output.packets.push((Peer { node: to, life: 0 }, packet.encode()));
    }

    fn exchange_soon(&mut self) {
        self.exchange_interval = EXCHANGE_INTERVAL_MIN;
        self.exchange_at = self.exchange_at.min(self.output.now + EXCHANGE_INTERVAL_MIN);
    }

    /// Compares soon if a node came or went, and forgets what the dead have said.
    fn note_events(&mut self) {
        // A probe may end after others have told that the node is dead.
        let lives = |peer: &Peer| self.foca.iter_members().any(|member| member.id() == peer);
        self.output.events.retain(|event| match event {
            Event::Unanswered(peer) => lives(peer),
            _ => true,
        });
        let (mut has_news, mut dead) = (false, Vec::new());
        for event in &self.output.events {
            has_news |= !matches!(event, Event::Unanswered(_));
            dead.extend(if let Event::Down(peer) = event { Some(peer.node) } else { None });
        }
        if has_news {
            self.exchange_soon();
        }
        let mut facts = self.facts.lock();
        dead.iter().for_each(|node| {
            facts.known.remove(node);
        });
    }

    fn buckets(&self) -> [u32; BUCKETS] {
        let facts = self.facts.lock();
        let mut buckets = [0; BUCKETS];
        for peer in self.peers().chain([self.peer()]) {
            let version = facts.known.get(&peer.node).map_or(0, |facts| facts.version);
            exchange::add(&mut buckets, peer, version);
        }
        buckets
    }

    /// Sends what this node knows of some buckets, the dead included: the other one may not know.
    fn send_records(&mut self, to: u64, wanted: u64, buckets: u64) {
        let own = Member::new(self.peer(), 0, State::Alive);
        let facts = self.facts.lock();
        let is_sent = |member: &&Member<Peer>| buckets >> bucket_of(member.id().node) & 1 == 1;
        let record = |member: &Member<Peer>| Record {
            peer: *member.id(),
            incarnation: member.incarnation(),
            is_down: member.state() == State::Down,
            facts: facts.known.get(&member.id().node).cloned(),
        };
        let members = self.foca.iter_membership_state().chain([&own]);
        let mut records: Vec<Record> = members.filter(is_sent).map(record).collect();
        drop(facts);
        // So each packet concerns few buckets, and the other node has little to compare.
        records.sort_by_key(|record| bucket_of(record.peer.node));
        exchange::pack(wanted, records).iter().for_each(|packet| self.send(to, packet));
    }

    /// Takes what another node knows. Who was dead before this node came does not matter.
    fn learn(&mut self, records: Vec<Record>) {
        let buckets = records.iter().fold(0_u64, |all, it| all | 1 << bucket_of(it.peer.node));
        let is_met = |member: &&Member<Peer>| buckets >> bucket_of(member.id().node) & 1 == 1;
        let known = self.foca.iter_members().filter(is_met);
        let known: BTreeMap<Peer, u16> = known.map(|it| (*it.id(), it.incarnation())).collect();
        let mut news = Vec::new();
        for Record { peer, incarnation, is_down, facts } in records {
            // Skips what this node knows already: `foca` searches the whole list of members for each record.
            let is_news = match known.get(&peer) {
                Some(known) => is_down || incarnation > *known,
                None => !is_down,
            };
            if is_news {
                let state = if is_down { State::Down } else { State::Alive };
                news.push(Member::new(peer, incarnation, state));
            }
            if let Some(facts) = facts.filter(|facts| !is_down && facts.node == peer.node) {
                self.facts.lock().learn(facts);
            }
        }
        // Other nodes that lack it find out in the same way.
        let _ = self.foca.apply_many(news.into_iter(), false, &mut self.output);
    }
}
