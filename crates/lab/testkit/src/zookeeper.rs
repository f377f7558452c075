//! A low-level ZooKeeper client: the test chooses every request.

use bytes::{Bytes, BytesMut};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use synod_zookeeper_rules::wire::{
    Acl, ConnectRequest, ConnectResponse, Create, ErrorCode, Event, EventKind, Field, Path,
    PathAndStat, PathVersion, Request, RequestHead, ResponseHead, SetData, Stat, WatchedPath,
    frame, read_all,
};

/// An answer: its head, and the fields behind it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Answer {
    /// The xid, the zxid and the error.
    pub head: ResponseHead,
    /// The encoded fields.
    pub body: Bytes,
}

impl Answer {
    /// The fields of an answer without an error.
    pub fn fields<T: Field>(&self) -> T {
        assert_eq!(self.head.error, 0, "{self:?}");
        read_all(&self.body).unwrap()
    }

    /// The error, if the request failed.
    pub fn error(&self) -> Option<ErrorCode> {
        ErrorCode::of(self.head.error)
    }
}

/// A connection, with a session or without one.
pub struct Client {
    /// The connection.
    pub socket: TcpStream,
    /// The response to the handshake.
    pub session: ConnectResponse,
    /// Events that arrived before an answer.
    pub events: Vec<(i64, EventKind, String)>,
    last_xid: i32,
}

impl Client {
    /// Connects, and begins a session.
    pub fn new(address: SocketAddr) -> Self {
        let asked = ConnectRequest {
            timeout_ms: 10_000,
            password: Some(Bytes::from_static(&[0; 16])),
            read_only: Some(false),
            ..ConnectRequest::default()
        };
        Self::connect(address, &asked)
    }

    /// Connects with this handshake.
    pub fn connect(address: SocketAddr, asked: &ConnectRequest) -> Self {
        let mut client = Self::open(address);
        client.send_frame(&frame(|out| asked.write(out)));
        client.session = read_all(&client.read_frame().unwrap()).unwrap();
        client
    }

    /// Connects, and sends nothing.
    pub fn open(address: SocketAddr) -> Self {
        let socket = TcpStream::connect(address).unwrap();
        socket.set_nodelay(true).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        Self { socket, session: ConnectResponse::default(), events: Vec::new(), last_xid: 0 }
    }

    /// Sends a frame that begins with its length.
    pub fn send_frame(&mut self, frame: &[u8]) {
        self.socket.write_all(frame).unwrap();
    }

    /// Reads the next frame, without its length.
    pub fn read_frame(&mut self) -> io::Result<Bytes> {
        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        let mut frame = BytesMut::zeroed(u32::from_be_bytes(length) as usize);
        self.socket.read_exact(&mut frame)?;
        Ok(frame.freeze())
    }

    /// Whether the server closes the connection without a further frame.
    pub fn is_closed(&mut self) -> bool {
        match self.read_frame() {
            Ok(_) => false,
            Err(error) => {
                !matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
            }
        }
    }

    /// Sends a request without waiting.
    pub fn send(&mut self, request: &Request) -> i32 {
        self.last_xid += 1;
        let xid = match request {
            Request::Ping => -2,
            Request::Auth(_) => -4,
            Request::SetWatches(_) | Request::SetWatchesAndPersistent(..) => -8,
            _ => self.last_xid,
        };
        self.send_raw(xid, request.operation().number(), |out| request.write(out));
        xid
    }

    /// Sends a request with any head and body, without waiting.
    pub fn send_raw(&mut self, xid: i32, operation: i32, write: impl FnOnce(&mut BytesMut)) {
        let frame = frame(|out| {
            RequestHead { xid, operation }.write(out);
            write(out);
        });
        self.send_frame(&frame);
    }

    /// The next answer. Events before it are kept.
    pub fn receive(&mut self) -> io::Result<Answer> {
        loop {
            let mut frame = self.read_frame()?;
            let head = ResponseHead::read(&mut frame).unwrap();
            if head.xid != -1 {
                return Ok(Answer { head, body: frame });
            }
            let event = Event::read(&mut frame).unwrap();
            let path = String::from_utf8(event.path.0.to_vec()).unwrap();
            self.events.push((head.zxid, event.kind, path));
        }
    }

    /// Sends a request and returns its answer.
    pub fn ask(&mut self, request: &Request) -> Answer {
        let xid = self.send(request);
        let answer = self.receive().unwrap();
        assert_eq!(answer.head.xid, xid, "answers come in order");
        answer
    }

    /// The events since the last call.
    pub fn take_events_with_zxids(&mut self) -> Vec<(i64, EventKind, String)> {
        self.ask(&exists("/", false));
        std::mem::take(&mut self.events)
    }

    /// The events since the last call, without their transactions.
    pub fn take_events(&mut self) -> Vec<(EventKind, String)> {
        let events = self.take_events_with_zxids().into_iter();
        events.map(|(_, kind, path)| (kind, path)).collect()
    }

    /// Creates a znode that anyone may use.
    pub fn create(&mut self, path: &str, data: &str, flags: i32) -> Answer {
        self.ask(&create(path, data, flags))
    }

    /// Returns the metadata of a znode that exists.
    pub fn stat(&mut self, path: &str) -> Stat {
        self.ask(&exists(path, false)).fields()
    }
}

/// The ACL that allows everything to anyone.
pub fn anyone() -> Vec<Acl> {
    vec![Acl { permissions: 31, scheme: "world".into(), id: "anyone".into() }]
}

/// A request to create a znode that anyone may use.
pub fn create(path: &str, data: &str, flags: i32) -> Request {
    let data = Some(Bytes::copy_from_slice(data.as_bytes()));
    Request::CreateAndStat(Create { path: path.into(), data, acl: anyone(), flags })
}

/// The path in the response to [`create`].
pub fn created(answer: &Answer) -> String {
    let PathAndStat { path, .. } = answer.fields();
    String::from_utf8(path.0.to_vec()).unwrap()
}

/// A request for a znode's metadata.
pub fn exists(path: &str, watch: bool) -> Request {
    Request::Exists(WatchedPath { path: path.into(), watch })
}

/// A request for a znode's data.
pub fn get(path: &str, watch: bool) -> Request {
    Request::GetData(WatchedPath { path: path.into(), watch })
}

/// A request for the names of a znode's children.
pub fn children(path: &str, watch: bool) -> Request {
    Request::GetChildren(WatchedPath { path: path.into(), watch })
}

/// A request to replace a znode's data.
pub fn set(path: &str, data: &str, version: i32) -> Request {
    let data = Some(Bytes::copy_from_slice(data.as_bytes()));
    Request::SetData(SetData { path: path.into(), data, version })
}

/// A request to delete a znode.
pub fn delete(path: &str, version: i32) -> Request {
    Request::Delete(PathVersion { path: path.into(), version })
}

/// A check of a znode's version, for a multi request.
pub fn check(path: &str, version: i32) -> Request {
    Request::Check(PathVersion { path: path.into(), version })
}

/// The body of a request that has only a path.
pub fn path(path: &str) -> Path {
    Path { path: path.into() }
}

/// A number that no client has ever used for an operation.
pub const UNKNOWN: i32 = 99;
