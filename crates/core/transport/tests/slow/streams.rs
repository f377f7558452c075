//! Byte streams over loopback: delivery, refusals and limits.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use super::common::{self, Started, TIMEOUT, at, framed, start};
use bytes::Bytes;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use synod_consensus::StoreId;
use synod_transport::limits::{INBOUND_STREAMS_MAX, STREAM_PING_INTERVAL};
use synod_transport::{
    Frame, FrameKind, FrameReader, Hello, InboundStream, Refusal, RefusalCode, Service, Stream,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

type Streams = mpsc::UnboundedReceiver<(StoreId, InboundStream)>;

const SERVICE: Service = Service::COMPUTE;

/// More than the buffers of both sockets hold.
const MUCH_BYTES: usize = 8 << 20;

fn offer(node: &Started) -> Streams {
    let (sender, streams) = mpsc::unbounded_channel();
    node.node.0.services.lock().insert(SERVICE, sender);
    streams
}

/// `a`, connected to `b`, which offers the service.
async fn connected() -> (Started, Started, Streams) {
    let (a, b) = (start("a", 1).await, start("b", 2).await);
    let streams = offer(&b);
    connect(&a, "b", b.address, 2).await;
    (a, b, streams)
}

async fn connect(from: &Started, name: &str, address: SocketAddr, store: u64) {
    from.transport.set_peers(&[at(name, address)]);
    let waiting = async {
        while !from.transport.is_connected(StoreId(store)) {
            tokio::task::yield_now().await;
        }
    };
    timeout(TIMEOUT, waiting).await.expect("they should connect");
}

async fn open(from: &Started, store: u64, service: Service) -> io::Result<Stream> {
    let opening = from.transport.open_stream(StoreId(store), service);
    timeout(TIMEOUT, opening).await.expect("it should be given or refused")
}

async fn next(streams: &mut Streams) -> (StoreId, InboundStream) {
    timeout(TIMEOUT, streams.recv()).await.expect("a stream should come").unwrap()
}

fn pattern(seed: u8) -> Vec<u8> {
    (0..MUCH_BYTES).map(|at| (at % 251) as u8 ^ seed).collect()
}

async fn read_all(mut from: impl AsyncReadExt + Unpin) -> Vec<u8> {
    let mut read = Vec::new();
    timeout(TIMEOUT, from.read_to_end(&mut read)).await.expect("it should end").unwrap();
    read
}

#[tokio::test]
async fn a_stream_carries_what_both_ends_write_and_nothing_else() {
    let (a, _b, mut streams) = connected().await;
    let dialled = open(&a, 2, SERVICE).await.unwrap();
    let (from, accepted) = next(&mut streams).await;
    assert_eq!(from, StoreId(1));
    let (read_dialled, mut write_dialled) = dialled.into_split();
    let (read_accepted, mut write_accepted) = tokio::io::split(accepted);
    let writing = async {
        let there = async {
            write_dialled.write_all(&pattern(1)).await.unwrap();
            write_dialled.shutdown().await.unwrap();
        };
        let back = async {
            write_accepted.write_all(&pattern(2)).await.unwrap();
            write_accepted.shutdown().await.unwrap();
        };
        tokio::join!(there, back)
    };
    let (_, there, back) = tokio::join!(writing, read_all(read_accepted), read_all(read_dialled));
    assert!(there == pattern(1), "what was dialled wrote");
    assert!(back == pattern(2), "what was accepted wrote");
}

/// A server may speak first, as HTTP/2's does: nothing of it may stay in the dialler's buffers.
#[tokio::test]
async fn what_the_accepting_side_says_at_once_is_not_lost() {
    let (a, _b, mut streams) = connected().await;
    let speaking = tokio::spawn(async move {
        for _ in 0..50 {
            let (_, mut stream) = next(&mut streams).await;
            stream.write_all(b"first words").await.unwrap();
            stream.shutdown().await.unwrap();
        }
    });
    for _ in 0..50 {
        let stream = open(&a, 2, SERVICE).await.unwrap();
        assert_eq!(read_all(stream).await, b"first words");
    }
    speaking.await.unwrap();
}

/// The other end still pings, and a closed socket would respond with a reset.
#[tokio::test]
async fn a_late_reader_gets_all_that_a_dropped_stream_has_written() {
    let (a, _b, mut streams) = connected().await;
    let dialled = open(&a, 2, SERVICE).await.unwrap();
    let (_, mut accepted) = next(&mut streams).await;
    let written = &pattern(1)[..1 << 20];
    let writing = async move {
        accepted.write_all(written).await.unwrap();
        accepted.flush().await.unwrap();
    };
    let reading = async {
        tokio::time::sleep(STREAM_PING_INTERVAL * 3 / 2).await;
        read_all(dialled).await
    };
    assert!(tokio::join!(writing, reading).1 == written);
}

/// What comes in one piece with the answer is left in the socket.
#[tokio::test]
async fn bytes_that_come_together_with_the_answer_are_not_lost() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let b = start("b", 2).await;
    let hello = b.node.0.hello.lock().clone();
    tokio::spawn(scripted(listener, hello, |_| {
        let mut raw = framed(FrameKind::Opened, b"");
        Frame::data(Bytes::from_static(b"glued")).encode_into(&mut raw);
        raw
    }));
    let a = start("a", 1).await;
    connect(&a, "b", address, 2).await;
    let stream = open(&a, 2, SERVICE).await.unwrap();
    assert_eq!(read_all(stream).await, b"glued");
}

