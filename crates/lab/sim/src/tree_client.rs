//! A client of the tree: it sends requests without waiting for their answers, and moves between stores.
//!
//! # What it checks
//! - Its requests take effect in their order, each once: nobody else writes its counter.
//! - What it is shown never gets older, also on another store.
//! - It gets the event of a change before any answer that shows the change.
//! - Its session lives while it hears from its store, and for its whole timeout after each request that got a response.

use crate::network::StoreIndex;
use crate::random::Random;
use crate::time::{MILLISECOND, Micros};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use synod_zookeeper_rules::wire::{
    Acl, ConnectRequest, ConnectResponse, Create, DataAndStat, ErrorCode, Event, EventKind, Field,
    PathAndStat, PathVersion, Request, RequestHead, ResponseHead, SetData, SetWatches, Stat, Text,
    WatchedPath, read_all,
};
use synod_zookeeper_rules::{ConnectionId, Conversation, Outlet};

/// What a store sends to a client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Line(Rc<Sent>);

#[derive(Debug, Default)]
struct Sent {
    frames: RefCell<Vec<Bytes>>,
    is_closed: Cell<bool>,
}

impl Outlet for Line {
    fn send(&self, frame: Bytes) {
        if !self.0.is_closed.get() {
            self.0.frames.borrow_mut().push(frame);
        }
    }

    fn close(&self) {
        self.0.is_closed.set(true);
    }

    fn wake(&self) {
        // The simulator looks at waiting conversations from time to time.
    }

    fn is_full(&self) -> bool {
        false
    }

    fn may_read(&self, _path: &str) -> bool {
        true
    }
}

/// A connection to a store.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) place: StoreIndex,
    pub(crate) incarnation: u64,
    pub(crate) id: ConnectionId,
    pub(crate) conversation: Conversation,
    pub(crate) line: Line,
    /// Whether an answer for the conversation is on its way.
    pub(crate) is_busy: bool,
    /// Whether the client has its session.
    is_open: bool,
}

impl Connection {
    pub(crate) fn new(
        (place, incarnation): (StoreIndex, u64),
        id: ConnectionId,
        conversation: Conversation,
        line: Line,
    ) -> Self {
        Self { place, incarnation, id, conversation, line, is_busy: false, is_open: false }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.line.0.is_closed.get()
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct TreeClient {
    number: usize,
    pub(crate) random: Random,
    pub(crate) connection: Option<Connection>,
    /// How many connections there were.
    pub(crate) connections: u64,
    session: Option<(i64, Bytes)>,
    last_xid: i32,
    last_zxid: i64,
    /// When it sent its last frames.
    now: Micros,
    /// Requests without a response, and when they were sent.
    waiting: VecDeque<(i32, Asked, Micros)>,
    /// What it may rely on, for its last session.
    pub(crate) promise: Option<Promise>,
    /// When its last session expired, if it has.
    pub(crate) expired: Option<Micros>,
    /// Whether its last pause was a long one.
    pub(crate) was_silent: bool,
    /// The last number that was written to the counter with an answer, and the last one that was sent.
    counter: (i64, i64),
    /// Whether both are the same again after a lost connection.
    is_certain: bool,
    /// Whether the ephemeral znode of the session exists.
    has_ephemeral: bool,
    /// The transaction of the shared znode that the client watches.
    watched: Option<i64>,
    /// Sequential znodes that it created, to delete them again.
    numbered: Vec<String>,
}

/// For how long a session must live.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Promise {
    pub(crate) session: i64,
    /// When the last request that got a response was sent.
    pub(crate) asked: Micros,
    /// In microseconds.
    pub(crate) timeout: u64,
}

/// What a request should do.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Asked {
    /// Create a znode that all need, or that the client already has.
    Prepare,
    /// Find out what the counter is after a lost connection.
    Recover,
    /// Write the counter.
    Count(i64),
    /// Read the counter.
    Read(i64),
    /// Create a sequential znode.
    Number,
    /// Delete one.
    Forget,
    /// Create the ephemeral znode.
    Appear,
    /// Find the ephemeral znode.
    Find,
    /// Write the shared znode.
    Share,
    /// Read the shared znode, and watch it or not.
    Watch(bool),
    /// Set the watch of an earlier connection.
    WatchAgain,
}

/// The znode that all clients write and watch.
const SHARED: &str = "/shared";
/// The parent of sequential znodes.
const QUEUE: &str = "/queue";

impl TreeClient {
    pub(crate) fn new(number: usize, random: Random) -> Self {
        Self {
            number,
            random,
            connection: None,
            connections: 0,
            session: None,
            last_xid: 0,
            last_zxid: 0,
            now: Micros(0),
            waiting: VecDeque::new(),
            promise: None,
            expired: None,
            was_silent: false,
            counter: (0, 0),
            is_certain: false,
            has_ephemeral: false,
            watched: None,
            numbered: Vec::new(),
        }
    }

    fn counter_path(&self) -> String {
        format!("/counter{}", self.number)
    }

    fn ephemeral_path(&self) -> String {
        format!("/ephemeral{}", self.number)
    }

