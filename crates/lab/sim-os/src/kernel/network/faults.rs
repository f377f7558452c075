//! Faults of links, machines and single connections.

use super::{Network, Role, SocketId};
use crate::kernel::{MachineId, Time};
use std::net::SocketAddrV4;
use std::time::Duration;
use synod_random::SplitMix64;

/// One direction of the path between two machines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Link {
    /// Drops all segments. Their senders retransmit them with exponential backoff.
    pub is_cut: bool,
    /// A segment takes between this time and twice as long.
    pub latency: Duration,
    /// All connections share it. `None` is unlimited.
    pub bytes_per_second: Option<u32>,
}

impl Default for Link {
    fn default() -> Self {
        Self { is_cut: false, latency: Duration::from_micros(150), bytes_per_second: None }
    }
}

impl Link {
    pub(super) fn draw_latency(self, random: &mut SplitMix64) -> Duration {
        self.latency + Duration::from_nanos(random.below(self.latency.as_nanos() as u64 + 1))
    }
}

impl Network {
    pub(crate) fn link(&self, from: MachineId, to: MachineId) -> Link {
        self.links.get(&(from, to)).copied().unwrap_or_default()
    }

    pub(crate) fn set_link(&mut self, from: MachineId, to: MachineId, link: Link) {
        self.links.insert((from, to), link);
    }

    /// Queues bytes behind the others on their link. Returns when the last one has left.
    pub(super) fn occupy(&mut self, path: (MachineId, MachineId), bytes: usize, now: Time) -> Time {
        let Some(rate) = self.link(path.0, path.1).bytes_per_second else { return now };
        let busy_until = self.busy_until.entry(path).or_default();
        *busy_until = now.max(*busy_until) + Duration::from_secs(bytes as u64) / rate;
        *busy_until
    }

    pub(super) fn carries(&self, from: MachineId, to: MachineId) -> bool {
        let is_off = self.switched_off.contains(&from) || self.switched_off.contains(&to);
        !is_off && !self.link(from, to).is_cut
    }

    /// Removes the sockets of a machine, which is silent from now on.
    pub(crate) fn switch_off(&mut self, machine: MachineId) {
        self.switched_off.insert(machine);
        let own = self.sockets.iter().filter(|(_, socket)| socket.machine == machine);
        for id in own.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove(id);
        }
    }

    pub(crate) fn switch_on(&mut self, machine: MachineId) {
        self.switched_off.remove(&machine);
    }

    /// A machine's ends of its connections, with their local and remote addresses.
    pub(crate) fn streams_of(
        &self,
        machine: MachineId,
    ) -> impl Iterator<Item = (SocketId, SocketAddrV4, SocketAddrV4)> {
        let own = self.sockets.iter().filter(move |(_, socket)| socket.machine == machine);
        own.filter_map(|(id, socket)| match &socket.role {
            Role::Stream(stream) if stream.is_established && !stream.has_failed => {
                Some((*id, socket.local, stream.remote))
            }
            _ => None,
        })
    }

    /// This end and its peer, as far as they exist.
    fn ends(&self, id: SocketId) -> Vec<SocketId> {
        let peer = self.existing_stream(id).and_then(|stream| stream.peer);
        [id].into_iter().chain(peer).filter(|end| self.existing_stream(*end).is_some()).collect()
    }

    pub(crate) fn reset(&mut self, id: SocketId) {
        for end in self.ends(id) {
            self.fail(end, libc::ECONNRESET);
        }
    }

    pub(crate) fn forget(&mut self, id: SocketId) {
        for end in self.ends(id) {
            self.stream(end).expect("an end is a stream").is_forgotten = true;
        }
    }

    /// Holds back what the peer of this end sends.
    pub(crate) fn hold_incoming(&mut self, id: SocketId, until: Time) {
        let Some(peer) = self.existing_stream(id).and_then(|stream| stream.peer) else { return };
        if let Ok(stream) = self.stream(peer) {
            stream.delayed_until = stream.delayed_until.max(until);
            self.schedule(peer);
        }
    }

    pub(crate) fn corrupt(&mut self, id: SocketId) {
        if let Ok(stream) = self.stream(id) {
            stream.corrupts = true;
        }
    }
}
