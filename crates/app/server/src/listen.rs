//! Listens on every address of a host.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, ToSocketAddrs};

/// Listens on all addresses of `host`, and returns the sockets and their common port. A name such as
/// `localhost` often has two, and clients choose either. Port 0 selects a free one.
///
/// # Errors
/// Fails if the host has no address of this machine, or if the port is taken on one of them.
pub(crate) fn listen(host: &str, port: u16) -> io::Result<(Vec<TcpListener>, u16)> {
    listen_on((host, port).to_socket_addrs()?.collect(), TcpListener::bind)
}

fn listen_on(
    mut addresses: Vec<SocketAddr>,
    bind: impl Fn(SocketAddr) -> io::Result<TcpListener>,
) -> io::Result<(Vec<TcpListener>, u16)> {
    addresses.sort_unstable();
    addresses.dedup();
    let mut listeners: Vec<TcpListener> = Vec::new();
    let mut port = None;
    let mut missing = None;
    for mut address in addresses {
        address.set_port(port.unwrap_or(address.port()));
        match bind(address) {
            Ok(listener) => {
                port = Some(listener.local_addr()?.port());
                listeners.push(listener);
            }
            // For example, `localhost` may have an IPv6 address where IPv6 is off.
            Err(error) if is_missing(&error) => missing = Some(error),
            Err(error) => return Err(error),
        }
    }
    let no_address = || missing.unwrap_or_else(|| io::Error::other("the host has no address"));
    port.map(|port| (listeners, port)).ok_or_else(no_address)
}

/// Returns whether this machine does not have the address.
fn is_missing(error: &io::Error) -> bool {
    error.kind() == ErrorKind::AddrNotAvailable || error.kind() == ErrorKind::Unsupported
}

/// Returns the items of a list without spaces around them. An empty one is due to a trailing comma.
pub(crate) fn items(list: &[String]) -> impl Iterator<Item = &str> {
    list.iter().map(|item| item.trim()).filter(|item| !item.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs a second loopback address")]
    fn every_address_of_a_host_accepts_connections_on_one_port() {
        let addresses = ["127.0.0.2:0", "127.0.0.1:0", "127.0.0.1:0"].map(address).to_vec();
        let (listeners, port) = listen_on(addresses, TcpListener::bind).unwrap();
        assert_eq!(listeners.len(), 2);
        for host in ["127.0.0.1", "127.0.0.2"] {
            assert!(TcpStream::connect((host, port)).is_ok(), "{host}");
        }
    }

    #[test]
    fn an_address_that_the_machine_lacks_is_left_out_if_there_is_another() {
        let without_ipv6 = |address: SocketAddr| match address {
            SocketAddr::V4(_) => TcpListener::bind(address),
            SocketAddr::V6(_) => Err(ErrorKind::AddrNotAvailable.into()),
        };
        let both = ["127.0.0.1:0", "[::1]:0"].map(address).to_vec();
        assert_eq!(listen_on(both, without_ipv6).unwrap().0.len(), 1);
        let error = listen_on(vec![address("[::1]:0")], without_ipv6).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::AddrNotAvailable);
        assert!(listen_on(vec![], without_ipv6).is_err());
    }
}
