//! Finds the address under which other machines reach this one. Sends no packet.

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use synod_cli::problem::Problem;

/// Reserved for documentation (RFC 5737), so only the default route leads to it.
const BEHIND_DEFAULT_ROUTE: &str = "192.0.2.1:9";

/// The machine's only IPv4 address, or the only one on the interface of its default route. Without Linux's tables, the source
/// address of that route.
pub(crate) fn own() -> Result<String, Problem> {
    if !cfg!(target_os = "linux")
        && let Some(address) = towards(BEHIND_DEFAULT_ROUTE)
    {
        return Ok(address);
    }
    let read = |file| read_to_string(file).unwrap_or_default();
    let all = local_addresses(&read("/proc/net/fib_trie"));
    let routes = read("/proc/net/route");
    let is_likely = |it: &&Ipv4Addr| all.len() == 1 || is_on_default_interface(**it, &routes);
    if let [address] = all.iter().filter(is_likely).collect::<Vec<_>>()[..] {
        return Ok(address.to_string());
    }
    let found: Vec<_> = all.iter().map(Ipv4Addr::to_string).collect();
    let choice = if found.is_empty() { "HOST".to_owned() } else { found.join(" or ") };
    Err(Problem::Usage(format!(
        "cannot tell at which address other machines reach this one: add --address {choice}"
    )))
}

/// The address from which this machine connects to `HOST:PORT`.
pub(crate) fn towards(member: &str) -> Option<String> {
    let source = |target: SocketAddr| {
        let any: IpAddr = if target.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(target).ok()?;
        Some(socket.local_addr().ok()?.ip().to_string())
    };
    member.to_socket_addrs().ok()?.find_map(source)
}

/// In `fib_trie`, a line `|-- ADDRESS` is followed by one for each of its routes.
fn local_addresses(trie: &str) -> BTreeSet<Ipv4Addr> {
    let leaves = trie.split("|--").filter(|leaf| leaf.contains("/32 host LOCAL"));
    let addresses = leaves.filter_map(|leaf| leaf.split_whitespace().next()?.parse().ok());
    addresses.filter(|it: &Ipv4Addr| !it.is_loopback() && !it.is_link_local()).collect()
}

fn is_on_default_interface(address: Ipv4Addr, table: &str) -> bool {
    let routes: Vec<_> = table.lines().filter_map(route).collect();
    let address = u32::from_ne_bytes(address.octets());
    routes.iter().any(|&(interface, network, mask)| {
        mask != 0 && address & mask == network && routes.contains(&(interface, 0, 0))
    })
}

/// The interface, destination and mask in a line of `/proc/net/route`.
fn route(line: &str) -> Option<(&str, u32, u32)> {
    let fields: Vec<_> = line.split_whitespace().collect();
    let number = |at: usize| u32::from_str_radix(fields.get(at)?, 16).ok();
    Some((fields.first()?, number(1)?, number(7)?))
}
