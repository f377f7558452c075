//! The connections of a node: what they watch, and what they get.
//!
//! # Invariants
//! - Events are sent in the order of revisions: each connection has got all up to the hub's position, or they wait.
//! - Between [`Hub::begin`] and the end of its requests, a connection gets no event: answers show the state of the reader
//!   that began it. If a batch is on its way, events come between its answers, where they belong.
//! - Nobody reads the engine while the hub is locked.

use crate::Asked;
use crate::Options;
use crate::leader::Leader;
use crate::pulse::Pulse;
use crate::traffic::{Exchange, Traffic};
use crate::watches::{ConnectionId, Watch, WatchTable};
use crate::wire::{Event, EventKind, Field, Operation, Text, response};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::DerefMut;
use std::sync::Arc;
use synod_consensus::Instant;
use synod_mvcc::{LeaseId, OmittedDeletions, Reader, Renewals, Revision, TreeChange};
use synod_znodes::Identity;

/// The response to a request.
#[derive(Clone, Copy, Debug)]
pub struct Responded<'a> {
    /// Its error number; 0 after a success.
    pub error: i32,
    /// Its length.
    pub bytes: usize,
    /// The first path in the request, if it has one.
    pub path: Option<&'a Bytes>,
}

/// The way to one client. It never blocks.
pub trait Outlet {
    /// Sends a frame after those before it.
    fn send(&self, frame: Bytes);

    /// Closes the connection once everything before is sent.
    fn close(&self);

    /// Tells the host to go on with the connection's [`crate::Conversation`].
    fn wake(&self);

    /// Whether so much waits for the client that its next requests should wait. [`Outlet::wake`] is called afterwards.
    fn is_full(&self) -> bool;

    /// Whether the user of the connection may read a znode. The znode's own access list decides, too.
    fn may_read(&self, path: &str) -> bool;

    /// Reports a request that was refused for lack of a right or of a login, once, before its response is sent.
    fn refused(&self, _operation: Operation, _resource: &str) {}

    /// Reports the end of a request in a session; `response` is `None` if it gets none.
    fn ended(&self, _request: Asked, _session: Option<LeaseId>, _response: Option<Responded<'_>>) {}

    /// Reports how many paths the connection watches, and their memory, after each request.
    fn watching(&self, _paths: usize, _bytes: usize) {}

    /// Reports a response with the names of many children, and its length.
    fn listed(&self, _path: &[u8], _children: u64, _bytes: usize) {}

    /// Reports a write that expected a version of its znode, and whether the znode had it.
    fn compared(&self, _path: &[u8], _has_succeeded: bool) {}

    /// Whether the connection uses TLS.
    fn is_encrypted(&self) -> bool {
        false
    }
}

/// A hub that all connections of a node share. It is locked only for moments.
pub trait SharedHub {
    /// The way to one client.
    type Outlet: Outlet;
    /// The hub while it is locked.
    type Locked<'a>: DerefMut<Target = Hub<Self::Outlet>>
    where
        Self: 'a;

    /// Locks the hub.
    fn lock(&self) -> Self::Locked<'_>;
}

impl<O: Outlet> SharedHub for Mutex<Hub<O>> {
    type Outlet = O;
    type Locked<'a>
        = MutexGuard<'a, Hub<O>>
    where
        O: 'a;

    fn lock(&self) -> MutexGuard<'_, Hub<O>> {
        self.lock()
    }
}

impl<O: Outlet> SharedHub for RefCell<Hub<O>> {
    type Outlet = O;
    type Locked<'a>
        = RefMut<'a, Hub<O>>
    where
        O: 'a;

