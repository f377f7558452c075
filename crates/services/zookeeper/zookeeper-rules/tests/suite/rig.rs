//! A node without a cluster: what a conversation proposes is applied when the test says so.

use bytes::{Bytes, BytesMut};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use synod_consensus::{Ballot, Entry, EntryKind, GroupId, Instant, LogIndex, Origin};
use synod_mvcc::{Applied, Command, KeySpace, Reader, Renewals};
use synod_storage::MemoryEngine;
use synod_zookeeper_rules::wire::{
    Acl, ConnectRequest, Create, ErrorCode, Event, Field, Request, RequestHead, ResponseHead,
    SetData, WatchedPath,
};
use synod_zookeeper_rules::{
    Answer, ConnectionId, Conversation, Hub, Moment, Options, Outlet, Step,
};

const GROUP: GroupId = GroupId::DEFAULT;

/// What a client gets.
#[derive(Clone, Default)]
pub(crate) struct Line(Rc<Sent>);

#[derive(Default)]
struct Sent {
    frames: RefCell<Vec<Bytes>>,
    is_closed: Cell<bool>,
}

impl Outlet for Line {
    fn send(&self, frame: Bytes) {
        self.0.frames.borrow_mut().push(frame);
    }

    fn close(&self) {
        self.0.is_closed.set(true);
    }

    fn wake(&self) {}

    fn is_full(&self) -> bool {
        false
    }

    fn may_read(&self, _path: &str) -> bool {
        true
    }
}

pub(crate) struct Node {
    engine: Arc<MemoryEngine>,
    pub(crate) space: KeySpace,
    pub(crate) hub: RefCell<Hub<Line>>,
    pub(crate) seconds: u64,
}

pub(crate) struct Client {
    id: ConnectionId,
    conversation: Conversation,
    line: Line,
    xid: i32,
}

impl Node {
    pub(crate) fn new() -> Self {
        let engine = Arc::new(MemoryEngine::new());
        let space = KeySpace::open(Arc::clone(&engine) as _, GROUP, 0).unwrap();
        let mut node = Self { engine, space, hub: RefCell::default(), seconds: 1 };
        node.apply(&Command::FoundTree { time_ms: 1 });
        node
    }

    pub(crate) fn apply(&mut self, command: &Command) -> Applied {
        let applied = self.space.apply(&Entry {
            index: LogIndex(self.space.applied().0 + 1),
            ballot: Ballot::ZERO,
            origin: Origin::default(),
            kind: EntryKind::Command,
            payload: command.encode(),
        });
        self.hub.borrow_mut().advance(&self.space.reader());
        applied.unwrap().unwrap()
    }

    fn begin(&self, connection: ConnectionId) -> Reader {
        let reader = self.space.reader();
        self.hub.borrow_mut().begin(connection, &reader);
        reader
    }

    fn moment(&self) -> Moment {
        Moment { now: Instant(self.seconds * 1_000_000), unix_ms: 5 }
    }

    /// Goes on from the state of another node, as after a snapshot.
    pub(crate) fn replace_state(&mut self, other: &Self) {
        self.engine = Arc::clone(&other.engine);
        self.space = KeySpace::open(Arc::clone(&self.engine) as _, GROUP, 0).unwrap();
        self.hub.borrow_mut().advance(&self.space.reader());
    }

    pub(crate) fn close_overdue(&self) {
        self.hub.borrow_mut().close_overdue(self.moment().now);
    }

    /// Reports whether there is a leader, and returns whether the node serves.
    pub(crate) fn observe_leader(&self, is_known: bool, options: &Options) -> bool {
        let (mut hub, now) = (self.hub.borrow_mut(), self.moment().now);
        let serves = hub.observe_leader(is_known, now, options);
        hub.close_leaderless(now, options);
        serves
    }

    /// Reports a renewal that begins now.
    pub(crate) fn renew(&mut self) {
        let now = self.moment().now;
        let renewed = self.hub.borrow_mut().sessions_to_renew().into_iter().collect();
        self.hub.borrow_mut().renewed(now, &Renewals { renewed, ..Renewals::default() });
    }

