//! Addresses for nodes that stay free while their node is down.

use parking_lot::Mutex;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU16, Ordering};

/// How many addresses this process has given out.
static GIVEN: AtomicU16 = AtomicU16::new(0);

/// Hosts that differ in the last byte only.
const HOSTS: u16 = 254;

/// Blocks of such hosts for one process: a whole search needs over a thousand hosts. The last block
/// ends at 127.255.
const BLOCKS: u16 = 6;

/// Locked while a free port is searched and while a process is started. Until a child runs its own
/// program, it holds all sockets of this process, so the port would be taken for the node that it
/// is meant for.
static LOOKING: Mutex<()> = Mutex::new(());

/// Starts a process while no socket looks for a port.
pub fn starting<T>(start: impl FnOnce() -> T) -> T {
    let _looking = LOOKING.lock();
    start()
}

/// Returns an address to listen on. An outgoing connection could take the port of a killed node
/// before the node is back. So each address has its own loopback host, from which nothing connects.
/// Systems with a single loopback address keep that risk.
pub fn free() -> SocketAddr {
    let _looking = LOOKING.lock();
    let own = (IpAddr::V4(own_host()), 0);
    let listener = TcpListener::bind(own).or_else(|_| TcpListener::bind("127.0.0.1:0"));
    listener.unwrap().local_addr().unwrap()
}

/// Different for every call in one process, and for processes that live at the same time.
fn own_host() -> Ipv4Addr {
    let [low, high, ..] = std::process::id().to_le_bytes();
    let number = GIVEN.fetch_add(1, Ordering::Relaxed);
    let (block, host) = (number / HOSTS, number % HOSTS + 1);
    assert!(block < BLOCKS, "this process has used all of its {} hosts", BLOCKS * HOSTS);
    let [block, host] = [block, host].map(|part| u8::try_from(part).expect("both are small"));
    Ipv4Addr::new(127, 64 + 32 * block + high % 32, low, host)
}