    fn lock(&self) -> RefMut<'_, Hub<O>> {
        self.borrow_mut()
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Hub<O> {
    watches: WatchTable,
    connections: BTreeMap<ConnectionId, Connection<O>>,
    position: Revision,
    last_id: u64,
    traffic: Traffic,
    leader: Leader,
    /// No session is over before this, so none need be looked at.
    earliest_end: Instant,
    /// Whether no session was due at the last look, and no client was heard since.
    needs_no_renewal: bool,
}

#[derive(Debug)]
struct Connection<O> {
    outlet: O,
    identities: Vec<Identity>,
    /// `None` until the client has a session.
    session: Option<SessionOfConnection>,
    /// Events that wait for answers.
    held: Option<VecDeque<(Revision, Bytes)>>,
    peer: SocketAddr,
    traffic: Traffic,
    /// Requests without a response.
    outstanding: u64,
}

/// A connection, for monitors.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Client {
    pub(crate) peer: SocketAddr,
    pub(crate) is_encrypted: bool,
    pub(crate) session: Option<SessionOfConnection>,
    pub(crate) traffic: Traffic,
    pub(crate) outstanding: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionOfConnection {
    pub(crate) id: LeaseId,
    pub(crate) attachment: u64,
    pub(crate) pulse: Pulse,
    /// When the connection got it, in milliseconds since 1970.
    pub(crate) established_ms: i64,
}

impl<O> Default for Hub<O> {
    fn default() -> Self {
        Self {
            watches: WatchTable::default(),
            connections: BTreeMap::new(),
            position: Revision(0),
            last_id: 0,
            traffic: Traffic::default(),
            leader: Leader::default(),
            earliest_end: Instant::NEVER,
            needs_no_renewal: true,
        }
    }
}

impl<O: Outlet> Hub<O> {
    /// Adds a connection.
    pub fn connect(&mut self, outlet: O, peer: SocketAddr) -> ConnectionId {
        if self.connections.is_empty() {
            // The host need not advance a hub without connections, and the changes since then concern nobody.
            self.position = Revision(0);
        }
        self.last_id += 1;
        let id = ConnectionId(self.last_id);
        let (identities, session, held) = (Vec::new(), None, None);
        let connection = Connection {
            outlet,
            identities,
            session,
            held,
            peer,
            traffic: Traffic::default(),
            outstanding: 0,
        };
        self.connections.insert(id, connection);
        id
    }

    /// Whether there is a connection. Without one, the host need not call [`Hub::advance`].
    #[must_use]
    pub fn has_connections(&self) -> bool {
        !self.connections.is_empty()
    }

    /// Whether there has been a connection since the start.
    #[must_use]
    pub fn has_had_connections(&self) -> bool {
        self.last_id > 0
    }

    /// Removes a connection with its watches. Its session goes on, for a while.
    pub fn disconnect(&mut self, connection: ConnectionId, reader: &Reader) {
        self.watches.forget(connection);
        let session = self.connections.remove(&connection).and_then(|it| it.session);
        if let Some(session) = session {
            reader.tree_clients().disconnect(session.id, session.attachment);
        }
    }

    /// Gives a connection its session.
    pub(crate) fn begin_session(&mut self, connection: ConnectionId, session: SessionOfConnection) {
        if let Some(it) = self.connections.get_mut(&connection) {
            it.session = Some(session);
            self.earliest_end = self.earliest_end.min(session.pulse.end());
        }
    }

    /// Notes who the client of a connection is.
    pub(crate) fn identify(&mut self, connection: ConnectionId, identities: &[Identity]) {
        if let Some(it) = self.connections.get_mut(&connection) {
            identities.clone_into(&mut it.identities);
        }
    }

    /// Notes that a client has sent so many frames.
    pub fn heard(&mut self, connection: ConnectionId, frames: u64, now: Instant) {
        self.traffic.received += frames;
        let Some(connection) = self.connections.get_mut(&connection) else { return };
        connection.traffic.received += frames;
        connection.outstanding += frames;
        if let Some(session) = &mut connection.session {
            session.pulse.heard(now);
            self.needs_no_renewal = false;
        }
    }

    fn pulse(&mut self, connection: ConnectionId) -> Option<&mut Pulse> {
        self.needs_no_renewal = false;
        Some(&mut self.connections.get_mut(&connection)?.session.as_mut()?.pulse)
    }

