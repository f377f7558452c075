//! TCP over IPv4: the calls on sockets. `delivery.rs` moves their segments.
//!
//! # Invariants
//! A connection delivers its bytes once and in order, or fails. Only [`Network::corrupt`] changes one.

mod delivery;
mod faults;
mod stream;

pub use faults::Link;
pub(crate) use stream::Timeouts;

use super::{MachineId, Result, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;
use stream::{Segment, Stream};
use synod_random::SplitMix64;

/// The address of machine 0.
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 100);

/// Linux's default.
const EPHEMERAL_PORTS: RangeInclusive<u16> = 32768..=60999;

/// The most bytes that a socket has sent, and its peer has not read.
const WINDOW_BYTES_MAX: usize = 256 << 10;

/// One in so many writes arrives in two parts.
const SPLIT_ODDS: u64 = 16;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct SocketId(u64);

struct Socket {
    machine: MachineId,
    local: SocketAddrV4,
    timeouts: Timeouts,
    role: Role,
}

enum Role {
    Unconnected,
    /// With the connections that wait for `accept`.
    Listening(VecDeque<SocketId>),
    Stream(Stream),
}

pub(crate) struct Network {
    random: SplitMix64,
    sockets: BTreeMap<SocketId, Socket>,
    sockets_created: u64,
    /// From the first machine to the second. Others have the default.
    links: BTreeMap<(MachineId, MachineId), Link>,
    /// When each link with a limited rate has sent all that it was given.
    busy_until: BTreeMap<(MachineId, MachineId), Time>,
    switched_off: BTreeSet<MachineId>,
    /// When each stream next tries to deliver a segment.
    timers: BTreeSet<(Time, SocketId)>,
    changed: Vec<SocketId>,
}

pub(crate) fn address_of(machine: MachineId) -> Ipv4Addr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + machine.0 as u32)
}

/// The machine that `from` reaches at an address. It may not exist, and then refuses all connections.
fn machine_at(from: MachineId, address: Ipv4Addr) -> MachineId {
    if address.is_loopback() || address.is_unspecified() {
        return from;
    }
    MachineId(address.to_bits().wrapping_sub(FIRST_ADDRESS.to_bits()) as usize)
}

