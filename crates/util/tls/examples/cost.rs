//! What encryption costs on this machine: connections a second, and bytes a second, with and without.
//!
//! `cargo run --release -p synod-tls --features measure --example cost`
//!
//! Both ends run in this process, on one thread each for bytes and on one together for connections, so
//! a connection's figure is the work of both sides.

#![allow(clippy::unwrap_used, reason = "an example ends where something is not as expected")]

use std::time::{Duration, Instant};
use synod_testkit::authority::Authority;
use synod_tls::{Identity, PeerFiles, PeerTls, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// How often each figure is measured, in turn.
const ROUNDS: usize = 5;
/// Connections in one measurement.
const CONNECTIONS: usize = 300;
/// As the transport gathers.
const WRITE_BYTES: usize = 256 << 10;
/// Bytes in one measurement.
const MUCH_BYTES: usize = 512 << 20;

fn main() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let threads =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let threads = threads.unwrap();
    let tls = peer_tls();
    for _ in 0..ROUNDS {
        for (name, tls) in [("plain", None), ("TLS", Some(&tls))] {
            let took = runtime.block_on(connections(tls));
            let each_micros = took.as_micros() / CONNECTIONS as u128;
            let moved = threads.block_on(bytes(tls.cloned()));
            let mebibytes = MUCH_BYTES as f64 / f64::from(1 << 20) / moved.as_secs_f64();
            println!("{name:<6} {each_micros:>6} us a connection, {mebibytes:>6.0} MiB/s");
        }
    }
}

/// Certificates with keys on the curve P-256, shown and checked by both sides.
fn peer_tls() -> PeerTls {
    let directory = tempfile::tempdir().unwrap();
    let authority = Authority::new(directory.path(), "ca");
    let pair = authority.issue(directory.path(), "node");
    let identity = Identity { certificate: pair.certificate, key: pair.key };
    let authorities = authority.file;
    let files = PeerFiles::Signed { identity, dialling: None, authorities, allowed: None };
    PeerTls::load(files).unwrap()
}

async fn pair(listener: &TcpListener, tls: Option<&PeerTls>) -> (Stream, Stream) {
    let address = listener.local_addr().unwrap();
    let dialling = TcpStream::connect(address);
    let (dialled, accepted) = tokio::join!(dialling, listener.accept());
    let (dialled, accepted) = (dialled.unwrap(), accepted.unwrap().0);
    // As both ports do: a handshake's small messages must not wait for acknowledgements.
    dialled.set_nodelay(true).unwrap();
    accepted.set_nodelay(true).unwrap();
    let Some(tls) = tls else { return (dialled.into(), accepted.into()) };
    let name = address.to_string();
    let (dialled, accepted) = tokio::join!(tls.connect(&name, dialled), tls.accept(accepted));
    (dialled.unwrap(), accepted.unwrap())
}

/// One after the other; each says one byte, so that both sides are through.
async fn connections(tls: Option<&PeerTls>) -> Duration {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let begun = Instant::now();
    for _ in 0..CONNECTIONS {
        let (mut dialled, mut accepted) = pair(&listener, tls).await;
        dialled.write_u8(1).await.unwrap();
        dialled.flush().await.unwrap();
        accepted.read_u8().await.unwrap();
    }
    begun.elapsed()
}

async fn bytes(tls: Option<PeerTls>) -> Duration {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (mut dialled, mut accepted) = pair(&listener, tls.as_ref()).await;
    let begun = Instant::now();
    let writing = tokio::spawn(async move {
        let bytes = vec![7; WRITE_BYTES];
        for _ in 0..MUCH_BYTES / WRITE_BYTES {
            dialled.write_all(&bytes).await.unwrap();
        }
        dialled.flush().await.unwrap();
        dialled
    });
    let mut buffer = vec![0; 64 << 10];
    let mut left = MUCH_BYTES;
    while left > 0 {
        left -= accepted.read(&mut buffer).await.unwrap();
    }
    drop(writing.await.unwrap());
    begun.elapsed()
}
