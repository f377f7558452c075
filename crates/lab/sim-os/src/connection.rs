//! Faults of single connections.

use crate::call::Call;
use crate::kernel::network::SocketId;
use std::net::SocketAddrV4;
use std::time::Duration;

/// One machine's end of a TCP connection. Its faults do nothing once the connection is gone.
#[derive(Clone, Copy, Debug)]
pub struct Connection {
    pub(crate) socket: SocketId,
    /// The address of this end.
    pub local: SocketAddrV4,
    /// The address of the other end.
    pub remote: SocketAddrV4,
}

impl Connection {
    /// Both ends get `ECONNRESET`, and what is on its way is lost.
    pub fn reset(self) {
        Call::begin().network.reset(self.socket);
    }

    /// Drops all segments from now on, as a firewall does that has forgotten the connection.
    pub fn forget(self) {
        Call::begin().network.forget(self.socket);
    }

    /// Delivers nothing to this end for a while, and then everything, also if the other end has closed meanwhile.
    pub fn hold_incoming(self, duration: Duration) {
        let mut call = Call::begin();
        let until = call.now + duration;
        call.network.hold_incoming(self.socket, until);
    }

    /// Flips a bit in the next bytes that this end sends.
    pub fn corrupt(self) {
        Call::begin().network.corrupt(self.socket);
    }
}