impl Network {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            random: SplitMix64::new(seed),
            sockets: BTreeMap::new(),
            sockets_created: 0,
            links: BTreeMap::new(),
            busy_until: BTreeMap::new(),
            switched_off: BTreeSet::new(),
            timers: BTreeSet::new(),
            changed: Vec::new(),
        }
    }

    /// The sockets whose readiness may have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<SocketId> {
        std::mem::take(&mut self.changed)
    }

    pub(crate) fn open(&mut self, machine: MachineId) -> SocketId {
        let local = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);
        self.add(Socket { machine, local, timeouts: Timeouts::default(), role: Role::Unconnected })
    }

    fn add(&mut self, socket: Socket) -> SocketId {
        self.sockets_created += 1;
        let id = SocketId(self.sockets_created);
        self.sockets.insert(id, socket);
        id
    }

    fn socket(&mut self, id: SocketId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("a socket outlives its descriptors")
    }

    fn stream(&mut self, id: SocketId) -> Result<&mut Stream> {
        match self.sockets.get_mut(&id).map(|socket| &mut socket.role) {
            Some(Role::Stream(stream)) => Ok(stream),
            _ => Err(libc::ENOTCONN),
        }
    }

    fn existing_stream(&self, id: SocketId) -> Option<&Stream> {
        match &self.sockets.get(&id)?.role {
            Role::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    /// The socket that is bound to an address, and is not connected.
    fn bound_to(&self, machine: MachineId, address: SocketAddrV4) -> Option<SocketId> {
        let has_address = |socket: &Socket| {
            let (own, asked) = (socket.local.ip(), address.ip());
            let overlaps = own == asked || own.is_unspecified() || asked.is_unspecified();
            socket.machine == machine && socket.local.port() == address.port() && overlaps
        };
        let mut unconnected =
            self.sockets.iter().filter(|(_, socket)| !matches!(socket.role, Role::Stream(_)));
        unconnected.find(|(_, socket)| has_address(socket)).map(|(id, _)| *id)
    }

    fn free_port(&mut self, machine: MachineId) -> u16 {
        loop {
            let offset = self.random.below(EPHEMERAL_PORTS.len() as u64) as u16;
            let port = EPHEMERAL_PORTS.start() + offset;
            let has_port =
                |socket: &Socket| socket.machine == machine && socket.local.port() == port;
            if !self.sockets.values().any(has_port) {
                return port;
            }
        }
    }

    pub(crate) fn bind(&mut self, id: SocketId, mut address: SocketAddrV4) -> Result<()> {
        let machine = self.socket(id).machine;
        if machine_at(machine, *address.ip()) != machine {
            return Err(libc::EADDRNOTAVAIL);
        }
        if address.port() == 0 {
            address.set_port(self.free_port(machine));
        } else if self.bound_to(machine, address).is_some() {
            return Err(libc::EADDRINUSE);
        }
        self.socket(id).local = address;
        Ok(())
    }

    pub(crate) fn listen(&mut self, id: SocketId) {
        self.socket(id).role = Role::Listening(VecDeque::new());
    }

    pub(crate) fn accept(&mut self, id: SocketId) -> Result<(SocketId, SocketAddrV4)> {
        let Role::Listening(backlog) = &mut self.socket(id).role else { return Err(libc::EINVAL) };
        let accepted = backlog.pop_front().ok_or(libc::EAGAIN)?;
        Ok((accepted, self.stream(accepted)?.remote))
    }

    /// Begins to connect. [`Network::connection_result`] tells the outcome.
    pub(crate) fn connect(&mut self, id: SocketId, remote: SocketAddrV4, now: Time) {
        let machine = self.socket(id).machine;
        let own = if remote.ip().is_loopback() { Ipv4Addr::LOCALHOST } else { address_of(machine) };
        let local = SocketAddrV4::new(own, self.free_port(machine));
        let socket = self.socket(id);
        socket.local = local;
        socket.role = Role::Stream(Stream::new(remote, machine_at(machine, *remote.ip()), now));
        self.enqueue(id, Segment::Connect, now);
    }

    pub(crate) fn connection_result(&mut self, id: SocketId) -> Result<()> {
        let stream = self.stream(id)?;
        match stream.error.take() {
            Some(error) => Err(error),
            None if stream.is_established => Ok(()),
            None => Err(libc::EAGAIN),
        }
    }

    pub(crate) fn take_error(&mut self, id: SocketId) -> i32 {
        self.stream(id).ok().and_then(|stream| stream.error.take()).unwrap_or(0)
    }

    pub(crate) fn local_address(&mut self, id: SocketId) -> SocketAddrV4 {
        self.socket(id).local
    }

    pub(crate) fn remote_address(&mut self, id: SocketId) -> Result<SocketAddrV4> {
        let stream = self.stream(id)?;
        if stream.is_established && !stream.has_failed {
            Ok(stream.remote)
        } else {
            Err(libc::ENOTCONN)
        }
    }

    pub(crate) fn change_timeouts(&mut self, id: SocketId, change: impl FnOnce(&mut Timeouts)) {
        change(&mut self.socket(id).timeouts);
        self.schedule(id);
    }

    fn window_bytes(&self, stream: &Stream) -> usize {
        let peer = stream.peer.and_then(|peer| self.existing_stream(peer));
        let unread = peer.map_or(0, |peer| peer.received.len());
        WINDOW_BYTES_MAX.saturating_sub(stream.outgoing_bytes + unread)
    }

    pub(crate) fn send(&mut self, id: SocketId, bytes: &[u8], now: Time) -> Result<usize> {
        let window_bytes = self.window_bytes(self.existing_stream(id).ok_or(libc::ENOTCONN)?);
        let stream = self.stream(id)?;
        if stream.has_failed || stream.has_sent_end {
            return Err(stream.error.take().unwrap_or(libc::EPIPE));
        }
        if bytes.is_empty() {
            return Ok(0);
        }
        let length = bytes.len().min(window_bytes);
        stream.awaits_window = length < bytes.len();
        if length == 0 || !stream.is_established {
            return Err(libc::EAGAIN);
        }
        let is_split = self.random.one_in(SPLIT_ODDS);
        let split = if is_split { self.random.below(length as u64) as usize } else { 0 };
        for part in [&bytes[..split], &bytes[split..length]] {
            if !part.is_empty() {
                self.enqueue(id, Segment::Data(part.to_vec()), now);
            }
        }
        Ok(length)
    }

    /// Reads without consuming.
    pub(crate) fn peek(&mut self, id: SocketId, buffer: &mut [u8]) -> Result<usize> {
        let stream = self.stream(id)?;
        if stream.received.is_empty() {
            return match stream.error.take() {
                Some(error) => Err(error),
                None if stream.has_received_end || stream.has_failed => Ok(0),
                None => Err(libc::EAGAIN),
            };
        }
        let received = stream.received.make_contiguous();
        let length = received.len().min(buffer.len());
        buffer[..length].copy_from_slice(&received[..length]);
        Ok(length)
    }

    pub(crate) fn receive(&mut self, id: SocketId, buffer: &mut [u8]) -> Result<usize> {
        let length = self.peek(id, buffer)?;
        let stream = self.stream(id)?;
        stream.received.drain(..length);
        if let Some(peer) = stream.peer
            && self.existing_stream(peer).is_some_and(|peer| peer.awaits_window)
        {
            self.changed.push(peer);
        }
        Ok(length)
    }

    pub(crate) fn unread_bytes(&mut self, id: SocketId) -> Result<usize> {
        Ok(self.stream(id)?.received.len())
    }

    pub(crate) fn shut_down(&mut self, id: SocketId, how: i32, now: Time) -> Result<()> {
        self.remote_address(id)?;
        let stream = self.stream(id)?;
        stream.has_received_end |= how != libc::SHUT_WR;
        if how != libc::SHUT_RD && !stream.has_sent_end {
            stream.has_sent_end = true;
            self.enqueue(id, Segment::End, now);
        }
        self.changed.push(id);
        Ok(())
    }

    /// The socket lives on until it has delivered what it has sent.
    pub(crate) fn close(&mut self, id: SocketId, now: Time) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        match &mut socket.role {
            Role::Stream(stream) if stream.peer.is_some() && !stream.has_failed => {
                stream.is_closed = true;
                let aborts = socket.timeouts.resets_at_close || !stream.received.is_empty();
                self.enqueue(id, if aborts { Segment::Reset } else { Segment::End }, now);
            }
            Role::Listening(backlog) => {
                for waiting in std::mem::take(backlog) {
                    self.socket(waiting).timeouts.resets_at_close = true;
                    self.close(waiting, now);
                }
                self.remove(id);
            }
            Role::Stream(_) | Role::Unconnected => self.remove(id),
        }
    }

    /// The events of epoll that hold for a socket.
    pub(crate) fn readiness(&self, id: SocketId) -> i32 {
        match self.sockets.get(&id).map(|socket| &socket.role) {
            Some(Role::Stream(stream)) => stream.readiness(self.window_bytes(stream)),
            Some(Role::Listening(backlog)) if !backlog.is_empty() => libc::EPOLLIN,
            _ => 0,
        }
    }
}
