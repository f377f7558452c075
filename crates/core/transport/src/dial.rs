//! The outgoing connection to one peer: dials, performs the handshake, writes queued frames, and
//! reconnects.

use crate::backoff::ReconnectDelays;
use crate::limits::{
    CONNECT_TIMEOUT, FRAME_BODY_BYTES_MAX, HANDSHAKE_TIMEOUT, HELLO_BODY_BYTES_MAX,
    OBSERVED_PING_INTERVAL, PING_INTERVAL, REFUSED_DELAY, WRITE_BYTES_TARGET,
};
use crate::links::{Links, Pings};
use crate::secure;
use crate::stream::{Disconnect, FrameReceiver, read_hello, send_refusal, write_frame};
use crate::transport::{Peer, Shared};
use crate::writer::{FrameWriter, SharedWriter};
use crate::{Frame, FrameKind, Hello, LocalPeer, PROTOCOL_VERSION, Refusal, RefusalCode};
use bytes::Bytes;
use std::io;
use std::sync::Arc;
use synod_consensus::StoreId;
use synod_tls::WriteHalf;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tracing::{debug, info, warn};

/// Keeps a connection to `peer` open until the task is aborted.
pub(crate) async fn keep_connected<L: LocalPeer>(
    shared: Arc<Shared<L>>,
    peer: Arc<Peer>,
    seed: u64,
) {
    let mut backoff = ReconnectDelays::new(seed);
    loop {
        let mut hello_changes = shared.hello_changes.subscribe();
        hello_changes.mark_unchanged();
        let ended = match connect(&shared, &peer).await {
            Ok(connection) => {
                backoff.reset();
                let ended = run(&shared, &peer, connection, hello_changes).await;
                report(&shared, &peer, &ended);
                ended
            }
            Err(ended) => {
                report(&shared, &peer, &ended);
                peer.try_next_address();
                ended
            }
        };
        let delay = match ended {
            Disconnect::HelloChanged => continue,
            Disconnect::Refused(refusal) | Disconnect::RefusedBy(refusal)
                if !refusal.is_transient() =>
            {
                REFUSED_DELAY
            }
            _ => backoff.delay(),
        };
        tokio::select! {
            () = sleep(delay) => {}
            () = peer.dial_now.notified() => {}
        }
    }
}

/// Serves the connection until it ends, or the hello changes.
async fn run<L: LocalPeer>(
    shared: &Shared<L>,
    peer: &Peer,
    (incoming, write_half, hello): Connection,
    mut hello_changes: watch::Receiver<u64>,
) -> Disconnect {
    shared.reports.forget(&peer.name);
    // etcd's text: the scripts of Bitnami's image wait for it when a member restarts.
    info!(
        peer = %peer.name, store = %hello.store, address = %peer.address(),
        "established TCP streaming connection with remote peer"
    );
    let (link, pings) = (shared.links.to(hello.store), Pings::default());
    let writer = FrameWriter::shared(write_half, Arc::clone(&link));
    peer.outbox.open(Arc::clone(&writer));
    shared.add_route(hello.store, &peer.outbox);
    shared.clones().connected(&peer.name, &hello);
    let on_pong = || {
        pings.answered(&link);
        shared.clones().pong(&peer.name);
    };
    let ended = tokio::select! {
        ended = write_frames(peer, &writer, &shared.links, &pings) => ended,
        ended = read_pongs(shared, incoming, hello.version, on_pong) => ended,
        _ = hello_changes.changed() => Disconnect::HelloChanged,
    };
    shared.clones().disconnected(&peer.name);
    shared.remove_route(hello.store, &peer.outbox);
    peer.outbox.close();
    link.disconnections.add(1);
    ended
}

/// A connection after the handshake, and the peer's hello.
pub(crate) type Connection = (FrameReceiver, WriteHalf, Hello);

/// Connects to the peer in the newest version of the protocol that both nodes speak: an older
/// release refuses a version that it does not know.
pub(crate) async fn connect<L: LocalPeer>(
    shared: &Shared<L>,
    peer: &Peer,
) -> Result<Connection, Disconnect> {
    let mut version = PROTOCOL_VERSION;
    loop {
        let address = peer.address();
        let socket = connect_tcp(&address).await?;
        let exchange = exchange_hello(shared, peer, (&address, socket), version);
        match timeout(HANDSHAKE_TIMEOUT, exchange).await.unwrap_or(Err(Disconnect::Silent)) {
            Err(Disconnect::RefusedBy(refusal))
                if refusal.code == RefusalCode::Version
                    && version > shared.local.oldest_protocol() =>
            {
                version -= 1;
            }
            outcome => return outcome,
        }
    }
}