    /// Whether a request that arrived at this time may get its response. If not, the session is due for a renewal.
    pub(crate) fn covers(&mut self, connection: ConnectionId, arrived: Instant) -> bool {
        self.pulse(connection).is_none_or(|pulse| {
            // It may have arrived before the connection had its session.
            pulse.heard(arrived);
            pulse.covers(arrived)
        })
    }

    /// The sessions to renew now.
    #[must_use]
    pub fn sessions_to_renew(&mut self) -> Vec<LeaseId> {
        if self.needs_no_renewal {
            return Vec::new();
        }
        let sessions = self.connections.values().filter_map(|it| it.session.as_ref());
        let due: Vec<_> =
            sessions.filter(|session| session.pulse.is_due()).map(|session| session.id).collect();
        self.needs_no_renewal = due.is_empty();
        due
    }

    /// Closes connections whose clients or sessions may have gone.
    pub fn close_overdue(&mut self, now: Instant) {
        if now <= self.earliest_end {
            return;
        }
        self.earliest_end = Instant::NEVER;
        for connection in self.connections.values() {
            let Some(session) = &connection.session else { continue };
            self.earliest_end = self.earliest_end.min(session.pulse.end());
            if session.pulse.is_over(now) {
                connection.outlet.close();
            }
        }
    }

    /// Notes whether the node knows a leader, and returns whether it serves clients.
    pub fn observe_leader(&mut self, is_known: bool, now: Instant, options: &Options) -> bool {
        self.leader.observe(is_known, now);
        !self.leader.is_missing(now, options.leaderless_max)
    }

    /// Closes the connections of a node without a leader, while their clients have time to take their sessions to another
    /// node: after a third of the session timeout at the latest.
    pub fn close_leaderless(&self, now: Instant, options: &Options) {
        if !self.leader.is_missing(now, std::time::Duration::ZERO) {
            return;
        }
        for it in self.connections.values() {
            let third = it.session.map(|session| session.pulse.timeout() / 3);
            let time_limit = options.leaderless_max.min(third.unwrap_or(options.leaderless_max));
            if self.leader.is_missing(now, time_limit) {
                it.outlet.close();
            }
        }
    }

    /// Whether the session of a connection may have ended.
    pub(crate) fn is_overdue(&self, connection: ConnectionId, now: Instant) -> bool {
        let session = self.connections.get(&connection).and_then(|it| it.session.as_ref());
        session.is_some_and(|session| session.pulse.is_over(now))
    }

    /// Whether the next requests of a connection should wait.
    pub(crate) fn is_full(&self, connection: ConnectionId) -> bool {
        self.connections.get(&connection).is_some_and(|it| it.outlet.is_full())
    }

    /// Reports a renewal that began at `began`.
    pub fn renewed(&mut self, began: Instant, renewals: &Renewals) {
        for connection in self.connections.values_mut() {
            let Some(session) = &mut connection.session else { continue };
            if renewals.gone.contains(&session.id) {
                connection.outlet.close();
            } else if renewals.renewed.contains(&session.id) {
                session.pulse.renewed(began);
                connection.outlet.wake();
            }
        }
    }

    /// What clients and the node have sent each other.
    pub(crate) fn traffic(&mut self) -> &mut Traffic {
        &mut self.traffic
    }

    /// Counts a login that was refused.
    pub fn count_failed_login(&mut self) {
        self.traffic.failed_logins += 1;
    }

    /// Who watches what.
    pub(crate) fn watches(&self) -> &WatchTable {
        &self.watches
    }

    /// Adds a watch. It reports what happens after the state of a reader.
    pub(crate) fn watch(
        &mut self,
        connection: ConnectionId,
        path: &str,
        watch: Watch,
        reader: &Reader,
    ) {
        self.watches.add(connection, path, watch);
        if reader.revision() >= self.position {
            return;
        }
        // Other connections have brought the hub further meanwhile.
        let omitted = reader.tree_clients().omitted(reader.revision(), self.position);
        if omitted.iter().any(|omitted| omitted.may_concern(path)) {
            return self.close(connection);
        }
        let Some(changes) = reader.tree_clients().changes(reader.revision(), self.position) else {
            return self.close(connection);
        };
        let mut missed = WatchTable::default();
        missed.add(connection, path, watch);
        changes.iter().for_each(|change| self.tell(&mut missed, change, Connection::tell_late));
        if missed.is_empty() {
            self.watches.remove(connection, path, watch);
        }
    }

