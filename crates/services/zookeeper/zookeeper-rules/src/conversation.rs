//! One connection: its requests in order, and their answers in the same order.
//!
//! The host passes on the client's frames, and does what [`Conversation::advance`] asks for: most often to propose a
//! command. It may propose the same command again and again until it knows the outcome, because a copy has no effect.
//!
//! # Invariants
//! - At most one batch of writes is on its way. Requests that arrive meanwhile are the next one.
//! - A batch keeps its number, however often it is proposed.

mod batch;
mod reading;
mod refusal;
mod session;
mod watching;

use crate::hub::{Outlet, Responded, SharedHub};
use crate::traffic::Exchange;
use crate::watches::ConnectionId;
use crate::wire::{
    Auth, Buffer, ErrorCode, FRAME_BYTES_MAX, Field, Operation, PathVersion, Request, RequestHead,
    ResponseHead, SetData, Text, response,
};
use crate::{Options, SessionFault, answer};
use batch::Batch;
use bytes::{Buf, Bytes, BytesMut};
use session::{Attaching, Session};
use std::collections::VecDeque;
use std::sync::Arc;
use synod_consensus::Instant;
use synod_mvcc::{Applied, Command, Reader, SessionPassword};
use synod_znodes::Identity;

/// What the host has to do next. It calls [`Conversation::advance`] again once that is done, or has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// Pass on the next frame of the client.
    Listen,
    /// Propose [`Conversation::command`] until its outcome is known.
    Propose(By),
    /// Find out whether the state is up to date.
    Confirm,
    /// Wait until [`Outlet::wake`](crate::Outlet::wake) is called. Sessions may be due for a renewal, which is not urgent.
    Wait,
    /// Renew the sessions that are due without delay, and wait as for [`Step::Wait`].
    Renew,
    /// Find out whether the client is a user of the cluster: [`Conversation::login`].
    LogIn,
    /// Close the connection once everything is sent.
    End,
}

/// Whose rights decide on a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum By {
    /// The node itself acts.
    Node,
    /// The client acts.
    Client,
}

/// What the host has found out.
#[derive(Clone, Debug)]
pub enum Answer {
    /// The command was applied.
    Applied(Applied),
    /// The command was refused, and has no effect.
    Refused(ErrorCode),
    /// The state is up to date.
    Confirmed,
    /// The client has logged in, or remains who it is.
    LoggedIn,
}

/// When something happens.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// By the clock that never goes back.
    pub now: Instant,
    /// The time of day, in milliseconds since 1970.
    pub unix_ms: i64,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct Conversation {
    connection: ConnectionId,
    options: Arc<Options>,
    identities: Vec<Identity>,
    /// For a new session: its number and password.
    drawn: (i64, SessionPassword),
    /// What the client has sent, and when it arrived.
    frames: VecDeque<(Instant, Bytes)>,
    waiting_bytes: usize,
    /// How many of the next frames are judged alone, since a batch with them was refused.
    alone: usize,
    session: Option<Session>,
    state: State,
}

/// What the conversation waits for.
#[derive(Debug)]
enum State {
    /// The next frame.
    Ready,
    /// A session.
    Attaching(Attaching),
    /// The outcome of writes.
    Writing(Box<Batch>),
    /// A state that is up to date, for a request that needs it.
    Confirming(Asked, Request),
    /// Whether the client is a user.
    LoggingIn(Asked, Auth),
    /// The end of the session.
    Closing(Asked, Command),
    /// Nothing.
    Ended,
}

/// A request: its number, its operation, and when it arrived.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    /// The number that the client gave it.
    pub xid: i32,
    /// `None` if it opens a session, or is not understood.
    pub operation: Option<Operation>,
    /// When it arrived.
    pub at: Instant,
    /// Its length.
    pub bytes: usize,
}

/// The node as one connection sees it.
pub(crate) struct Node<'a, S> {
    pub(crate) hub: &'a S,
    /// The state that the connection sees.
    pub(crate) reader: &'a Reader,
    pub(crate) moment: Moment,
}

/// A request, or why there is none.
enum Decoded {
    Request(Request),
    Malformed,
    Unknown,
    /// Too short for the id that a response needs.
    Headless,
}

