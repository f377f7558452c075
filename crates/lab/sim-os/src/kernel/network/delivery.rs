//! Moves segments to their peers, and retransmits them while a link is cut.

use super::stream::{Segment, Stream};
use super::{Network, Role, Socket, SocketId};
use crate::kernel::{Errno, Time};
use std::time::Duration;

/// Linux's bounds of the retransmission timeout, which doubles with each loss.
const RETRANSMISSION_MIN: Duration = Duration::from_millis(200);
const RETRANSMISSION_MAX: Duration = Duration::from_mins(2);

impl Network {
    pub(crate) fn next_timer(&self) -> Option<Time> {
        self.timers.first().map(|(timer, _)| *timer)
    }

    /// Delivers all segments that are due.
    pub(crate) fn deliver(&mut self, now: Time) {
        while let Some(&(timer, id)) = self.timers.first()
            && timer <= now
        {
            self.transmit(id, now);
            self.schedule(id);
        }
    }

    /// Only for sockets that are known to be streams.
    fn sender(&mut self, id: SocketId) -> &mut Stream {
        self.stream(id).expect("only streams have segments")
    }

    pub(super) fn enqueue(&mut self, id: SocketId, mut segment: Segment, now: Time) {
        let (from, to) = (self.socket(id).machine, self.sender(id).remote_machine);
        let latency = self.link(from, to).draw_latency(&mut self.random);
        let mut sent_at = now;
        if let Segment::Data(bytes) = &mut segment {
            sent_at = self.occupy((from, to), bytes.len(), now);
            if std::mem::take(&mut self.sender(id).corrupts) {
                let index = self.random.below(bytes.len() as u64) as usize;
                bytes[index] ^= 1 << self.random.below(8);
            }
            self.sender(id).outgoing_bytes += bytes.len();
        }
        self.sender(id).outgoing.push_back((sent_at + latency, segment));
        self.schedule(id);
    }

    /// Sets the timer of a socket, and removes one that has nothing left to do.
    pub(super) fn schedule(&mut self, id: SocketId) {
        let Some(Socket { role: Role::Stream(stream), timeouts, .. }) = self.sockets.get_mut(&id)
        else {
            return;
        };
        if stream.is_closed && stream.outgoing.is_empty() {
            return self.remove(id);
        }
        if let Some(timer) = stream.timer.take() {
            self.timers.remove(&(timer, id));
        }
        stream.timer = stream.due(timeouts);
        self.timers.extend(stream.timer.map(|timer| (timer, id)));
    }

    pub(super) fn remove(&mut self, id: SocketId) {
        let Some(Socket { role: Role::Stream(stream), .. }) = self.sockets.remove(&id) else {
            return;
        };
        if let Some(timer) = stream.timer {
            self.timers.remove(&(timer, id));
        }
        // What this socket has not read no longer fills the window of its peer.
        self.changed.extend(stream.peer);
    }

    pub(super) fn fail(&mut self, id: SocketId, error: Errno) {
        let Ok(stream) = self.stream(id) else { return };
        if !stream.has_failed {
            stream.has_failed = true;
            stream.error = Some(error);
            stream.outgoing.clear();
            stream.outgoing_bytes = 0;
            self.changed.push(id);
            self.schedule(id);
        }
    }

    /// Tries to deliver the first segment of a stream.
    fn transmit(&mut self, id: SocketId, now: Time) {
        let (from, timeouts) = (self.socket(id).machine, self.socket(id).timeouts);
        let stream = self.sender(id);
        let (to, peer, is_forgotten) = (stream.remote_machine, stream.peer, stream.is_forgotten);
        let (arrival, segment) = stream.outgoing.pop_front().unwrap_or((now, Segment::Keepalive));
        let peer = peer.filter(|peer| self.existing_stream(*peer).is_some_and(|it| !it.has_failed));
        // Without a peer, the response is a handshake or a reset.
        let needs_response = peer.is_none() || matches!(segment, Segment::Keepalive);
        let passes =
            !is_forgotten && self.carries(from, to) && (!needs_response || self.carries(to, from));
        if !passes {
            let waited = now - arrival;
            if waited >= timeouts.patience(&segment) {
                return self.fail(id, libc::ETIMEDOUT);
            }
            let stream = self.sender(id);
            stream.delayed_until = now + waited.clamp(RETRANSMISSION_MIN, RETRANSMISSION_MAX);
            return stream.outgoing.push_front((arrival, segment));
        }
        self.sender(id).heard_at = now;
        match (segment, peer) {
            (Segment::Connect, _) => self.handshake(id, now),
            (_, None) => self.fail(id, libc::ECONNRESET),
            (segment, Some(peer)) => self.arrive(id, segment, peer, now),
        }
    }

    fn handshake(&mut self, client: SocketId, now: Time) {
        let (from, source) = (self.socket(client).machine, self.socket(client).local);
        let (to, target) = (self.sender(client).remote_machine, self.sender(client).remote);
        let listener = self.bound_to(to, target);
        let is_listening = |id: &SocketId| matches!(self.sockets[id].role, Role::Listening(_));
        let Some(listener) = listener.filter(is_listening) else {
            return self.fail(client, libc::ECONNREFUSED);
        };
        let stream =
            Stream { peer: Some(client), is_established: true, ..Stream::new(source, from, now) };
        let timeouts = self.socket(listener).timeouts;
        let server =
            self.add(Socket { machine: to, local: target, timeouts, role: Role::Stream(stream) });
        self.sender(client).peer = Some(server);
        self.enqueue(server, Segment::Accept, now);
        if let Role::Listening(backlog) = &mut self.socket(listener).role {
            backlog.push_back(server);
        }
        self.changed.push(listener);
    }

    fn arrive(&mut self, from: SocketId, segment: Segment, to: SocketId, now: Time) {
        if let Segment::Data(bytes) = &segment {
            self.sender(from).outgoing_bytes -= bytes.len();
        }
        let receiver = self.sender(to);
        receiver.heard_at = now;
        match segment {
            Segment::Connect => unreachable!("it has no peer yet"),
            Segment::Keepalive => return,
            Segment::Accept => receiver.is_established = true,
            Segment::Data(_) if receiver.is_closed => self.enqueue(to, Segment::Reset, now),
            Segment::Data(bytes) => receiver.received.extend(&bytes),
            Segment::End => receiver.has_received_end = true,
            Segment::Reset => self.fail(to, libc::ECONNRESET),
        }
        self.changed.push(to);
        self.schedule(to);
    }
}
