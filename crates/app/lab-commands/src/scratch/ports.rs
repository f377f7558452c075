//! Reserves free loopback ports for nodes.

use std::io;
use std::net::Ipv4Addr;
use tokio::net::TcpSocket;

/// Ports that the system gives to no other process that asks for a free one, not even while a node is
/// down. Each has a socket that does not listen, beside which Linux lets the node bind its own.
#[derive(Default, Debug)]
pub(super) struct ReservedPorts(Vec<TcpSocket>);

impl ReservedPorts {
    pub(super) fn reserve(&mut self) -> io::Result<u16> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let port = socket.local_addr()?.port();
        self.0.push(socket);
        Ok(port)
    }

    /// Frees the ports, except where nodes can bind them anyway.
    pub(super) fn hand_over(&mut self) {
        if !cfg!(target_os = "linux") {
            self.0.clear();
        }
    }
}
