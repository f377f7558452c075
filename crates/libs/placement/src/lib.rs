//! Where data lives: which node has a key, and how a change of the nodes moves as little as possible.
//!
//! - A [`Scheme`] finds the node of a key from the nodes alone, so everyone who knows them finds the same one: a
//!   [`Ring`], [`Rendezvous`] hashing, [`Jump`] hashing and [`Maglev`] hashing. [`BoundedLoad`] limits what each node
//!   gets from any of them.
//! - A [`SlotTable`] names the nodes of each of a few thousand slots, and [`plan`] changes it when nodes come, go or
//!   grow. Tables balance better than hashing, respect zones, and can be looked at before data moves.
//!
//! Capacities are relative: a node with twice the capacity of another gets twice as much.
//!
//! # Invariants
//! - Equal input gives equal results, on every machine and in every release.
//! - No two copies of a slot are on one node, nor in one zone while there are enough zones.
//!
//! # Tests
//! Beside each module. `tests/suite/` plans random changes, and compares what moves with the least that could.

mod bounded;
mod hash;
mod jump;
mod maglev;
mod node;
mod plan;
mod rendezvous;
mod ring;
mod scheme;
mod slots;

pub use bounded::BoundedLoad;
pub use hash::hash_key;
pub use jump::Jump;
pub use maglev::{Maglev, TABLE_SIZE};
pub use node::{Node, NodeId, ZoneId};
pub use plan::{SLOTS_MAX, plan};
pub use rendezvous::Rendezvous;
pub use ring::{POINTS_DEFAULT, Ring};
pub use scheme::Scheme;
pub use slots::{Move, SlotTable};
