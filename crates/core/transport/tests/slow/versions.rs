//! Peers of different releases: the newest version of the protocol that both speak is used, until
//! the cluster no longer accepts an older one.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use super::common::{Started, TIMEOUT, accept, at, dial, framed, start};
use bytes::Bytes;
use std::sync::atomic::Ordering;
use synod_consensus::StoreId;
use synod_transport::{
    Frame, FrameKind, FrameReader, Hello, PROTOCOL_VERSION, PROTOCOL_VERSION_MIN, Refusal,
    RefusalCode, Stream,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

/// How a node greets that speaks only the oldest version.
fn old_hello(of: &Started) -> Hello {
    Hello { version: PROTOCOL_VERSION_MIN, ..of.node.0.hello.lock().clone() }
}

async fn send(socket: &mut Stream, kind: FrameKind, body: &[u8]) {
    socket.write_all(&framed(kind, body)).await.unwrap();
    socket.flush().await.unwrap();
}

/// The next frame; `None` once the other side has closed the connection.
async fn receive(socket: &mut Stream, reader: &mut FrameReader) -> Option<Frame> {
    loop {
        if let Some(frame) = reader.next_frame().unwrap() {
            return Some(frame);
        }
        match timeout(TIMEOUT, socket.read_buf(reader.buffer())).await.expect("no answer") {
            Ok(1..) => {}
            Ok(0) | Err(_) => return None,
        }
    }
}

/// Plays a node of the previous release, which refuses every version but its own.
async fn serve_as_previous_release(listener: TcpListener, hello: Hello) {
    loop {
        let (mut socket, hello) = (accept(&listener).await, hello.encode());
        tokio::spawn(async move {
            let mut reader = FrameReader::new(1 << 20);
            while let Some(frame) = receive(&mut socket, &mut reader).await {
                match frame.kind {
                    FrameKind::Hello if frame.body[..4] == hello[..4] => {
                        send(&mut socket, FrameKind::Welcome, &hello).await;
                    }
                    FrameKind::Hello => {
                        let refusal = Refusal::version(PROTOCOL_VERSION).encode();
                        send(&mut socket, FrameKind::Refuse, &refusal).await;
                        return;
                    }
                    FrameKind::Ping => send(&mut socket, FrameKind::Pong, b"").await,
                    other => panic!("unexpected {other:?}"),
                }
            }
        });
    }
}

async fn until_connected(from: &Started, store: u64, connected: bool) {
    let waiting = async {
        while from.transport.is_connected(StoreId(store)) != connected {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, waiting).await.expect("the connection should have changed");
}

#[tokio::test]
async fn an_older_peer_is_dialled_in_its_version_until_that_is_no_longer_accepted() {
    let (a, b) = (start("a", 1).await, start("b", 2).await);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve_as_previous_release(listener, old_hello(&b)));
    a.transport.set_peers(&[at("b", address)]);
    until_connected(&a, 2, true).await;
    a.node.0.oldest_protocol.store(PROTOCOL_VERSION, Ordering::Relaxed);
    until_connected(&a, 2, false).await;
}

#[tokio::test]
async fn an_older_dialler_is_welcomed_in_its_version_until_that_is_no_longer_accepted() {
    let (a, b) = (start("a", 1).await, start("b", 2).await);
    // The hello announces no URL, so the certificate must be for the configured one.
    b.transport.set_peers(&[at("a", a.address)]);
    let (mut socket, mut reader) = (dial(b.address).await, FrameReader::new(1 << 20));
    send(&mut socket, FrameKind::Hello, &old_hello(&a).encode()).await;
    let welcome = receive(&mut socket, &mut reader).await.unwrap();
    assert_eq!((welcome.kind, welcome.body), (FrameKind::Welcome, old_hello(&b).encode()));
    send(&mut socket, FrameKind::Ping, b"").await;
    assert_eq!(receive(&mut socket, &mut reader).await.unwrap().kind, FrameKind::Pong);

    b.node.0.oldest_protocol.store(PROTOCOL_VERSION, Ordering::Relaxed);
    send(&mut socket, FrameKind::Ping, b"").await;
    check_refused(receive(&mut socket, &mut reader).await.unwrap());
    let (mut socket, mut reader) = (dial(b.address).await, FrameReader::new(1 << 20));
    send(&mut socket, FrameKind::Hello, &old_hello(&a).encode()).await;
    check_refused(receive(&mut socket, &mut reader).await.unwrap());
}

fn check_refused(frame: Frame) {
    assert_eq!(frame.kind, FrameKind::Refuse);
    let refusal = Refusal::decode(Bytes::clone(&frame.body)).unwrap();
    assert_eq!(refusal.code, RefusalCode::Version);
    assert!(refusal.text.contains(&format!("speaks version {PROTOCOL_VERSION_MIN}")), "{refusal}");
}
