//! How the sockets of clients and servers are set up.

use crate::limits::{CONNECT_TIMEOUT, KEEP_ALIVE_AFTER, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_PROBES};
use rustix::net::sockopt::{
    set_socket_keepalive, set_tcp_keepcnt, set_tcp_keepidle, set_tcp_keepintvl, set_tcp_nodelay,
};
use std::io;
use std::os::fd::AsFd;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Sends small messages at once, and notices when the other machine is gone.
pub(crate) fn set_up(socket: impl AsFd) -> io::Result<()> {
    set_tcp_nodelay(&socket, true)?;
    set_tcp_keepidle(&socket, KEEP_ALIVE_AFTER)?;
    set_tcp_keepintvl(&socket, KEEP_ALIVE_INTERVAL)?;
    set_tcp_keepcnt(&socket, KEEP_ALIVE_PROBES)?;
    Ok(set_socket_keepalive(&socket, true)?)
}

/// Connects to a server.
pub(crate) async fn connect(address: &str) -> io::Result<TcpStream> {
    let connecting = timeout(CONNECT_TIMEOUT, synod_tls::dial(address));
    let stream = connecting.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
    set_up(&stream)?;
    Ok(stream)
}
