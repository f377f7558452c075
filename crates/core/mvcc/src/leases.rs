//! Leases: keys that are deleted unless their owner renews them in time.
//!
//! That a lease exists, and which keys are attached to it, is replicated (`apply.rs`). Only the
//! leader knows how long it still lasts: `lessor.rs` tracks the time and proposes expiries, and
//! `keeper.rs` runs the lessor while its store leads. With `unapplied.rs` it answers renewals while
//! entries are being applied.

mod apply;
mod codec;
mod command;
mod keeper;
mod layout;
mod lessor;
mod question;
mod read;
mod reference_model;
mod unapplied;

pub(crate) use apply::LeaseChanges;
pub(crate) use codec::{read_command, write_command};
pub use command::LeaseEnd;
pub(crate) use command::{commands, each_use, is_of_clients};
pub use keeper::Keeper;
pub(crate) use layout::{KINDS, LeaseRecord};
pub use lessor::{EXPIRE_BATCH_MAX, Lessor, Remaining, Renewal, TAKE_OVER_MAX};
pub use question::{LeaseQuestion, LeaseTime, RenewAll, Renewals};
pub use read::LeaseInfo;
pub(crate) use read::read_leases;
pub(crate) use reference_model::LeaseModel;
