//! Messages in flight, and links that are cut.

use super::disk::Chosen;
use super::plan::Plan;
use super::rng::Rng;
use std::collections::VecDeque;
use synod_consensus::{Body, Message, SnapshotMeta};

/// Maximum number of messages in flight; beyond it the oldest are lost, so that a run stays small.
const UNDER_WAY_MAX: usize = 300;
/// Half of the messages of the delayed kind arrive up to this late: three election timeouts, in
/// which other leaders may have been elected.
const LATE_MICROS: u64 = 1_500_000;

/// Kinds of messages, of which one may come late.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    PreVote,
    Request,
    Support,
    Append,
    Appended,
    Commit,
    Heartbeat,
    HeartbeatReply,
    Campaign,
    Snapshot,
}

impl Kind {
    /// All that may be late.
    pub(crate) const ALL: [Self; 10] = [
        Self::PreVote,
        Self::Request,
        Self::Support,
        Self::Append,
        Self::Appended,
        Self::Commit,
        Self::Heartbeat,
        Self::HeartbeatReply,
        Self::Campaign,
        Self::Snapshot,
    ];

    fn of(payload: &Payload) -> Self {
        let Payload::Message(message) = payload else { return Self::Snapshot };
        match message.body {
            Body::Canvass { .. } | Body::CanvassReply { .. } => Self::PreVote,
            Body::Vote { .. } | Body::Prepare { .. } => Self::Request,
            Body::VoteReply { .. } | Body::Promise { .. } | Body::Reject => Self::Support,
            Body::Append { .. } => Self::Append,
            Body::Appended { .. } | Body::AppendRefused { .. } => Self::Appended,
            Body::Commit { .. } => Self::Commit,
            Body::Heartbeat { .. } => Self::Heartbeat,
            Body::HeartbeatReply { .. } => Self::HeartbeatReply,
            Body::Campaign { .. } => Self::Campaign,
        }
    }
}

/// What is sent.
#[derive(Clone)]
pub(crate) enum Payload {
    Message(Message),
    /// A snapshot: its metadata, its state, and the sender's incarnation, which its end is reported
    /// to.
    Snapshot(SnapshotMeta, Vec<Chosen>, u64),
}

/// Something on its way.
#[derive(Clone)]
pub(crate) struct Packet {
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) payload: Payload,
    /// It does not arrive before.
    due_micros: u64,
}

impl Packet {
    /// Something that arrives at any time.
    pub(crate) fn new(from: u64, to: u64, payload: Payload) -> Self {
        Self { from, to, payload, due_micros: 0 }
    }
}

/// See the module documentation.
#[derive(Default)]
pub(crate) struct Network {
    pool: VecDeque<Packet>,
    pub(crate) now_micros: u64,
    /// For each store, from 1 on, a bit for each that it does not reach.
    cut: [u64; 16],
}

impl Network {
    /// Sends; it may take its time.
    pub(crate) fn send(&mut self, mut packet: Packet, rng: &mut Rng, plan: &Plan) {
        if plan.late == Some(Kind::of(&packet.payload)) && rng.one_in(2) {
            packet.due_micros = self.now_micros + rng.below(LATE_MICROS);
        }
        self.keep(packet);
    }

    /// What cannot be taken in yet stays under way.
    pub(crate) fn keep(&mut self, packet: Packet) {
        self.pool.push_back(packet);
        if self.pool.len() > UNDER_WAY_MAX {
            self.pool.pop_front();
        }
    }

    /// How much is under way.
    pub(crate) fn len(&self) -> usize {
        self.pool.len()
    }

    /// What arrives next; `None` if nothing does now.
    pub(crate) fn take(&mut self, rng: &mut Rng, plan: &Plan) -> Option<Packet> {
        let any = rng.below(self.pool.len().max(1) as u64) as usize;
        let start = if rng.one_in(plan.reorders_one_in) { any } else { 0 };
        let now_micros = self.now_micros;
        let is_due = |it: &Packet| it.due_micros <= now_micros;
        let at = start + self.pool.range(start.min(self.pool.len())..).position(is_due)?;
        let packet = self.pool.get(at)?.clone();
        if !rng.one_in(plan.doubles_one_in) {
            self.pool.remove(at);
        }
        let lost = rng.one_in(plan.loses_one_in) || self.are_apart(packet.from, packet.to);
        (!lost).then_some(packet)
    }

    fn are_apart(&self, from: u64, to: u64) -> bool {
        self.cut[from as usize] >> to & 1 == 1
    }

    /// Whatever is under way is lost.
    pub(crate) fn clear(&mut self) {
        self.pool.clear();
    }

    /// This store reaches no other, but is still reached.
    pub(crate) fn mute(&mut self, store: u64) {
        self.cut[store as usize] = u64::MAX;
    }

    /// These two do not reach each other.
    pub(crate) fn sever(&mut self, one: u64, other: u64) {
        self.cut[one as usize] |= 1 << other;
        self.cut[other as usize] |= 1 << one;
    }

    /// Everybody reaches everybody.
    pub(crate) fn mend(&mut self) {
        self.cut = [0; 16];
    }

    /// Partitions the stores: a bit for each store that is on the first side.
    pub(crate) fn part(&mut self, side: u64) {
        for (from, cut) in self.cut.iter_mut().enumerate() {
            *cut = if side >> from & 1 == 1 { !side } else { side };
        }
    }

    /// These stores neither reach others nor are reached.
    pub(crate) fn isolate(&mut self, stores: u64) {
        for (from, cut) in self.cut.iter_mut().enumerate() {
            *cut |= if stores >> from & 1 == 1 { u64::MAX } else { stores };
        }
    }

    /// These stores still reach others, but are not reached.
    pub(crate) fn deafen(&mut self, stores: u64) {
        self.cut.iter_mut().for_each(|cut| *cut |= stores);
    }

    /// These stores reach all others and are reached by them, whatever else is cut.
    pub(crate) fn bridge(&mut self, stores: u64) {
        for (from, cut) in self.cut.iter_mut().enumerate() {
            *cut = if stores >> from & 1 == 1 { 0 } else { *cut & !stores };
        }
    }
}
