//! A TCP relay in front of each node's peer port, which cuts and delays links without privileges.
//!
//! All nodes know a node by the same address, so the relay learns who dials from the name in the
//! handshake. A cut link is silent: it holds bytes, and the end of a connection, until it heals, as
//! TCP's retransmissions do. The nodes must notice it by their own timeouts.

use crate::{Link, Network, Topology};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use synod_transport::limits::{HELLO_BODY_BYTES_MAX, READ_BYTES, RECONNECT_DELAY_MIN};
use synod_transport::{FrameReader, Hello, HelloRead};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// Reads in flight in one direction of a connection: at most 64 MiB, a leader's window for one
/// follower. Beyond it, TCP's flow control stops the sender.
const READS_IN_FLIGHT_MAX: usize = 1024;

/// Relays the connections between nodes until it is dropped.
#[derive(Debug)]
pub struct Relay {
    addresses: Vec<SocketAddr>,
    network: watch::Sender<Network>,
    _listeners: JoinSet<()>,
}

impl Relay {
    /// Opens a free loopback port for each of the nodes' peer addresses. The nodes have the names of
    /// [`Topology::node_name`], and do not use TLS.
    ///
    /// # Errors
    /// A port cannot be opened.
    pub fn start(runtime: &Handle, peers: &[SocketAddr], network: Network) -> io::Result<Self> {
        let _entered = runtime.enter();
        let network = watch::Sender::new(network);
        let (mut addresses, mut listeners) = (Vec::new(), JoinSet::new());
        for (node, &address) in peers.iter().enumerate() {
            let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            listener.set_nonblocking(true)?;
            addresses.push(listener.local_addr()?);
            let target = Target { node, address, nodes: peers.len(), network: network.subscribe() };
            listeners.spawn(accept(TcpListener::from_std(listener)?, target));
        }
        Ok(Self { addresses, network, _listeners: listeners })
    }

    /// Returns the address that each node must advertise to the others.
    #[must_use]
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Changes the links, also for the bytes in flight.
    pub fn set_network(&self, network: Network) {
        self.network.send_replace(network);
    }
}

/// The node behind a port of the relay.
#[derive(Clone)]
struct Target {
    node: usize,
    address: SocketAddr,
    nodes: usize,
    network: watch::Receiver<Network>,
}

async fn accept(listener: TcpListener, target: Target) {
    let mut connections = JoinSet::new();
    loop {
        match listener.accept().await {
            Ok((socket, _)) => drop(connections.spawn(relay(socket, target.clone()))),
            // For example, no file descriptor is free.
            Err(_) => sleep(RECONNECT_DELAY_MIN).await,
        }
        while connections.try_join_next().is_some() {}
    }
}

async fn relay(mut dialler: TcpStream, target: Target) -> io::Result<()> {
    let (name, first_bytes) = read_hello(&mut dialler).await?;
    let from = (0..target.nodes).find(|node| Topology::node_name(*node) == name);
    let from = from.ok_or(io::ErrorKind::InvalidData)?;
    let mut forward = Direction { from, to: target.node, network: target.network.clone() };
    let mut backward = Direction { from: target.node, to: from, network: target.network };
    let mut acceptor = match TcpStream::connect(target.address).await {
        Ok(acceptor) => acceptor,
        Err(error) => {
            // The dialler learns of a dead node only after a round trip.
            forward.pass(Instant::now()).await;
            backward.pass(Instant::now()).await;
            return Err(error);
        }
    };
    dialler.set_nodelay(true)?;
    acceptor.set_nodelay(true)?;
    let ((from_dialler, to_dialler), (from_acceptor, to_acceptor)) =
        (dialler.split(), acceptor.split());
    tokio::join!(
        forward.carry(first_bytes.as_slice().chain(from_dialler), to_acceptor),
        backward.carry(from_acceptor, to_dialler),
    );
    Ok(())
}

/// Returns the name of the dialler, and the bytes that were read to learn it.
async fn read_hello(socket: &mut TcpStream) -> io::Result<(String, Vec<u8>)> {
    let (mut frames, mut bytes) = (FrameReader::new(HELLO_BODY_BYTES_MAX), Vec::new());
    let frame = loop {
        if let Some(frame) = frames.next_frame().map_err(io::Error::other)? {
            break frame;
        }
        let known = bytes.len();
        if socket.read_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        frames.buffer().extend_from_slice(&bytes[known..]);
    };
    match Hello::decode(frame.body) {
        Ok(HelloRead::Known(hello)) => Ok((hello.name, bytes)),
        Ok(HelloRead::OtherVersion(_)) | Err(_) => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// One direction of a connection.
struct Direction {
    from: usize,
    to: usize,
    network: watch::Receiver<Network>,
}

impl Direction {
    /// Copies bytes over the link, until the sender or the receiver has closed its socket.
    async fn carry(
        &mut self,
        mut sender: impl AsyncRead + Unpin,
        mut receiver: impl AsyncWrite + Unpin,
    ) {
        let (departures, mut arrivals) = mpsc::channel(READS_IN_FLIGHT_MAX);
        let read = async {
            let mut buffer = vec![0; READ_BYTES];
            loop {
                // An empty read stands for the end of the connection.
                let length = sender.read(&mut buffer).await.unwrap_or(0);
                let queued = departures.send((Instant::now(), buffer[..length].to_vec())).await;
                if length == 0 || queued.is_err() {
                    return std::future::pending::<()>().await;
                }
            }
        };
        let write = async {
            while let Some((sent_at, bytes)) = arrivals.recv().await {
                self.pass(sent_at).await;
                if bytes.is_empty() || receiver.write_all(&bytes).await.is_err() {
                    break;
                }
            }
            // This fails if the receiver is gone.
            let _ = receiver.shutdown().await;
        };
        tokio::select! {
            () = read => {}
            () = write => {}
        }
    }

    /// Waits until what was sent at this time arrives.
    async fn pass(&mut self, sent_at: Instant) {
        loop {
            let Link { delay, is_cut } = self.network.borrow_and_update().link(self.from, self.to);
            if !is_cut && sent_at.elapsed() >= delay {
                return;
            }
            tokio::select! {
                () = sleep_until(sent_at + delay), if !is_cut => {}
                Ok(()) = self.network.changed() => {}
                else => return std::future::pending().await,
            }
        }
    }
}

#[cfg(test)]
mod tests;