impl Conversation {
    /// A new connection. `identities` is what is known of the client: its address, and its certificate. `drawn` are
    /// random numbers above 0, for a new session.
    #[must_use]
    pub fn new(
        connection: ConnectionId,
        options: Arc<Options>,
        identities: Vec<Identity>,
        drawn: (i64, SessionPassword),
    ) -> Self {
        let (frames, waiting_bytes) = (VecDeque::new(), 0);
        let (session, state) = (None, State::Ready);
        Self {
            connection,
            options,
            identities,
            drawn,
            frames,
            waiting_bytes,
            alone: 0,
            session,
            state,
        }
    }

    /// Adds a frame of the client, without its length.
    pub fn receive(&mut self, now: Instant, frame: Bytes) {
        self.waiting_bytes += frame.len();
        self.frames.push_back((now, frame));
    }

    /// Whether the next frames should wait outside: enough for a full batch are here.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.waiting_bytes >= FRAME_BYTES_MAX
    }

    /// Whether the client has its session.
    #[must_use]
    pub fn has_session(&self) -> bool {
        self.session.is_some()
    }

    fn take_frame(&mut self) -> Option<(Instant, Bytes)> {
        let (at, frame) = self.frames.pop_front()?;
        self.waiting_bytes -= frame.len();
        self.alone = self.alone.saturating_sub(1);
        Some((at, frame))
    }

    /// Answers requests until something has to be done first. The host has taken the reader with
    /// [`Hub::begin`](crate::Hub::begin).
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn advance<S: SharedHub>(
        &mut self,
        hub: &S,
        reader: &Reader,
        moment: Moment,
    ) -> Result<Step, synod_mvcc::ReadError> {
        if hub.lock().is_overdue(self.connection, moment.now) {
            self.state = State::Ended;
        }
        let step = self.advance_while_held(&mut Node { hub, reader, moment });
        self.release(hub);
        step
    }

    /// Sends the events that came meanwhile, unless they belong between the answers of a batch.
    fn release<S: SharedHub>(&self, hub: &S) {
        if !matches!(self.state, State::Writing(_)) {
            hub.lock().release(self.connection, None);
        }
    }

    fn advance_while_held<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
    ) -> Result<Step, synod_mvcc::ReadError> {
        loop {
            match &mut self.state {
                State::Ready if node.hub.lock().is_full(self.connection) => return Ok(Step::Wait),
                State::Ready => match self.frames.front() {
                    None => return Ok(Step::Listen),
                    Some((at, frame)) if !self.is_covered(node, *at) => {
                        let is_ping =
                            matches!(decode(frame, *at).1, Decoded::Request(Request::Ping));
                        return Ok(if is_ping { Step::Wait } else { Step::Renew });
                    }
                    Some(_) => {
                        let (at, frame) = self.take_frame().expect("there is one");
                        self.handle(node, at, frame)?;
                    }
                },
                State::Attaching(attaching) => return Ok(attaching.step(node.moment.now)),
                State::Writing(_) => return Ok(Step::Propose(By::Client)),
                State::Confirming(..) => return Ok(Step::Confirm),
                State::LoggingIn(..) => return Ok(Step::LogIn),
                State::Closing(..) => return Ok(Step::Propose(By::Node)),
                State::Ended => {
                    node.hub.lock().close(self.connection);
                    return Ok(Step::End);
                }
            }
        }
    }

    /// Whether the session lasts for its whole timeout after a request that arrived at this time.
    fn is_covered<S: SharedHub>(&self, node: &Node<'_, S>, arrived: Instant) -> bool {
        node.hub.lock().covers(self.connection, arrived)
            || self.options.injected_fault == Some(SessionFault::RespondBeforeRenewal)
    }

    /// Reports the requests that were begun and get no response, because the connection ends.
    pub fn abandon<S: SharedHub>(&self, hub: &S) {
        let end = |asked| hub.lock().end_request(self.connection, asked, None);
        match &self.state {
            State::Attaching(attaching) => end(attaching.asked),
            State::Writing(batch) => batch.asked().for_each(end),
            State::Confirming(asked, _) | State::LoggingIn(asked, _) | State::Closing(asked, _) => {
                end(*asked);
            }
            State::Ready | State::Ended => {}
        }
    }

    /// The command to propose.
    #[must_use]
    pub fn command(&self) -> Option<&Command> {
        match &self.state {
            State::Attaching(attaching) => attaching.command(),
            State::Writing(batch) => Some(batch.command()),
            State::Closing(_, command) => Some(command),
            _ => None,
        }
    }

    /// The name and password with which a client may log in to the cluster.
    #[must_use]
    pub fn login(&self) -> Option<(&str, &str)> {
        let State::LoggingIn(_, auth) = &self.state else { return None };
        std::str::from_utf8(auth.data.as_deref()?).ok()?.split_once(':')
    }

    /// Takes what the host has found out. [`Conversation::advance`] goes on from there. Both take a new reader.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn answered<S: SharedHub>(
        &mut self,
        hub: &S,
        reader: &Reader,
        moment: Moment,
        found: Answer,
    ) -> Result<(), synod_mvcc::ReadError> {
        let taken = self.take(&mut Node { hub, reader, moment }, found);
        self.release(hub);
        taken
    }

    fn take<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
        found: Answer,
    ) -> Result<(), synod_mvcc::ReadError> {
        match (std::mem::replace(&mut self.state, State::Ready), found) {
            (State::Attaching(attaching), found) => self.attached(node, attaching, &found)?,
            (State::Writing(batch), found) => self.written(node, *batch, &found)?,
            (State::Confirming(asked, request), Answer::Confirmed) => {
                self.read(node, asked, &request)?;
            }
            (State::LoggingIn(asked, auth), _) => {
                self.identify(node, &auth);
                self.respond(node, asked, 0, Ok(BytesMut::new()));
            }
            (State::Closing(asked, _), _) => {
                self.acknowledge(node, asked);
                self.state = State::Ended;
            }
            // The host has answered another question.
            (state, _) => self.state = state,
        }
        Ok(())
    }

    fn handle<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
        at: Instant,
        frame: Bytes,
    ) -> Result<(), synod_mvcc::ReadError> {
        let Some(session) = &self.session else {
            self.connect(node, at, &frame)?;
            return Ok(());
        };
        let (asked, decoded) = decode(&frame, at);
        let request = match decoded {
            Decoded::Request(request) => request,
            Decoded::Malformed => {
                self.refuse(node, asked, ErrorCode::MarshallingError);
                return Ok(());
            }
            Decoded::Headless => {
                self.refuse(node, asked, ErrorCode::Unimplemented);
                self.state = State::Ended;
                return Ok(());
            }
            Decoded::Unknown => {
                self.refuse(node, asked, ErrorCode::Unimplemented);
                return Ok(());
            }
        };
        match request {
            Request::Ping => self.acknowledge(node, asked),
            Request::Close => {
                // The connection waits for its answer, and does not lose what it gives up.
                node.reader.tree_clients().disconnect(session.id, session.attachment);
                self.state = State::Closing(asked, session.end());
            }
            Request::Auth(auth) => self.authenticate(node, asked, auth),
            Request::Sasl(_) => {
                self.fail_login(node, &request);
                // The only error that has a body.
                let error = ErrorCode::AuthFailed.number();
                let head = ResponseHead { xid: asked.xid, zxid: node.reader.revision().0, error };
                let frame = response(&head, |out| Buffer::None.write(out));
                self.send(node, (asked, None), (head.zxid, error), frame);
            }
            Request::Sync(_) => self.state = State::Confirming(asked, request),
            request => match batch::asked(&request) {
                Some(first) => self.write(node, (asked, frame), request, first),
                None if self.options.reads_are_linearizable => {
                    self.state = State::Confirming(asked, request);
                }
                None => self.read(node, asked, &request)?,
            },
        }
        Ok(())
    }

    /// Takes what a client says about itself.
    fn authenticate<S: SharedHub>(&mut self, node: &mut Node<'_, S>, asked: Asked, auth: Auth) {
        match &auth.scheme.0[..] {
            // What is no user of the cluster may still be in access lists.
            b"digest" => self.state = State::LoggingIn(asked, auth),
            // The address is known already.
            b"ip" => self.respond(node, asked, 0, Ok(BytesMut::new())),
            _ => {
                self.fail_login(node, &Request::Auth(auth));
                self.respond(node, asked, 0, Err(ErrorCode::AuthFailed));
            }
        }
    }

    /// Ends the connection of a client whose way to log in is not supported.
    fn fail_login<S: SharedHub>(&mut self, node: &Node<'_, S>, request: &Request) {
        self.report_refusal(node, request, request);
        node.hub.lock().count_failed_login();
        self.state = State::Ended;
    }

    fn identify<S: SharedHub>(&mut self, node: &mut Node<'_, S>, auth: &Auth) {
        let digest = answer::digest(auth.data.as_deref().unwrap_or_default());
        let is_super = self.options.super_digest.as_ref() == Some(&digest);
        let identities = [is_super.then_some(Identity::Super), Some(Identity::Digest(digest))];
        for identity in identities.into_iter().flatten() {
            if !self.identities.contains(&identity) {
                self.identities.push(identity);
            }
        }
        node.hub.lock().identify(self.connection, &self.identities);
    }

    fn acknowledge<S: SharedHub>(&self, node: &mut Node<'_, S>, asked: Asked) {
        self.respond(node, asked, node.reader.revision().0, Ok(BytesMut::new()));
    }

    fn refuse<S: SharedHub>(&self, node: &mut Node<'_, S>, asked: Asked, error: ErrorCode) {
        self.respond(node, asked, node.reader.revision().0, Err(error));
    }

    /// Responds to a request about znodes. Every refusal for lack of a right passes here, except those within a multi.
    fn conclude<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        (asked, request): (Asked, &Request),
        zxid: i64,
        body: Result<BytesMut, ErrorCode>,
    ) {
        if body == Err(ErrorCode::NoAuth) {
            self.report_refusal(node, request, request);
        }
        self.report_usage(node, request, &body);
        self.respond_about(node, (asked, refusal::first_path(request)), zxid, body);
    }

    /// Tells the outlet of long lists, and of writes that expected a version.
    fn report_usage<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        request: &Request,
        body: &Result<BytesMut, ErrorCode>,
    ) {
        /// Shorter lists of children are not worth a lock of the hub.
        const LIST_BYTES_MIN: usize = 4 << 10;

        let report = |call: &dyn Fn(&S::Outlet)| node.hub.lock().outlet(self.connection).map(call);
        match (request, body) {
            (Request::GetChildren(asked) | Request::GetChildrenAndStat(asked), Ok(body))
                if body.len() >= LIST_BYTES_MIN =>
            {
                let children = (&body[..]).get_u32();
                report(&|outlet| outlet.listed(&asked.path.0, children.into(), body.len()));
            }
            (
                Request::SetData(SetData { path, version, .. })
                | Request::Delete(PathVersion { path, version }),
                Ok(_) | Err(ErrorCode::BadVersion),
            ) if *version != -1 => {
                report(&|outlet| outlet.compared(&path.0, body.is_ok()));
            }
            _ => {}
        }
    }

    fn respond<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        asked: Asked,
        zxid: i64,
        body: Result<BytesMut, ErrorCode>,
    ) {
        self.respond_about(node, (asked, None), zxid, body);
    }

    fn respond_about<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        (asked, path): (Asked, Option<&Bytes>),
        zxid: i64,
        body: Result<BytesMut, ErrorCode>,
    ) {
        let error = body.as_ref().err().map_or(0, |error| error.number());
        let head = ResponseHead { xid: asked.xid, zxid, error };
        let frame = response(&head, |out| out.extend_from_slice(&body.unwrap_or_default()));
        self.send(node, (asked, path), (zxid, error), frame);
    }

    fn send<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        (asked, path): (Asked, Option<&Bytes>),
        (zxid, error): (i64, i32),
        frame: Bytes,
    ) {
        let Asked { xid, operation, at: arrived, .. } = asked;
        let exchange = Exchange { operation, xid, zxid, arrived, answered: node.moment.now };
        let mut hub = node.hub.lock();
        hub.end_request(
            self.connection,
            asked,
            Some(Responded { error, bytes: frame.len(), path }),
        );
        hub.answer(self.connection, frame, exchange);
    }
}

fn decode(frame: &Bytes, at: Instant) -> (Asked, Decoded) {
    let mut fields = frame.clone();
    let Ok(head) = RequestHead::read(&mut fields) else {
        return (Asked { xid: 0, operation: None, at, bytes: frame.len() }, Decoded::Headless);
    };
    let operation = Operation::of(head.operation);
    let decoded = match operation {
        // A check is part of a multi.
        None | Some(Operation::Check) => Decoded::Unknown,
        Some(operation) => match Request::read(operation, &mut fields) {
            Ok(request) => Decoded::Request(request),
            Err(_) => Decoded::Malformed,
        },
    };
    (Asked { xid: head.xid, operation, at, bytes: frame.len() }, decoded)
}

/// The fields of an answer.
fn written(field: &impl Field) -> BytesMut {
    let mut out = BytesMut::new();
    field.write(&mut out);
    out
}

/// The path of a znode that may exist; nothing else has one. No path is that of the root.
fn checked(path: &Text) -> Option<&str> {
    if path.0.is_empty() {
        return Some("/");
    }
    synod_znodes::path::check(&path.0).ok()
}