async fn connect_tcp(address: &str) -> Result<TcpStream, Disconnect> {
    let connecting = synod_tls::dial(address);
    let late = || Err(io::Error::new(io::ErrorKind::TimedOut, "connecting to the peer timed out"));
    let socket = timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or_else(|_| late())?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Exchanges hellos, and lets the node admit or refuse the peer.
async fn exchange_hello<L: LocalPeer>(
    shared: &Shared<L>,
    peer: &Peer,
    (address, socket): (&str, TcpStream),
    version: u32,
) -> Result<Connection, Disconnect> {
    let (mut incoming, mut write_half, hello) =
        greet(shared, (address, socket), &shared.hello(version)).await?;
    if let Err(refusal) = check_hello(shared, peer, &hello) {
        send_refusal(&mut write_half, &refusal).await;
        return Err(Disconnect::Refused(refusal));
    }
    incoming.set_body_bytes_max(FRAME_BODY_BYTES_MAX);
    Ok((incoming, write_half, hello))
}

/// Returns the store that answers at `address` with a certificate for it. Asks as a node that wants to
/// join, which the other side answers without dialling back in turn.
pub(crate) async fn store_at<L: LocalPeer>(
    shared: &Shared<L>,
    address: &str,
    version: u32,
) -> Result<StoreId, Disconnect> {
    let socket = connect_tcp(address).await?;
    let own = Hello { joining: true, ..shared.hello(version) };
    let (_, _, hello) = greet(shared, (address, socket), &own).await?;
    Ok(hello.store)
}

/// Sends the hello `own`, after the TLS handshake if encryption is on, and reads the answer.
async fn greet<L: LocalPeer>(
    shared: &Shared<L>,
    (address, socket): (&str, TcpStream),
    own: &Hello,
) -> Result<Connection, Disconnect> {
    let stream = secure::dialled(socket, address, shared.tls.as_ref()).await?;
    let (read_half, mut write_half) = stream.into_split();
    let mut incoming = FrameReceiver::new(read_half, HELLO_BODY_BYTES_MAX);
    write_frame(&mut write_half, &Frame::without_group(FrameKind::Hello, own.encode())).await?;
    let answer = incoming.next().await?;
    match answer.kind {
        FrameKind::Welcome => Ok((incoming, write_half, read_hello(answer)?)),
        FrameKind::Refuse => Err(read_refusal(answer)),
        other => Err(Disconnect::Unexpected(other)),
    }
}

pub(crate) fn read_refusal(frame: Frame) -> Disconnect {
    match Refusal::decode(frame.body) {
        Ok(refusal) => Disconnect::RefusedBy(refusal),
        Err(error) => Disconnect::Body(error),
    }
}

fn check_hello<L: LocalPeer>(
    shared: &Shared<L>,
    peer: &Peer,
    hello: &Hello,
) -> Result<(), Refusal> {
    if !peer.name.is_empty() && hello.name != peer.name {
        return Err(Refusal::misrouted(&peer.name, &hello.name));
    }
    shared.clones().check(hello, std::time::Instant::now())?;
    shared.local.admit(Some(&peer.name), hello)
}

/// Writes queued frames in batches, and pings the peer every [`PING_INTERVAL`], or more often while the links are observed.
async fn write_frames(
    peer: &Peer,
    writer: &SharedWriter,
    links: &Links,
    pings: &Pings,
) -> Disconnect {
    let mut ping = interval(PING_INTERVAL);
    ping.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let is_ping_due = tokio::select! {
            () = peer.outbox.ready() => false,
            _ = ping.tick() => true,
        };
        let mut writer = writer.lock().await;
        if is_ping_due {
            Frame::without_group(FrameKind::Ping, Bytes::new()).encode_into(&mut writer.unwritten);
            pings.sent();
            if links.are_observed() {
                ping.reset_after(OBSERVED_PING_INTERVAL);
            }
        }
        peer.outbox.drain_into(&mut writer.unwritten);
        loop {
            if let Err(ended) = writer.write().await {
                return ended;
            }
            if !peer.outbox.drain_into(&mut writer.unwritten) {
                break;
            }
        }
        writer.unwritten.shrink_to(WRITE_BYTES_TARGET);
    }
}

/// Reads the peer's pongs; returns when the connection ends, the peer stays silent, or `version` is
/// no longer accepted.
async fn read_pongs<L: LocalPeer>(
    shared: &Shared<L>,
    mut incoming: FrameReceiver,
    version: u32,
    on_pong: impl Fn(),
) -> Disconnect {
    loop {
        match incoming.next().await {
            Ok(frame) => match frame.kind {
                FrameKind::Pong => {
                    on_pong();
                    if let Err(refusal) = shared.check_version(version) {
                        return Disconnect::Refused(refusal);
                    }
                }
                FrameKind::Refuse => return read_refusal(frame),
                other => return Disconnect::Unexpected(other),
            },
            Err(ended) => return ended,
        }
    }
}

/// Logs each new reason for a lost connection once per peer, and reports refusals to the node.
fn report<L: LocalPeer>(shared: &Shared<L>, peer: &Peer, ended: &Disconnect) {
    if let Disconnect::RefusedBy(refusal) = ended {
        shared.local.refused_by(&peer.name, refusal);
    }
    if !shared.reports.is_new(&peer.name, &ended.to_string()) {
        return;
    }
    let (name, address) = (&peer.name, peer.address());
    match ended {
        Disconnect::HelloChanged => debug!(peer = %name, "reconnecting to peer with a new hello"),
        Disconnect::Refused(refusal) | Disconnect::RefusedBy(refusal) if refusal.is_transient() => {
            debug!(peer = %name, %address, "not yet: {refusal}");
        }
        Disconnect::Refused(refusal) => warn!(peer = %name, %address, "refused peer: {refusal}"),
        Disconnect::RefusedBy(refusal) => warn!(peer = %name, %address, "peer refuses: {refusal}"),
        other => info!(peer = %name, %address, "no connection to peer: {other}"),
    }
}
