//! Connections between the engines of the nodes, over the existing connections between the nodes.

mod connect;
pub(crate) mod dial;
pub(crate) mod pool;
pub(crate) mod presence;
pub(crate) mod sockets;
