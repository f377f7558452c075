//! This group's part of cross-group transactions. `docs/internals/transactions.md` describes the protocol.
//!
//! `apply.rs` prepares, decides, resolves and forgets them. A prepared transaction leaves intents
//! (`intent.rs`), which every other read and write checks through [`IntentSource`].
//!
//! etcd's transactions within one group ([`Txn`](crate::Txn)) are not here, but with the keys.

mod apply;
mod codec;
mod command;
mod draft;
mod intent;
mod layout;
mod read;
mod reference_model;

pub(crate) use codec::{read_command, write_command};
pub use command::{
    Fate, IntentOwner, IntentWrite, Prepare, ReadCheck, TransactionId, TransactionRecord,
    TransactionState,
};
pub(crate) use command::{commands, each_use, is_of_clients};
pub use intent::Intent;
pub(crate) use layout::KINDS;
pub(crate) use read::{Access, IntentSource, check_txn_intents};
pub(crate) use reference_model::TransactionModel;
