//! ZooKeeper's frames: by themselves, and as a connection to a server.

use crate::Target;
use crate::input::{joined, parts, round_trip};
use crate::loopback::exchange;
use bytes::{Bytes, BytesMut};
use synod_access::AccessControl;
use synod_test_node::TestNode;
use synod_zookeeper_rules::wire::{
    Acl, AclAndStat, Auth, ChildrenAndStat, ConnectRequest, ConnectResponse, Create, DataAndStat,
    Event, Field, Malformed, MultiRequest, MultiResponse, Operation, Request, RequestHead,
    ResponseHead, SetData, frame, read_all,
};
use synod_zookeeper_server::Zookeeper;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Requests of clients, and the responses that `synod import zookeeper` reads.
pub(crate) const FRAMES: Target = Target {
    name: "zookeeper_frames",
    run: |input| {
        let frame = Bytes::copy_from_slice(input);
        let _ = (read_all::<ConnectRequest>(&frame), read_all::<ConnectResponse>(&frame));
        let _ = (read_all::<ResponseHead>(&frame), read_all::<Event>(&frame));
        let _ = (read_all::<DataAndStat>(&frame), read_all::<AclAndStat>(&frame));
        let _ = (read_all::<ChildrenAndStat>(&frame), read_all::<MultiResponse>(&frame));
        round_trip(input, decode, encode)
    },
    seeds: || {
        requests().iter().map(|request| encode(request).to_vec()).chain([connect()]).collect()
    },
    is_slow: false,
};

/// A connection: each part is a frame, and the last one is sent as it is, without a length.
pub(crate) const PORT: Target = Target {
    name: "zookeeper_port",
    run: |input| {
        let mut parts = parts(input);
        let last = parts.pop().unwrap_or_default();
        parts.extend((!parts.is_empty() && last.is_empty()).then(|| encode(&Request::Close)));
        let frames = parts.iter().map(|part| frame(|out| out.extend_from_slice(part)));
        let sent = frames.chain([last]).collect::<Vec<_>>().concat();
        let server = async |listener: tokio::net::TcpListener, access: AccessControl| {
            let (context, never) = (TestNode::CONTEXT, std::future::pending());
            let ports = Zookeeper::default().open_ports(vec![listener.into()]);
            ports.serve(access, context, synod_frontend::Metrics::default(), never).await.unwrap();
        };
        exchange(server, async |mut socket| {
            socket.write_all(&sent).await.ok()?;
            Some(socket.read_to_end(&mut Vec::new()).await.ok()? > 0)
        })
    },
    seeds: || {
        let session =
            |request| joined(&[&connect()[..], &encode(&create("/a")), &encode(request), b""]);
        let words = ["ruok", "srvr", "mntr\n"].map(Vec::from);
        requests().iter().map(session).chain(words).collect()
    },
    is_slow: true,
};

fn decode(mut frame: Bytes) -> Result<Request, Malformed> {
    let head = RequestHead::read(&mut frame)?;
    Request::read(Operation::of(head.operation).ok_or(Malformed)?, &mut frame)
}

fn encode(request: &Request) -> Bytes {
    let mut out = BytesMut::new();
    RequestHead { xid: 1, operation: request.operation().number() }.write(&mut out);
    request.write(&mut out);
    out.freeze()
}

fn connect() -> Vec<u8> {
    let mut out = BytesMut::new();
    ConnectRequest { timeout_ms: 10_000, ..ConnectRequest::default() }.write(&mut out);
    out.into()
}

fn create(path: &str) -> Request {
    let acl =
        |scheme: &str, id: &str| Acl { permissions: 31, scheme: scheme.into(), id: id.into() };
    let acl = vec![acl("world", "anyone"), acl("ip", "10.0.0.0/8"), acl("digest", "ann:x")];
    Request::Create(Create { path: path.into(), data: Some("data".into()), acl, flags: 0 })
}

/// Every operation with a path or with empty fields, and those that have more structure.
fn requests() -> Vec<Request> {
    let fields = [[&b"\0\0\0\x02/a"[..], &[0; 32]].concat(), vec![0; 32]];
    let simple = Operation::ALL.iter().filter_map(|operation| {
        fields.iter().find_map(|fields| Request::read(*operation, &mut fields.clone().into()).ok())
    });
    let set = Request::SetData(SetData { path: "/a".into(), data: None, version: -1 });
    let multi = Request::Multi(MultiRequest(vec![create("/a/b"), set]));
    let login =
        Request::Auth(Auth { kind: 0, scheme: "digest".into(), data: Some("ann:x".into()) });
    simple.chain([create("/a/b"), multi, login]).collect()
}