    /// Removes a watch, or only finds out whether there is one.
    pub(crate) fn find_watch(
        &mut self,
        connection: ConnectionId,
        path: &str,
        watch: Watch,
        removes: bool,
    ) -> bool {
        if removes {
            self.watches.remove(connection, path, watch)
        } else {
            self.watches.has(connection, path, watch)
        }
    }

    /// Forgets what was counted for each connection.
    pub(crate) fn reset_traffic_of_clients(&mut self) {
        self.connections.values_mut().for_each(|it| it.traffic = Traffic::default());
    }

    /// All connections.
    pub(crate) fn clients(&self) -> Vec<Client> {
        let client = |it: &Connection<O>| Client {
            peer: it.peer,
            is_encrypted: it.outlet.is_encrypted(),
            session: it.session,
            traffic: it.traffic,
            outstanding: it.outstanding,
        };
        self.connections.values().map(client).collect()
    }

    /// The ways to all clients.
    pub fn outlets(&self) -> impl Iterator<Item = &O> {
        self.connections.values().map(|it| &it.outlet)
    }

    /// The session of a connection.
    pub(crate) fn session(&self, connection: ConnectionId) -> Option<LeaseId> {
        Some(self.connections.get(&connection)?.session.as_ref()?.id)
    }

    /// Shows a connection the state of a reader: sends all events up to it, and keeps later ones. The host has locked the
    /// hub, and took the reader afterwards.
    pub fn begin(&mut self, connection: ConnectionId, reader: &Reader) {
        self.advance(reader);
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.held.get_or_insert_default();
        }
    }

    /// Sends all events up to the state of a reader.
    pub fn advance(&mut self, reader: &Reader) {
        self.close_lost(reader);
        if reader.revision() <= self.position {
            return;
        }
        let omitted = reader.tree_clients().omitted(self.position, reader.revision());
        let changes = reader.tree_clients().changes(self.position, reader.revision());
        match changes {
            Some(changes) => self.tell_all(&changes, &omitted),
            // A snapshot has replaced the state. Whoever watches something must ask again, on a new connection.
            None if self.position > Revision(0) => {
                self.connections.values().for_each(|it| it.outlet.close());
            }
            None => {}
        }
        self.position = reader.revision();
    }

    /// A connection whose watch may have missed a deletion is closed. Its client sets its watches again, and so learns of that.
    fn tell_all(&mut self, mut changes: &[Arc<TreeChange>], omitted: &[OmittedDeletions]) {
        let mut watches = std::mem::take(&mut self.watches);
        for omitted in omitted {
            let before;
            (before, changes) = changes
                .split_at(changes.partition_point(|change| change.revision <= omitted.revision));
            before.iter().for_each(|change| self.tell(&mut watches, change, Connection::tell));
            for connection in watches.watching(|path| omitted.may_concern(path)) {
                watches.forget(connection);
                self.close(connection);
            }
        }
        changes.iter().for_each(|change| self.tell(&mut watches, change, Connection::tell));
        self.watches = watches;
    }

    /// Closes the connections that have lost their sessions.
    fn close_lost(&self, reader: &Reader) {
        for (id, attachment) in reader.tree_clients().take_lost() {
            let had = |it: &&Connection<O>| {
                let session = it.session.as_ref();
                session.is_some_and(|it| (it.id, it.attachment) == (id, attachment))
            };
            self.connections.values().filter(had).for_each(|it| it.outlet.close());
        }
    }

