//! This group's share of transactions over several groups. `docs/internals/transactions.md` describes the protocols.
//!
//! `apply.rs` prepares, commits and resolves parts, and `decide.rs` keeps the decisions and votes. A prepared transaction
//! leaves intents (`intent.rs`), which every other read and write checks through [`IntentSource`].
//!
//! etcd's transactions within one group ([`Txn`](crate::Txn)) are not here, but with the keys.

mod apply;
mod codec;
mod command;
mod decide;
mod draft;
mod intent;
mod layout;
mod read;
mod record;
mod reference_model;
mod update;

pub(crate) use codec::{read_command, write_command};
pub use command::{
    Attempt, Author, Commit, CommitProtocol, Fate, IntentWrite, Messages, Part, Settlement,
    TransactionCommand, TransactionId, TransactionReply, VoteReply, VoteStep,
};
pub use intent::Intent;
pub(crate) use layout::KINDS;
pub(crate) use read::{Access, IntentSource, check_txn_intents};
pub use record::{Decision, DecisionRecord, Ledger, PreparedRecord};
pub(crate) use reference_model::TransactionModel;
pub use update::{Increment, Update, UpdateRefusal};