    /// The first frame of a connection.
    pub(crate) fn hello(&mut self, now: Micros) -> Bytes {
        self.now = now;
        let (session, password) = match &self.session {
            Some((session, password)) => (*session, password.clone()),
            None => (0, Bytes::from_static(&[0; 16])),
        };
        self.is_certain = false;
        self.waiting.clear();
        written(&ConnectRequest {
            protocol: 0,
            last_zxid: self.last_zxid,
            timeout_ms: 1000 * i32::from(self.random.next() as u8 % 16),
            session,
            password: Some(password),
            read_only: Some(false),
        })
    }

    /// Forgets the connection. What was sent may have happened or not.
    pub(crate) fn disconnect(&mut self) -> Option<Connection> {
        self.connection.take()
    }

    /// The next requests.
    pub(crate) fn requests(&mut self, now: Micros) -> Vec<Bytes> {
        if !self.connection.as_ref().is_some_and(|it| it.is_open) {
            return Vec::new();
        }
        self.now = now;
        if !self.is_certain {
            // Once, until it is answered.
            if self.waiting.is_empty() {
                return self.recover();
            }
            return Vec::new();
        }
        let count = self.random.between(1, 8);
        (0..count).map(|_| self.draw()).collect()
    }

    fn recover(&mut self) -> Vec<Bytes> {
        let mut frames = Vec::new();
        for path in [QUEUE.to_owned(), SHARED.to_owned(), self.counter_path()] {
            frames.push(self.ask(Asked::Prepare, &create(&path, "0", 0)));
        }
        if self.watched.is_some() {
            let data = vec![Text::from(SHARED)];
            let last_zxid = self.last_zxid;
            let watches = SetWatches { last_zxid, data, ..SetWatches::default() };
            frames.push(self.ask(Asked::WatchAgain, &Request::SetWatches(watches)));
        }
        let counter = get(&self.counter_path(), false);
        frames.push(self.ask(Asked::Recover, &counter));
        if !self.has_ephemeral {
            let ephemeral = create(&self.ephemeral_path(), "", 1);
            frames.push(self.ask(Asked::Appear, &ephemeral));
        }
        frames
    }

    fn draw(&mut self) -> Bytes {
        let drawn = self.random.below(10);
        // Some clients only read. A write that is on its way ends the connection when a snapshot overtakes it, and so hides
        // what watches miss.
        let only_reads = self.number % 3 == 2;
        match if only_reads { [3, 6, 8][drawn as usize % 3] } else { drawn } {
            0..3 => {
                self.counter.1 += 1;
                let next = self.counter.1;
                let data = Some(Bytes::from(next.to_string()));
                let version = i32::try_from(next - 1).expect("runs are short");
                let path = self.counter_path().as_str().into();
                self.ask(Asked::Count(next), &Request::SetData(SetData { path, data, version }))
            }
            3 => {
                let request = get(&self.counter_path(), false);
                self.ask(Asked::Read(self.counter.1), &request)
            }
            4 => self.ask(Asked::Number, &create(&format!("{QUEUE}/n-"), "", 2)),
            5 => match self.numbered.pop() {
                Some(path) => {
                    let request =
                        Request::Delete(PathVersion { path: path.as_str().into(), version: -1 });
                    self.ask(Asked::Forget, &request)
                }
                None => self.ask(Asked::Number, &create(&format!("{QUEUE}/n-"), "", 2)),
            },
            6 => {
                let path = self.ephemeral_path().as_str().into();
                self.ask(Asked::Find, &Request::Exists(WatchedPath { path, watch: false }))
            }
            7 => {
                let data = Some(Bytes::from(self.number.to_string()));
                let request = SetData { path: SHARED.into(), data, version: -1 };
                self.ask(Asked::Share, &Request::SetData(request))
            }
            _ => {
                let watch = self.random.one_in(2);
                self.ask(Asked::Watch(watch), &get(SHARED, watch))
            }
        }
    }

    fn ask(&mut self, asked: Asked, request: &Request) -> Bytes {
        self.last_xid += 1;
        let xid = if asked == Asked::WatchAgain { -8 } else { self.last_xid };
        self.waiting.push_back((xid, asked, self.now));
        let mut out = bytes::BytesMut::new();
        RequestHead { xid, operation: request.operation().number() }.write(&mut out);
        request.write(&mut out);
        out.freeze()
    }

    /// Takes what the store has sent. Returns what is wrong with it.
    pub(crate) fn listen(&mut self, names: &mut dyn FnMut(&str) -> bool) -> Result<(), String> {
        let Some(connection) = &mut self.connection else { return Ok(()) };
        let frames = connection.line.0.frames.take();
        for frame in frames {
            // Behind its length.
            let mut fields = frame.slice(4..);
            let is_open = self.connection.as_ref().is_some_and(|it| it.is_open);
            if !is_open {
                self.greeted(&fields)?;
                continue;
            }
            let head = ResponseHead::read(&mut fields).map_err(|_| "a frame without a head")?;
            if head.zxid < self.last_zxid {
                return Err(format!(
                    "{head:?} is older than what the client saw: {}",
                    self.last_zxid
                ));
            }
            self.last_zxid = head.zxid;
            if head.xid == -1 {
                self.told(&fields)?;
                continue;
            }
            let Some((xid, asked, sent)) = self.waiting.pop_front() else {
                return Err(format!("{head:?} answers nothing"));
            };
            if xid != head.xid {
                return Err(format!("{head:?} answers request {xid}"));
            }
            if let Some(promise) = &mut self.promise {
                promise.asked = sent;
            }
            self.answered(asked, &head, &fields, names)?;
        }
        Ok(())
    }