    fn tell(
        &mut self,
        watches: &mut WatchTable,
        change: &TreeChange,
        send: fn(&mut Connection<O>, Revision, Bytes),
    ) {
        let Self { connections, traffic, .. } = self;
        watches.report(&change.path, change.happened, &mut |connection, kind, path| {
            let Some(connection) = connections.get_mut(&connection) else { return };
            let readers = match kind {
                EventKind::ChildrenChanged => &change.parent_readers,
                _ => &change.readers,
            };
            if readers.include(&connection.identities) && connection.outlet.may_read(path) {
                traffic.sent += 1;
                connection.traffic.sent += 1;
                send(connection, change.revision, event(change.revision, kind, path.into()));
            }
        });
    }

    /// Sends a connection an event that it has missed before the state that it sees.
    pub(crate) fn tell_missed(
        &mut self,
        connection: ConnectionId,
        kind: EventKind,
        path: Text,
        at: Revision,
    ) {
        self.traffic.sent += 1;
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.traffic.sent += 1;
            connection.outlet.send(event(at, kind, path));
        }
    }

    /// See [`Outlet::refused`].
    pub(crate) fn refused(&self, connection: ConnectionId, operation: Operation, resource: &str) {
        if let Some(connection) = self.connections.get(&connection) {
            connection.outlet.refused(operation, resource);
        }
    }

    pub(crate) fn outlet(&self, connection: ConnectionId) -> Option<&O> {
        self.connections.get(&connection).map(|it| &it.outlet)
    }

    /// Whether the user of a connection may read a znode.
    pub(crate) fn may_read(&self, connection: ConnectionId, path: &str) -> bool {
        self.connections.get(&connection).is_some_and(|it| it.outlet.may_read(path))
    }

    /// See [`Outlet::ended`].
    pub(crate) fn end_request(
        &self,
        connection: ConnectionId,
        asked: Asked,
        response: Option<Responded<'_>>,
    ) {
        if let Some(Connection { outlet, session, .. }) = self.connections.get(&connection) {
            outlet.ended(asked, session.as_ref().map(|it| it.id), response);
            outlet.watching(self.watches.paths_of(connection), self.watches.bytes_of(connection));
        }
    }

    /// Sends a response.
    pub(crate) fn answer(&mut self, connection: ConnectionId, frame: Bytes, exchange: Exchange) {
        let bytes = frame.len() - size_of::<u32>();
        self.traffic.add(exchange, bytes);
        if let Some(connection) = self.connections.get_mut(&connection) {
            connection.traffic.add(exchange, bytes);
            connection.outstanding = connection.outstanding.saturating_sub(1);
            connection.outlet.send(frame);
        }
    }

    /// Sends the events that were kept, up to a revision; all if it is `None`, and none is kept any more.
    pub(crate) fn release(&mut self, connection: ConnectionId, until: Option<Revision>) {
        let Some(Connection { held, outlet, .. }) = self.connections.get_mut(&connection) else {
            return;
        };
        let Some(events) = held else { return };
        while let Some((_, event)) =
            events.pop_front_if(|(revision, _)| until.is_none_or(|until| *revision <= until))
        {
            outlet.send(event);
        }
        if until.is_none() {
            *held = None;
        }
    }

    /// Closes a connection once everything before is sent.
    pub(crate) fn close(&self, connection: ConnectionId) {
        if let Some(connection) = self.connections.get(&connection) {
            connection.outlet.close();
        }
    }
}

impl<O: Outlet> Connection<O> {
    fn tell(&mut self, at: Revision, event: Bytes) {
        match &mut self.held {
            Some(held) => held.push_back((at, event)),
            None => self.outlet.send(event),
        }
    }

    /// Puts an event between those that were told since, unless another watch has told it.
    fn tell_late(&mut self, at: Revision, event: Bytes) {
        let held = self.held.get_or_insert_default();
        let end = held.partition_point(|(revision, _)| *revision <= at);
        let mut same = held.range(..end).rev().take_while(|(revision, _)| *revision == at);
        if !same.any(|(_, known)| *known == event) {
            held.insert(end, (at, event));
        }
    }
}

fn event(at: Revision, kind: EventKind, path: Text) -> Bytes {
    let event = Event { kind, path };
    response(&Event::head(at.0), |out| event.write(out))
}
