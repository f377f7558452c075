//! Znodes through ZooKeeper's protocol. A client keeps its session when it moves to another member.

use super::{Client, TIMEOUT};
use crate::cluster::ZOOKEEPER_PORT;
use crate::failure::{Attempt, Failure};
use bytes::Bytes;
use std::cell::{Cell, RefCell};
use std::time::Duration;
use synod_zookeeper_rules::wire::{
    Acl, ConnectRequest, ConnectResponse, Create, DataAndStat, ErrorCode, Field, Path, PathVersion,
    Request, RequestHead, ResponseHead, Text, WatchedPath, frame, read_all,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(6);

/// The error of a handshake whose session has ended.
pub(crate) const EXPIRED: &str = "the session has expired";

pub(crate) const ANY_VERSION: i32 = -1;

/// The errors after which ZooKeeper's clients know that nothing was done.
const REFUSALS: [ErrorCode; 4] =
    [ErrorCode::NoNode, ErrorCode::NodeExists, ErrorCode::BadVersion, ErrorCode::NotEmpty];

/// A client's session, and its idle connection.
#[derive(Default)]
pub(super) struct Attachment {
    socket: RefCell<Option<TcpStream>>,
    session: RefCell<ConnectResponse>,
    last_zxid: Cell<i64>,
    last_xid: Cell<i32>,
}

impl Attachment {
    pub(super) fn disconnect(&self) {
        self.socket.take();
    }

    async fn connect(&self, address: String) -> Attempt<TcpStream> {
        let ConnectResponse { session, password, .. } = self.session.borrow().clone();
        let request = ConnectRequest {
            last_zxid: self.last_zxid.get(),
            timeout_ms: SESSION_TIMEOUT.as_millis() as i32,
            session,
            password: password.or(Some(Bytes::from_static(&[0; 16]))),
            read_only: Some(false),
            ..ConnectRequest::default()
        };
        let mut socket = TcpStream::connect(address).await?;
        socket.write_all(&frame(|out| request.write(out))).await?;
        let response: ConnectResponse = parse(&read_frame(&mut socket).await?);
        if response.timeout_ms <= 0 {
            self.session.take();
            return Err(Failure::NotDone(EXPIRED.to_owned()));
        }
        self.session.replace(response);
        Ok(socket)
    }

    async fn exchange(&self, socket: &mut TcpStream, request: &Request) -> Attempt<(i32, Bytes)> {
        self.last_xid.update(|xid| xid + 1);
        let head =
            RequestHead { xid: self.last_xid.get(), operation: request.operation().number() };
        let bytes = frame(|out| {
            head.write(out);
            request.write(out);
        });
        socket.write_all(&bytes).await?;
        let mut body = read_frame(socket).await?;
        let ResponseHead { xid, zxid, error } =
            ResponseHead::read(&mut body).expect("it has a head");
        require!(History, xid == head.xid, "request {} gets the response {xid}", head.xid);
        let last = self.last_zxid.get();
        require!(History, zxid <= 0 || zxid >= last, "a session sees zxid {zxid} after {last}");
        self.last_zxid.set(last.max(zxid));
        Ok((error, body))
    }
}

async fn read_frame(socket: &mut TcpStream) -> Attempt<Bytes> {
    let mut frame = vec![0; socket.read_u32().await? as usize];
    socket.read_exact(&mut frame).await?;
    Ok(frame.into())
}

fn parse<T: Field>(body: &Bytes) -> T {
    read_all(body).expect("a response is well-formed")
}

/// Returns the body of the response.
pub(crate) async fn send(client: &Client, request: &Request) -> Attempt<Bytes> {
    let attachment = &client.zookeeper;
    let mut socket = match attachment.socket.take() {
        Some(socket) => socket,
        None => {
            let connecting = attachment.connect(client.node().address(ZOOKEEPER_PORT));
            timeout(SESSION_TIMEOUT / 2, connecting).await??
        }
    };
    let (error, body) = timeout(TIMEOUT, attachment.exchange(&mut socket, request)).await??;
    attachment.socket.replace(Some(socket));
    match ErrorCode::of(error) {
        None => Ok(body),
        Some(code) if REFUSALS.contains(&code) => Err(Failure::NotDone(code.name().to_owned())),
        Some(code) => Err(Failure::unknown(code.name())),
    }
}

/// The id of the client's session; 0 if it has none.
pub(crate) fn session_id(client: &Client) -> i64 {
    client.zookeeper.session.borrow().session
}

/// Leaves the session to expire.
pub(crate) fn abandon_session(client: &Client) {
    client.zookeeper.disconnect();
    client.zookeeper.session.take();
}

pub(crate) async fn create(
    client: &Client,
    path: &str,
    data: Bytes,
    is_ephemeral: bool,
) -> Attempt {
    let acl = vec![Acl { permissions: 31, scheme: "world".into(), id: "anyone".into() }];
    let create = Create { path: path.into(), data: Some(data), acl, flags: is_ephemeral.into() };
    send(client, &Request::Create(create)).await.map(drop)
}

/// After this, the client reads at least what was written before.
pub(crate) async fn sync(client: &Client) -> Attempt {
    send(client, &Request::Sync(Path { path: "/".into() })).await.map(drop)
}

pub(crate) async fn get(client: &Client, path: &str) -> Attempt<Option<DataAndStat>> {
    match send(client, &Request::GetData(WatchedPath { path: path.into(), watch: false })).await {
        Ok(body) => Ok(Some(parse(&body))),
        Err(failure) if failure.says(ErrorCode::NoNode.name()) => Ok(None),
        Err(failure) => Err(failure),
    }
}

pub(crate) async fn delete(client: &Client, path: &str) -> Attempt {
    let delete = PathVersion { path: path.into(), version: ANY_VERSION };
    send(client, &Request::Delete(delete)).await.map(drop)
}

pub(crate) async fn children(client: &Client, path: &str) -> Attempt<Vec<String>> {
    sync(client).await?;
    let request = Request::GetChildren(WatchedPath { path: path.into(), watch: false });
    let names = parse::<Vec<Text>>(&send(client, &request).await?);
    Ok(names.iter().map(|name| String::from_utf8_lossy(&name.0).into_owned()).collect())
}

/// The names and the data of a znode's children.
pub(crate) async fn read_children(client: &Client, path: &str) -> Attempt<Vec<(String, Bytes)>> {
    let mut all = Vec::new();
    for name in children(client, path).await? {
        let found = get(client, &format!("{path}/{name}")).await?;
        all.extend(found.map(|found| (name, found.data.unwrap_or_default())));
    }
    Ok(all)
}
