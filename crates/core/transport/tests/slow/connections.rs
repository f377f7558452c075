//! Whole connections over loopback: delivery, refusals and malformed input.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use super::common::{Seen, Started, TIMEOUT, at, framed, next, start, start_on, talk};
use bytes::Bytes;
use std::time::Duration;
use synod_consensus::{GroupId, StoreId};
use synod_transport::{
    FRAME_MAGIC, FrameKind, FrameReader, PROTOCOL_VERSION, Refusal, RefusalCode,
};
use tokio::net::TcpListener;
use tokio::time::timeout;

/// Sends until it arrives: the transport promises no more than that.
async fn send_until_seen(from: &Started, to: &mut Started, store: u64, text: &'static str) {
    let body = Bytes::from_static(text.as_bytes());
    let sending = async {
        loop {
            from.transport.send(StoreId(store), GroupId(7), body.clone());
            let wait = timeout(Duration::from_millis(20), to.seen.recv()).await;
            if let Ok(Some(Seen::Message(_, group, seen))) = wait
                && seen == body
            {
                assert_eq!(group, GroupId(7));
                return;
            }
        }
    };
    timeout(TIMEOUT, sending).await.expect("the message should arrive");
}

#[tokio::test]
async fn peers_set_from_another_thread_are_dialled_on_the_transports_runtime() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    let (transport, peers) = (a.transport.clone(), [at("b", b.address)]);
    std::thread::spawn(move || transport.set_peers(&peers)).join().unwrap();
    send_until_seen(&a, &mut b, 2, "hello").await;
}

#[tokio::test]
async fn a_link_counts_bytes_round_trips_and_what_is_lost() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    let link = || a.transport.link_to(StoreId(2));
    let until = async |holds: &dyn Fn() -> bool| {
        let waiting = async {
            while !holds() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(TIMEOUT, waiting).await.unwrap_or_else(|_| panic!("{:?}", link()));
    };
    a.transport.send(StoreId(2), GroupId(1), Bytes::new());
    assert_eq!((link().is_connected, link().dropped, link().sent_bytes), (false, 1, 0));
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "hello").await;
    until(&|| link().round_trips.count() > 0).await;
    until(&|| link().sent_bytes == b.transport.link_to(StoreId(1)).received_bytes).await;
    assert!(link().is_connected && link().sent_bytes > 0 && link().received_bytes == 0);
    b.transport.close();
    until(&|| !link().is_connected && link().disconnections > 0).await;
}

#[tokio::test]
async fn messages_arrive_with_the_store_that_the_handshake_gave() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "hello").await;
    let many = 1000u32;
    (0..many).for_each(|number| {
        a.transport.send(StoreId(2), GroupId(1), Bytes::from(number.to_le_bytes().to_vec()));
    });
    let mut expected = 0;
    while expected < many {
        let Seen::Message(from, group, body) = next(&mut b).await else { panic!("refused") };
        if group == GroupId(1) {
            assert_eq!((from, body), (StoreId(1), Bytes::from(expected.to_le_bytes().to_vec())));
            expected += 1;
        }
    }
}

#[tokio::test]
async fn messages_that_the_caller_writes_keep_their_order_when_the_socket_is_full() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "hello").await;
    let sent_bytes = || a.transport.link_to(StoreId(2)).sent_bytes;
    let body = |number: u8| Bytes::from(vec![number; 100_003]);
    let before = sent_bytes();
    // No task runs meanwhile, so nobody reads the socket.
    for number in 0..200 {
        if number % 3 == 2 {
            a.transport.send(StoreId(2), GroupId(1), body(number));
        } else {
            a.transport.send_now([(StoreId(2), GroupId(1), body(number))]);
        }
    }
    let written = sent_bytes() - before;
    assert!(0 < written && written < 200 * 100_000, "{written} bytes");
    let mut expected = 0;
    while expected < 200 {
        let Seen::Message(_, group, seen) = next(&mut b).await else { panic!("refused") };
        if group == GroupId(1) {
            assert!(seen == body(expected), "message {expected} differs");
            expected += 1;
        }
    }
}

#[tokio::test]
async fn a_peer_that_restarts_is_found_again() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "before").await;
    let address = b.address;
    b.transport.close();
    drop(b);
    let listener = loop {
        match TcpListener::bind(address).await {
            Ok(listener) => break listener,
            Err(_) => tokio::task::yield_now().await,
        }
    };
    let mut b = start_on(listener, "b", 2);
    send_until_seen(&a, &mut b, 2, "after").await;
}

