use super::*;
use std::time::Duration;
use synod_consensus::{Protocol, StoreId};
use synod_transport::{ClusterId, Frame, FrameKind, PROTOCOL_VERSION};

const TOPOLOGY: Topology = Topology { nodes: 3, zones: 1, zone_round_trip: Duration::ZERO };

/// A relay whose node 0 is this listener.
async fn relay() -> (Relay, TcpListener) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let peers = [listener.local_addr().unwrap(); 3];
    (Relay::start(&Handle::current(), &peers, Network::healthy(&TOPOLOGY)).unwrap(), listener)
}

fn hello(node: usize) -> Vec<u8> {
    let hello = Hello {
        version: PROTOCOL_VERSION,
        cluster: ClusterId::NONE,
        token_hash: 0,
        consensus: Protocol::Raft,
        store: StoreId(1),
        name: Topology::node_name(node),
        incarnation: 1,
        founding: None,
        joining: false,
        starts: Vec::new(),
        peer_urls: Vec::new(),
    };
    let mut bytes = Vec::new();
    Frame::without_group(FrameKind::Hello, hello.encode()).encode_into(&mut bytes);
    bytes
}

/// Returns the dialler's and the acceptor's end of a connection to node 0.
async fn connect(relay: &Relay, listener: &TcpListener, from: usize) -> (TcpStream, TcpStream) {
    let mut dialler = TcpStream::connect(relay.addresses()[0]).await.unwrap();
    dialler.write_all(&hello(from)).await.unwrap();
    let (mut acceptor, _) = listener.accept().await.unwrap();
    let mut received = vec![0; hello(from).len()];
    acceptor.read_exact(&mut received).await.unwrap();
    assert_eq!(received, hello(from));
    (dialler, acceptor)
}

async fn pass_a_byte(sender: &mut TcpStream, receiver: &mut TcpStream) {
    sender.write_u8(7).await.unwrap();
    assert_eq!(receiver.read_u8().await.unwrap(), 7);
}

fn with_link(from: usize, to: usize, link: Link) -> Network {
    let mut network = Network::healthy(&TOPOLOGY);
    *network.link_mut(from, to) = link;
    network
}

#[tokio::test]
async fn a_cut_holds_the_bytes_and_the_end_of_one_direction_of_one_pair_until_it_heals() {
    let (relay, listener) = relay().await;
    let (mut dialler, mut acceptor) = connect(&relay, &listener, 1).await;
    relay.set_network(with_link(1, 0, Link { delay: Duration::ZERO, is_cut: true }));
    dialler.write_all(b"held").await.unwrap();
    dialler.shutdown().await.unwrap();
    let (mut other_dialler, mut other_acceptor) = connect(&relay, &listener, 2).await;
    pass_a_byte(&mut other_dialler, &mut other_acceptor).await;
    pass_a_byte(&mut acceptor, &mut dialler).await;
    assert_eq!(acceptor.try_read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
    relay.set_network(Network::healthy(&TOPOLOGY));
    let mut received = Vec::new();
    acceptor.read_to_end(&mut received).await.unwrap();
    assert_eq!(received, b"held");
}

#[tokio::test]
#[ignore = "slow set: it waits for real time"]
async fn bytes_never_arrive_before_their_delay() {
    let (relay, listener) = relay().await;
    let (mut dialler, mut acceptor) = connect(&relay, &listener, 1).await;
    let delay = Duration::from_millis(40);
    relay.set_network(with_link(0, 1, Link { delay, is_cut: false }));
    let sent_at = Instant::now();
    pass_a_byte(&mut acceptor, &mut dialler).await;
    assert!(sent_at.elapsed() >= delay);
}

#[tokio::test]
async fn a_connection_to_a_dead_node_or_from_a_stranger_ends() {
    let (relay, listener) = relay().await;
    drop(listener);
    for first_bytes in [hello(1), hello(5), b"GET / HTTP/1.1\r\n\r\n".to_vec()] {
        let mut dialler = TcpStream::connect(relay.addresses()[0]).await.unwrap();
        dialler.write_all(&first_bytes).await.unwrap();
        assert!(dialler.read_u8().await.is_err());
    }
}
