//! Turns a socket into a connection, with TLS if the node has certificates.
//!
//! # Invariants
//! - With TLS, no byte of a hello is trusted before the certificates are verified.
//! - A peer whose encryption setting differs is told so, in a form that it can read.

use crate::limits::{HELLO_BODY_BYTES_MAX, READ_BYTES};
use crate::stream::{Disconnect, FrameReceiver, send_refusal};
use crate::{FrameKind, Refusal};
use synod_tls::{HandshakeError, PeerTls, Stream, is_tls};
use tokio::net::TcpStream;

/// Establishes a connection on an accepted socket.
pub(crate) async fn accepted(
    socket: TcpStream,
    tls: Option<&PeerTls>,
) -> Result<Stream, Disconnect> {
    match tls {
        Some(tls) => match tls.accept(socket).await {
            Err(HandshakeError::NotTls(Some(socket))) => {
                Err(refuse_plain(socket.into(), Refusal::encryption_demanded()).await)
            }
            other => Ok(other?),
        },
        None if is_tls(&socket).await? => Err(refuse_encrypted(socket).await),
        None => Ok(socket.into()),
    }
}

/// Establishes a connection on a socket that was dialled at `address`.
pub(crate) async fn dialled(
    socket: TcpStream,
    address: &str,
    tls: Option<&PeerTls>,
) -> Result<Stream, Disconnect> {
    match tls {
        Some(tls) => Ok(tls.connect(address, socket).await?),
        None => Ok(socket.into()),
    }
}

/// Refuses a peer that uses plain text. Reads its hello first, so that it can read the refusal.
async fn refuse_plain(stream: Stream, refusal: Refusal) -> Disconnect {
    let (read_half, mut write_half) = stream.into_split();
    match FrameReceiver::new(read_half, HELLO_BODY_BYTES_MAX).next().await {
        Ok(frame) if frame.kind == FrameKind::Hello => {}
        Ok(frame) => return Disconnect::Unexpected(frame.kind),
        Err(ended) => return ended,
    }
    send_refusal(&mut write_half, &refusal).await;
    Disconnect::Refused(refusal)
}

/// Refuses a peer that uses TLS, in plain text. The peer detects this and reports the difference.
async fn refuse_encrypted(socket: TcpStream) -> Disconnect {
    let refusal = Refusal::encryption_unknown();
    // Unread data would reset the connection on closing, and the peer could lose the refusal.
    let mut hello = vec![0; READ_BYTES];
    let _ = socket.try_read(&mut hello);
    let (_, mut write_half) = Stream::from(socket).into_split();
    send_refusal(&mut write_half, &refusal).await;
    Disconnect::Refused(refusal)
}