#[tokio::test]
async fn a_service_that_is_not_offered_is_refused_by_name() {
    let (a, _b, _streams) = connected().await;
    let error = open(&a, 2, Service(77)).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::Unsupported);
    assert!(error.to_string().contains("service 77"), "{error}");
    let refusal = error.get_ref().unwrap().downcast_ref::<Refusal>().unwrap();
    assert_eq!(refusal.code, RefusalCode::UnknownService);
    assert!(a.transport.is_connected(StoreId(2)), "messages go on");
}

#[tokio::test]
async fn a_store_without_a_connection_gets_no_stream() {
    let a = start("a", 1).await;
    let error = open(&a, 2, SERVICE).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::NotConnected);
}

/// Another disk under a name that is known is a stranger.
#[tokio::test]
async fn a_stranger_gets_no_stream() {
    let (a, b, mut streams) = connected().await;
    b.node.0.known.lock().insert("a".to_owned(), StoreId(9));
    let error = open(&a, 2, SERVICE).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "{error}");
    assert!(streams.try_recv().is_err());
    // Nor does one that does not greet.
    let raw = framed(FrameKind::Open, &SERVICE.encode());
    assert_eq!(common::talk(b.address, &raw).await, b"");
    assert!(streams.try_recv().is_err());
}

/// The address was taken over by another store since this side connected.
#[tokio::test]
async fn another_store_at_the_address_gets_no_stream() {
    let (a, b, mut streams) = connected().await;
    b.node.0.hello.lock().store = StoreId(5);
    a.node.0.known.lock().remove("b");
    let error = open(&a, 2, SERVICE).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused, "{error}");
    assert!(streams.try_recv().is_err());
}

/// A release that does not know the question closes the connection, as it does with every frame
/// that it does not know.
#[tokio::test]
async fn a_peer_that_knows_no_streams_is_named_in_the_error() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let b = start("b", 2).await;
    let hello = b.node.0.hello.lock().clone();
    tokio::spawn(scripted(listener, hello, |_| Vec::new()));
    let a = start("a", 1).await;
    connect(&a, "b", address, 2).await;
    let error = open(&a, 2, SERVICE).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    assert!(error.to_string().contains("node b closed the connection"), "{error}");
}

/// Who writes before the answer would have it read by the wrong reader.
#[tokio::test]
async fn who_does_not_wait_for_the_answer_gets_no_stream() {
    let (a, b, mut streams) = connected().await;
    let hello = a.node.0.hello.lock().encode();
    let raw = [
        framed(FrameKind::Hello, &hello),
        framed(FrameKind::Open, &SERVICE.encode()),
        b"too early".to_vec(),
    ]
    .concat();
    let answer = common::talk(b.address, &raw).await;
    let mut reader = FrameReader::new(1 << 16);
    reader.buffer().extend_from_slice(&answer);
    let kinds: Vec<FrameKind> =
        std::iter::from_fn(|| reader.next_frame().unwrap()).map(|frame| frame.kind).collect();
    assert_eq!(kinds, [FrameKind::Welcome]);
    assert!(streams.try_recv().is_err());
}

#[tokio::test]
async fn streams_are_bounded_and_a_dropped_one_makes_space() {
    let (a, _b, mut streams) = connected().await;
    let mut held = Vec::new();
    for _ in 0..INBOUND_STREAMS_MAX {
        let dialled = open(&a, 2, SERVICE).await.unwrap();
        held.push((dialled, next(&mut streams).await));
    }
    let error = open(&a, 2, SERVICE).await.unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ResourceBusy, "{error}");
    assert!(a.transport.is_connected(StoreId(2)), "messages go on");
    held.pop();
    open(&a, 2, SERVICE).await.unwrap();
    next(&mut streams).await;
}

/// Plays a peer that greets as `hello`, keeps the first connection (the one for messages) open, and
/// answers an open frame with what `answer` makes of it, then closes.
async fn scripted(listener: TcpListener, hello: Hello, answer: fn(Frame) -> Vec<u8>) {
    loop {
        let socket = common::accept(&listener).await;
        tokio::spawn(scripted_connection(socket, hello.encode(), answer));
    }
}

async fn scripted_connection(mut socket: Stream, hello: Bytes, answer: fn(Frame) -> Vec<u8>) {
    let mut reader = FrameReader::new(1 << 20);
    loop {
        while let Some(frame) = reader.next_frame().unwrap() {
            let reply = match frame.kind {
                FrameKind::Hello => framed(FrameKind::Welcome, &hello),
                FrameKind::Ping => framed(FrameKind::Pong, b""),
                FrameKind::Open => {
                    socket.write_all(&answer(frame)).await.unwrap();
                    socket.shutdown().await.unwrap();
                    return;
                }
                other => panic!("no dialler sends {other:?}"),
            };
            socket.write_all(&reply).await.unwrap();
            socket.flush().await.unwrap();
        }
        let reading = timeout(Duration::from_secs(60), socket.read_buf(reader.buffer()));
        if !matches!(reading.await, Ok(Ok(1..))) {
            return;
        }
    }
}
