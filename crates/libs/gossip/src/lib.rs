//! Who is alive in a network of up to ten thousand nodes, and what each node says of itself.
//!
//! Each node probes others in turn, and spreads what it learns along with its packets: the protocol is SWIM (Das, Gupta, Motivala,
//! 2002), as `foca` implements it. Three things are added:
//!
//! - A node that gets few answers doubts itself first, and waits longer before it accuses others (`health.rs`; after Lifeguard,
//!   Dadgar, Phillips, Currey, 2018).
//! - Nodes compare hashes of all they know with a random other one, so a newcomer soon knows everybody, and nobody misses a
//!   change for long (`exchange.rs`).
//! - Each node has [facts](Gossip::set_facts) about itself, which reach all others.
//!
//! Gossip informs. What must never be wrong is for consensus to decide.
//!
//! [`Broadcast`] sends small messages to all nodes.
//!
//! # Invariants
//! - Only a node itself changes its facts, and only itself can say that it lives on after it was declared dead.
//! - Equal seeds and equal input give equal output.
//!
//! # Tests
//! Beside each module. `tests/suite/` simulates networks that lose packets, starve and lose nodes; `examples/network.rs` measures
//! large ones.

mod broadcast;
mod codec;
mod comparison;
mod exchange;
mod facts;
mod gossip;
mod health;
mod output;
mod peer;

pub use broadcast::{
    Broadcast, MESSAGE_BYTES_MAX, MESSAGE_RETENTION, MESSAGES_MAX, NotSent, Route,
};
pub use comparison::{Cost, cost};
pub use facts::{FACTS_BYTES_MAX, TooLarge};
pub use gossip::{Gossip, PACKET_BYTES_MAX, Settings};
pub use output::Event;
pub use peer::Peer;
pub use synod_codec::DecodeError;
