//! Transports over loopback, with test nodes that record their calls.

#![allow(dead_code, unreachable_pub, reason = "each test uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_consensus::{GroupId, Protocol, StoreId};
use synod_testkit::authority::Authority;
use synod_tls::{Identity, PeerFiles};
use synod_transport::{
    ClusterId, Frame, FrameKind, Hello, InboundStream, LocalPeer, PROTOCOL_VERSION,
    PROTOCOL_VERSION_MIN, PeerAddress, PeerTls, Refusal, RefusalCode, Service, Stream, TakeStream,
    Transport,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Longer than anything here takes; reaching it fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// The certificates of this process' nodes. The module that declares this one says whether they are
/// used.
fn tls() -> Option<PeerTls> {
    static MADE: OnceLock<PeerTls> = OnceLock::new();
    super::ENCRYPTED.then(|| MADE.get_or_init(|| signed_by_new_authority("ca")).clone())
}

/// What a node has whose certificate comes from an authority that nobody else knows. The files are
/// gone afterwards.
pub fn signed_by_new_authority(name: &str) -> PeerTls {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new(directory.path(), name);
    let pair = authority.issue(directory.path(), "node");
    let identity = Identity { certificate: pair.certificate, key: pair.key };
    let authorities = authority.file;
    PeerTls::load(PeerFiles::Signed { identity, dialling: None, authorities, allowed: None })
        .unwrap()
}

#[derive(Debug, PartialEq)]
pub enum Seen {
    Message(StoreId, GroupId, Bytes),
    RefusedBy(String, RefusalCode),
}

/// A node that admits everyone but stores that changed under a name.
pub struct TestNode {
    pub hello: Mutex<Hello>,
    pub known: Mutex<BTreeMap<String, StoreId>>,
    pub oldest_protocol: AtomicU32,
    seen: mpsc::UnboundedSender<Seen>,
    /// The services that it offers, and where their streams go.
    pub services: Mutex<BTreeMap<Service, mpsc::UnboundedSender<(StoreId, InboundStream)>>>,
}

#[derive(Clone)]
pub struct Shared(pub Arc<TestNode>);

impl LocalPeer for Shared {
    fn hello(&self) -> Hello {
        self.0.hello.lock().clone()
    }

    fn oldest_protocol(&self) -> u32 {
        self.0.oldest_protocol.load(Ordering::Relaxed)
    }

    fn admit(&self, _dialled: Option<&str>, peer: &Hello) -> Result<(), Refusal> {
        let mut known = self.0.known.lock();
        let store = *known.entry(peer.name.clone()).or_insert(peer.store);
        if store == peer.store {
            Ok(())
        } else {
            Err(Refusal::store_changed(&peer.name, store, peer.store))
        }
    }

    fn refused_by(&self, name: &str, refusal: &Refusal) {
        let _ = self.0.seen.send(Seen::RefusedBy(name.to_owned(), refusal.code));
    }

    fn deliver(&self, from: StoreId, group: GroupId, body: Bytes) {
        let _ = self.0.seen.send(Seen::Message(from, group, body));
    }

    fn accept_stream(&self, from: StoreId, service: Service) -> Result<TakeStream, Refusal> {
        let offered = self.0.services.lock().get(&service).cloned();
        let sender = offered.ok_or_else(|| Refusal::unknown_service(service))?;
        Ok(Box::new(move |stream| drop(sender.send((from, stream)))))
    }
}

pub struct Started {
    pub transport: Transport<Shared>,
    pub node: Shared,
    pub seen: mpsc::UnboundedReceiver<Seen>,
    pub address: SocketAddr,
}

pub async fn start(name: &str, store: u64) -> Started {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    start_on(listener, name, store)
}

pub fn start_on(listener: TcpListener, name: &str, store: u64) -> Started {
    start_with(listener, name, store, tls())
}

pub fn start_with(listener: TcpListener, name: &str, store: u64, tls: Option<PeerTls>) -> Started {
    let address = listener.local_addr().unwrap();
    let (sender, seen) = mpsc::unbounded_channel();
    let hello = Hello {
        version: PROTOCOL_VERSION,
        cluster: ClusterId::NONE,
        token_hash: 0,
        consensus: Protocol::Raft,
        store: StoreId(store),
        name: name.to_owned(),
        incarnation: 1,
        founding: None,
        joining: false,
        starts: Vec::new(),
        peer_urls: vec![format!("https://{address}")],
    };
    let node = Shared(Arc::new(TestNode {
        hello: Mutex::new(hello),
        known: Mutex::default(),
        oldest_protocol: AtomicU32::new(PROTOCOL_VERSION_MIN),
        seen: sender,
        services: Mutex::default(),
    }));
    let transport = Transport::start(node.clone(), vec![listener], tls, store);
    Started { transport, node, seen, address }
}

pub fn at(name: &str, address: SocketAddr) -> PeerAddress {
    PeerAddress { name: name.to_owned(), addresses: vec![address.to_string()] }
}

pub async fn next(node: &mut Started) -> Seen {
    timeout(TIMEOUT, node.seen.recv()).await.expect("something should be seen").unwrap()
}

/// The next connection to a port that a test plays.
pub async fn accept(listener: &TcpListener) -> Stream {
    let (socket, _) = listener.accept().await.unwrap();
    match tls() {
        Some(tls) => tls.accept(socket).await.unwrap(),
        None => socket.into(),
    }
}

/// A connection to a peer port, without a handshake.
pub async fn dial(address: SocketAddr) -> Stream {
    let socket = TcpStream::connect(address).await.unwrap();
    match tls() {
        Some(tls) => tls.connect(&address.to_string(), socket).await.unwrap(),
        None => socket.into(),
    }
}

/// Everything that the peer port answers until it closes the connection.
pub async fn talk(address: SocketAddr, raw: &[u8]) -> Vec<u8> {
    let mut socket = dial(address).await;
    // The other side may close before everything is written, which is the point.
    let _ = socket.write_all(raw).await;
    let _ = socket.flush().await;
    let mut answer = Vec::new();
    let reading = socket.read_to_end(&mut answer);
    let _ = timeout(TIMEOUT, reading).await.expect("the connection should be closed");
    answer
}

pub fn framed(kind: FrameKind, body: &[u8]) -> Vec<u8> {
    let mut raw = Vec::new();
    Frame::without_group(kind, Bytes::copy_from_slice(body)).encode_into(&mut raw);
    raw
}
