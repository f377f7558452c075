//! Opens byte streams to the services of every node.

use crate::peer_admission::PeerAdmission;
use crate::services::Services;
use std::io;
use std::net::Ipv4Addr;
use synod_consensus::StoreId;
use synod_transport::{InboundStream, Refusal, RefusalCode, Service, Stream, Transport};
use tokio::net::{TcpListener, TcpStream};

/// Opens a stream from `own` to `store`, which may be the same node.
pub(crate) async fn open_stream(
    transport: Transport<PeerAdmission>,
    own: StoreId,
    store: StoreId,
    service: Service,
) -> io::Result<Stream> {
    if own == store {
        open_own(transport.local().services(), own, service).await
    } else {
        transport.open_stream(store, service).await
    }
}

/// Opens a stream to this node: a pair of sockets, since no node dials its own peer port.
async fn open_own(services: &Services, own: StoreId, service: Service) -> io::Result<Stream> {
    let take_stream = services.accept(own, service).map_err(own_refusal)?;
    let (near, far) = socket_pair().await?;
    take_stream(InboundStream::uncounted(far.into()));
    Ok(near.into())
}

fn own_refusal(refusal: Refusal) -> io::Error {
    let kind = match refusal.code {
        RefusalCode::Busy => io::ErrorKind::ResourceBusy,
        _ => io::ErrorKind::Unsupported,
    };
    io::Error::new(kind, refusal)
}

/// Both ends of a connection over loopback. The listener exists for a moment only, and closes the
/// connections of other processes.
async fn socket_pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let near = TcpStream::connect(listener.local_addr()?).await?;
    let own = near.local_addr()?;
    loop {
        let (far, address) = listener.accept().await?;
        if address == own {
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            return Ok((near, far));
        }
    }
}