    fn greeted(&mut self, fields: &Bytes) -> Result<(), String> {
        let greeting: ConnectResponse = read_all(fields).map_err(|_| "a bad greeting")?;
        if greeting.session == 0 {
            self.session = None;
            self.has_ephemeral = false;
            self.watched = None;
            return Ok(());
        }
        if self.promise.is_none_or(|promise| promise.session != greeting.session) {
            self.expired = None;
        }
        let timeout = u64::from(greeting.timeout_ms.unsigned_abs()) * MILLISECOND;
        self.promise = Some(Promise { session: greeting.session, asked: self.now, timeout });
        let password = greeting.password.unwrap_or_default();
        self.session = Some((greeting.session, password));
        if let Some(connection) = &mut self.connection {
            connection.is_open = true;
        }
        Ok(())
    }

    fn told(&mut self, fields: &Bytes) -> Result<(), String> {
        let event: Event = read_all(fields).map_err(|_| "a bad event")?;
        if event.kind != EventKind::DataChanged || event.path != SHARED.into() {
            return Err(format!("nobody asked for {event:?}"));
        }
        if self.watched.take().is_none() {
            return Err(format!("{event:?} comes without a watch"));
        }
        Ok(())
    }

    fn answered(
        &mut self,
        asked: Asked,
        head: &ResponseHead,
        fields: &Bytes,
        names: &mut dyn FnMut(&str) -> bool,
    ) -> Result<(), String> {
        let error = ErrorCode::of(head.error);
        let wrong =
            || format!("{asked:?} of client {} is answered by {head:?} {fields:?}", self.number);
        let counted = || {
            let found: DataAndStat = read_all(fields).map_err(|_| wrong())?;
            let text = String::from_utf8_lossy(&found.data.unwrap_or_default()).into_owned();
            let counted: i64 = text.parse().map_err(|_| wrong())?;
            // Each write adds one, to the number and to the version.
            if i64::from(found.stat.version) == counted { Ok(counted) } else { Err(wrong()) }
        };
        match &asked {
            Asked::Prepare if matches!(error, None | Some(ErrorCode::NodeExists)) => {}
            Asked::Recover if error.is_none() => {
                let counted = counted()?;
                let (acknowledged, sent) = self.counter;
                if !(acknowledged..=sent).contains(&counted) {
                    return Err(format!("{}, after {:?}", wrong(), self.counter));
                }
                self.counter = (counted, counted);
                self.is_certain = true;
            }
            Asked::Count(next) if error.is_none() => self.counter.0 = *next,
            Asked::Read(expected) if error.is_none() && counted()? == *expected => {}
            Asked::Number if error.is_none() => {
                let created: PathAndStat = read_all(fields).map_err(|_| wrong())?;
                let path = String::from_utf8_lossy(&created.path.0).into_owned();
                if !names(&path) {
                    return Err(format!("{path} was given twice"));
                }
                self.numbered.push(path);
            }
            Asked::Forget if error.is_none() => {}
            Asked::Appear if matches!(error, None | Some(ErrorCode::NodeExists)) => {
                self.has_ephemeral = true;
            }
            Asked::Find if error.is_none() => {
                let stat: Stat = read_all(fields).map_err(|_| wrong())?;
                if Some(stat.ephemeral_owner) != self.session.as_ref().map(|session| session.0) {
                    return Err(wrong());
                }
            }
            Asked::Share | Asked::WatchAgain if error.is_none() => {}
            Asked::Watch(watch) if error.is_none() => {
                let found: DataAndStat = read_all(fields).map_err(|_| wrong())?;
                let now = found.stat.modified_zxid;
                if self.watched.is_some_and(|before| before < now) {
                    return Err(format!(
                        "{SHARED} changed at {now}, and no event told client {}",
                        self.number
                    ));
                }
                if *watch {
                    self.watched = Some(now);
                }
            }
            _ => return Err(wrong()),
        }
        Ok(())
    }
}

fn written(field: &impl Field) -> Bytes {
    let mut out = bytes::BytesMut::new();
    field.write(&mut out);
    out.freeze()
}

fn create(path: &str, data: &'static str, flags: i32) -> Request {
    let data = Some(Bytes::from_static(data.as_bytes()));
    let acl = vec![Acl { permissions: 31, scheme: "world".into(), id: "anyone".into() }];
    Request::CreateAndStat(Create { path: path.into(), data, acl, flags })
}

fn get(path: &str, watch: bool) -> Request {
    Request::GetData(WatchedPath { path: path.into(), watch })
}