#[tokio::test]
async fn a_store_that_changed_under_a_name_is_refused_and_told_why() {
    let (b, mut a) = (start("b", 2).await, start("a", 3).await);
    b.node.0.known.lock().insert("a".to_owned(), StoreId(1));
    a.transport.set_peers(&[at("b", b.address)]);
    assert_eq!(next(&mut a).await, Seen::RefusedBy("b".to_owned(), RefusalCode::StoreChanged));
    assert!(!a.transport.is_connected(StoreId(2)));
}

#[tokio::test]
async fn an_address_that_leads_to_another_node_is_refused() {
    let (mut a, mut c) = (start("a", 1).await, start("c", 3).await);
    a.transport.set_peers(&[at("b", c.address)]);
    // The other node hears of it, and nothing else goes to it.
    a.transport.send(StoreId(3), GroupId(1), Bytes::from_static(b"lost"));
    c.transport.set_peers(&[at("a", a.address)]);
    send_until_seen(&c, &mut a, 1, "the other way works").await;
    assert!(!a.transport.is_connected(StoreId(3)));
    assert!(c.seen.try_recv().is_err());
}

#[tokio::test]
async fn a_new_greeting_reaches_every_dialled_peer() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "first").await;
    b.node.0.known.lock().insert("a".to_owned(), StoreId(9));
    a.node.0.hello.lock().store = StoreId(9);
    a.transport.renew_hello();
    let heard = async {
        loop {
            a.transport.send(StoreId(2), GroupId(1), Bytes::new());
            let wait = timeout(Duration::from_millis(20), b.seen.recv()).await;
            if let Ok(Some(Seen::Message(StoreId(9), ..))) = wait {
                return;
            }
        }
    };
    timeout(TIMEOUT, heard).await.expect("the new store id should be heard");
}

#[tokio::test]
async fn malformed_bytes_close_their_connection_and_nothing_else() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "before").await;
    let mut hostile_length = framed(FrameKind::Hello, b"");
    hostile_length[4..8].copy_from_slice(&u32::MAX.to_le_bytes());
    let mut flipped = framed(FrameKind::Hello, b"abc");
    *flipped.last_mut().unwrap() ^= 1;
    let hostile = [
        b"GET / HTTP/1.1\r\nhost: x\r\n\r\n".to_vec(),
        hostile_length,
        flipped,
        framed(FrameKind::Hello, &PROTOCOL_VERSION.to_le_bytes()),
        framed(FrameKind::Group, b"before any greeting"),
        framed(FrameKind::Pong, b""),
        [FRAME_MAGIC.to_le_bytes().as_slice(), &[0xff; 64]].concat(),
    ];
    for raw in &hostile {
        assert_eq!(talk(b.address, raw).await, b"");
    }
    assert_eq!(b.transport.counters().malformed, hostile.len() as u64);
    send_until_seen(&a, &mut b, 2, "after").await;
}

#[tokio::test]
async fn another_version_is_told_so() {
    let b = start("b", 2).await;
    let answer = talk(b.address, &framed(FrameKind::Hello, b"\x63\x00\x00\x00later")).await;
    let mut reader = FrameReader::new(1 << 16);
    reader.buffer().extend_from_slice(&answer);
    let frame = reader.next_frame().unwrap().unwrap();
    assert_eq!(frame.kind, FrameKind::Refuse);
    let refusal = Refusal::decode(frame.body).unwrap();
    assert_eq!(refusal.code, RefusalCode::Version);
    assert!(refusal.text.contains("version 99"), "{refusal}");
}

#[tokio::test]
async fn a_peer_is_lost_only_while_there_is_no_connection() {
    let (a, mut b) = (start("a", 1).await, start("b", 2).await);
    a.transport.set_peers(&[at("b", b.address)]);
    send_until_seen(&a, &mut b, 2, "hello").await;
    let mut lost = tokio::spawn(a.transport.lost(StoreId(2)));
    a.transport.renew_hello();
    let wait = 2 * synod_transport::limits::LOST_AFTER;
    assert!(timeout(wait, &mut lost).await.is_err(), "a reconnection is no loss");
    b.transport.close();
    timeout(TIMEOUT, lost).await.unwrap().unwrap();
}