    /// A client with a session.
    pub(crate) fn client(&mut self, number: i64) -> Client {
        let line = Line::default();
        let id = self.hub.borrow_mut().connect(line.clone(), ([127, 0, 0, 1], 1).into());
        let drawn = (number, [1; 16]);
        let conversation = Conversation::new(id, Arc::new(Options::default()), Vec::new(), drawn);
        let mut client = Client { id, conversation, line, xid: 0 };
        let hello = ConnectRequest { timeout_ms: 12_000, ..ConnectRequest::default() };
        let mut frame = BytesMut::new();
        hello.write(&mut frame);
        client.conversation.receive(self.moment().now, frame.freeze());
        assert!(matches!(client.advance(self), Step::Propose(_)));
        client.apply(self);
        client.line.0.frames.take();
        client
    }
}

impl Client {
    pub(crate) fn send(&mut self, node: &mut Node, request: &Request) {
        self.xid += 1;
        let mut frame = BytesMut::new();
        RequestHead { xid: self.xid, operation: request.operation().number() }.write(&mut frame);
        request.write(&mut frame);
        let now = node.moment().now;
        node.hub.borrow_mut().heard(self.id, 1, now);
        self.conversation.receive(now, frame.freeze());
    }

    pub(crate) fn advance(&mut self, node: &mut Node) -> Step {
        let reader = self.begin(node);
        self.advance_from(node, &reader)
    }

    /// Takes the state for the next requests.
    pub(crate) fn begin(&self, node: &Node) -> Reader {
        node.begin(self.id)
    }

    /// Goes on from a state that may no longer be the newest.
    pub(crate) fn advance_from(&mut self, node: &Node, reader: &Reader) -> Step {
        let moment = node.moment();
        self.conversation.advance(&node.hub, reader, moment).unwrap()
    }

    /// Applies what the conversation proposes, and goes on.
    pub(crate) fn apply(&mut self, node: &mut Node) -> Step {
        let applied = node.apply(&self.conversation.command().unwrap().clone());
        self.answer(node, Answer::Applied(applied))
    }

    /// Refuses what the conversation proposes, and goes on.
    pub(crate) fn refuse(&mut self, node: &mut Node) -> Step {
        self.answer(node, Answer::Refused(ErrorCode::NoAuth))
    }

    fn answer(&mut self, node: &mut Node, found: Answer) -> Step {
        let (reader, moment) = (node.begin(self.id), node.moment());
        self.conversation.answered(&node.hub, &reader, moment, found).unwrap();
        self.advance(node)
    }

    /// Sends a request, and does all that it needs.
    pub(crate) fn ask(&mut self, node: &mut Node, request: &Request) {
        self.send(node, request);
        while let Step::Propose(_) = self.advance(node) {
            self.apply(node);
        }
    }

    pub(crate) fn command(&self) -> Command {
        self.conversation.command().unwrap().clone()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.line.0.is_closed.get()
    }

    /// What arrived since the last call: answers by their number, events by their path.
    pub(crate) fn heard(&self) -> Vec<String> {
        let frames = self.line.0.frames.take();
        let mut last = 0;
        let text = |frame: Bytes| {
            let mut fields = frame.slice(4..);
            let head = ResponseHead::read(&mut fields).unwrap();
            assert!(head.zxid >= last, "transactions never go back");
            last = head.zxid;
            match head.xid {
                -1 => {
                    let Event { kind, path } = Event::read(&mut fields).unwrap();
                    format!("{kind:?} {}", String::from_utf8_lossy(&path.0))
                }
                xid if head.error == 0 => format!("answer {xid}"),
                xid => format!("answer {xid}: {}", head.error),
            }
        };
        frames.into_iter().map(text).collect()
    }
}

pub(crate) const TIMEOUT: Duration = Duration::from_secs(12);

pub(crate) fn create(path: &str) -> Request {
    let acl = vec![Acl { permissions: 31, scheme: "world".into(), id: "anyone".into() }];
    Request::Create(Create { path: path.into(), acl, ..Create::default() })
}

pub(crate) fn set(path: &str) -> Request {
    Request::SetData(SetData { path: path.into(), data: None, version: -1 })
}

pub(crate) fn get(path: &str, watch: bool) -> Request {
    Request::GetData(WatchedPath { path: path.into(), watch })
}
