//! What the protocol asks of its host, and when it wants to be called again.

use crate::Peer;
use crate::health::Health;
use bytes::Bytes;
use foca::{Message, Notification, Runtime, Timer};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a suspect is asked whether it lives: that it is suspected may not reach it, or its objection the others.
const SUSPECT_ASKED_TIMES: u32 = 5;
const SUSPECT_ASKED_INTERVAL: Duration = Duration::from_millis(400);

/// What a node has learned.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Event {
    /// A node takes part.
    Up(Peer),
    /// A node has left, or somebody got no answer from it for a while, and it did not object.
    Down(Peer),
    /// A node goes on in another life.
    Renewed(Peer),
    /// This node got no answer from another one, neither directly nor through others.
    Unanswered(Peer),
    /// This node was declared dead, and goes on in this life.
    Misjudged(Peer),
}

/// The protocol's runtime.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) now: Duration,
    pub(crate) health: Health,
    /// When the last packet came.
    pub(crate) heard_at: Duration,
    /// See [`crate::Settings::is_careful`].
    pub(crate) is_careful: bool,
    pub(crate) packets: Vec<(Peer, Bytes)>,
    pub(crate) events: Vec<Event>,
    /// Suspects to ask whether they live: when, with which incarnation, and how often after that.
    pub(crate) suspects: BTreeMap<(Duration, Peer), (u16, u32)>,
    /// By time, and then in the order in which they were set.
    timers: BTreeMap<(Duration, u64), Timer<Peer>>,
    timers_set: u64,
}

impl Output {
    pub(crate) fn new(is_careful: bool) -> Self {
        Self { is_careful, ..Self::default() }
    }

    pub(crate) fn set(&mut self, timer: Timer<Peer>, after: Duration) {
        self.timers_set += 1;
        self.timers.insert((self.now + after, self.timers_set), timer);
    }

    /// When the next timer is due, or a suspect is to be asked.
    pub(crate) fn next_timeout(&self) -> Option<Duration> {
        let suspect = self.suspects.first_key_value().map(|((due, _), _)| *due);
        self.next_timer().into_iter().chain(suspect).min()
    }

    fn next_timer(&self) -> Option<Duration> {
        self.timers.first_key_value().map(|((due, _), _)| *due)
    }

    /// Takes a suspect that is to be asked now, with its incarnation.
    pub(crate) fn take_suspect(&mut self) -> Option<(Peer, u16)> {
        let ((due, suspect), (incarnation, times)) = self.suspects.pop_first()?;
        if due > self.now {
            self.suspects.insert((due, suspect), (incarnation, times));
            return None;
        }
        if times > 1 {
            let next = self.now + SUSPECT_ASKED_INTERVAL;
            self.suspects.insert((next, suspect), (incarnation, times - 1));
        }
        Some((suspect, incarnation))
    }

    /// Takes the next timer that is due, with its time.
    pub(crate) fn take_due(&mut self) -> Option<(Duration, Timer<Peer>)> {
        if self.next_timer()? > self.now {
            return None;
        }
        self.timers.pop_first().map(|((due, _), timer)| (due, timer))
    }
}

impl Runtime<Peer> for Output {
    fn notify(&mut self, notification: Notification<'_, Peer>) {
        let event = match notification {
            Notification::MemberUp(peer) => Event::Up(*peer),
            Notification::MemberDown(peer) => Event::Down(*peer),
            Notification::Rename(_, peer) => Event::Renewed(*peer),
            Notification::ProbeFailed(_, peer) => {
                self.health.worsen();
                Event::Unanswered(*peer)
            }
            Notification::Rejoin(peer) => {
                self.health.worsen();
                Event::Misjudged(*peer)
            }
            Notification::DataReceived(header) => {
                self.heard_at = self.now;
                if matches!(header.message, Message::Ack(_)) {
                    self.health.improve();
                }
                return;
            }
            _ => return,
        };
        self.events.push(event);
    }

    fn send_to(&mut self, to: Peer, data: &[u8]) {
        self.packets.push((to, crate::exchange::swim(data)));
    }

    fn submit_after(&mut self, timer: Timer<Peer>, after: Duration) {
        if let Timer::ChangeSuspectToDown { member_id, incarnation, .. } = &timer
            && self.is_careful
        {
            self.suspects.insert((self.now, *member_id), (*incarnation, SUSPECT_ASKED_TIMES));
        }
        let factor = match &timer {
            _ if !self.is_careful => 1,
            Timer::ProbeRandomMember(_) | Timer::SendIndirectProbe { .. } => {
                self.health.probe_factor()
            }
            Timer::ChangeSuspectToDown { .. } => self.health.suspicion_factor(),
            _ => 1,
        };
        self.set(timer, after * factor);
    }
}
