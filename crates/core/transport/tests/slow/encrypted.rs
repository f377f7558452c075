//! All tests of plain sockets over TLS, and connections refused because of encryption or
//! certificates.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

#[path = "common.rs"]
mod common;
#[path = "connections.rs"]
mod connections;
#[path = "peer_certificates.rs"]
mod peer_certificates;
#[path = "streams.rs"]
mod streams;
#[path = "versions.rs"]
mod versions;

use common::{
    Seen, Started, TIMEOUT, at, framed, next, signed_by_new_authority, start, start_with,
};
use std::net::SocketAddr;
use synod_consensus::StoreId;
use synod_transport::{FrameKind, PeerTls, RefusalCode};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// See `common`.
const ENCRYPTED: bool = true;

async fn start_as(name: &str, store: u64, tls: Option<PeerTls>) -> Started {
    start_with(TcpListener::bind("127.0.0.1:0").await.unwrap(), name, store, tls)
}

/// `a` dials `b` in vain; what `a` was told. `b` has not even heard `a`'s name.
async fn refused(mut a: Started, b: Started) {
    a.transport.set_peers(&[at("b", b.address)]);
    assert_eq!(next(&mut a).await, Seen::RefusedBy("b".to_owned(), RefusalCode::Encryption));
    assert!(!a.transport.is_connected(StoreId(2)));
    assert!(b.node.0.known.lock().is_empty(), "nobody greeted it");
}

#[tokio::test]
async fn plain_text_is_refused_where_encryption_is_demanded_and_told_so() {
    refused(start_as("a", 1, None).await, start("b", 2).await).await;
}

#[tokio::test]
async fn another_authoritys_node_is_refused_and_told_so() {
    let stranger = signed_by_new_authority("stranger");
    let (a, b) = (start_as("a", 1, Some(stranger)).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    b.transport.set_peers(&[at("a", a.address)]);
    let mut c = start("c", 3).await;
    c.transport.set_peers(&[at("b", b.address)]);
    let connected = async {
        while !c.transport.is_connected(StoreId(2)) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, connected).await.expect("those of one authority connect");
    assert!(!a.transport.is_connected(StoreId(2)) && !b.transport.is_connected(StoreId(1)));
    assert!(a.node.0.known.lock().is_empty());
    assert!(!b.node.0.known.lock().contains_key("a"));
    assert!(c.seen.try_recv().is_err(), "nobody refused it");
}

/// Encryption on the dialling side only: it does not go on in plain text.
#[tokio::test]
async fn who_encrypts_does_not_fall_back_to_plain_text() {
    let (a, b) = (start("a", 1).await, start_as("b", 2, None).await);
    let first = talk_first_bytes(&a, b.address).await;
    assert_eq!(first[0], 0x16, "a handshake of TLS, and nothing else");
    assert!(b.node.0.known.lock().is_empty());
}

/// What `a` says first to an address, and the real node's answer to it.
async fn talk_first_bytes(a: &Started, plain: SocketAddr) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    a.transport.set_peers(&[at("b", listener.local_addr().unwrap())]);
    let (mut heard, _) = timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
    let mut first = vec![0; 5];
    heard.read_exact(&mut first).await.unwrap();
    let mut relayed = TcpStream::connect(plain).await.unwrap();
    relayed.write_all(&first).await.unwrap();
    let mut answer = Vec::new();
    timeout(TIMEOUT, relayed.read_to_end(&mut answer)).await.unwrap().unwrap();
    let refuse = framed(FrameKind::Refuse, b"");
    assert_eq!(answer[..4], refuse[..4], "a frame, that says why");
    assert!(String::from_utf8_lossy(&answer).contains("speaks plain text to its peers"));
    first
}

/// Strangers who never shake hands hold nobody up.
#[tokio::test]
async fn silent_connections_keep_no_peer_out() {
    let (a, b) = (start("a", 1).await, start("b", 2).await);
    let mut silent = Vec::new();
    for _ in 0..64 {
        silent.push(TcpStream::connect(b.address).await.unwrap());
    }
    a.transport.set_peers(&[at("b", b.address)]);
    let connected = async {
        while !a.transport.is_connected(StoreId(2)) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, connected).await.expect("they connect");
}
