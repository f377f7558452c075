//! A client of Synod or any etcd v3 server.
//!
//! [`Client`] distributes requests over endpoints and retries only what is safe to repeat.
//! [`Watcher`] follows changes, and continues at another endpoint if one fails. [`Session`] keeps a
//! lease alive and reports whether it can still be relied on. [`Lock`] and [`Election`] belong to a
//! session; their [`Guard`]s report when they are lost. Locks are ordinary keys (`docs/guides/locks.md`)
//! and exclude locks of etcd's own clients. [`Client::register`] makes a server known by the name of its
//! service, and [`Client::instances`] finds such servers. [`transactions`] has commits over several key spaces, znodes and files.
//!
//! A holder that is paused may not notice in time that it lost a lock. To be safe, pass the guard's
//! [`Sequencer`] to the resource that the lock protects, and let it check the sequencer.
//!
//! ```no_run
//! # async fn example() -> Result<(), synod_client::Error> {
//! use synod_client::{Client, Options, SessionOptions};
//!
//! let client = Client::connect(["127.0.0.1:2379"], Options::default())?;
//! let session = client.session(SessionOptions::default()).await?;
//! let guard = session.lock("jobs").acquire().await?;
//! tokio::select! {
//!     loss = guard.lost() => eprintln!("stop: {loss}"),
//!     () = work(guard.sequencer().to_string()) => guard.release().await?,
//! }
//! # Ok(())
//! # }
//! # async fn work(_: String) {}
//! ```
//!
//! # Invariants
//! - A write is retried only if it was certainly not done, or has an id; [`Error`] tells which was the case.
//! - A watch reports each event once and in order, or reports that history was compacted.
//! - A guard is returned only for a claim that held in a state read after the wait. While it is
//!   [`Hold::Held`], its lease has not expired: the client starts counting before the cluster does.

mod attempts;
mod balance;
mod barrier;
mod broadcast;
mod call;
mod check;
mod claim;
mod client;
mod clock;
mod dial;
mod election;
mod error;
mod guard;
mod keys;
mod kv;
mod lease;
mod lock;
mod login;
mod options;
mod service;
mod session;
pub mod transactions;
mod txn;
mod watch;

pub use barrier::{Barrier, DoubleBarrier};
pub use broadcast::{Listener, Route};
pub use call::{Call, Kind, UserChannel};
pub use check::Check;
pub use client::Client;
pub use dial::{Dial, DialError};
pub use election::{Election, Leader, Observer};
pub use error::{Error, Fate, Loss, Refusal};
pub use guard::{Guard, Hold};
pub use keys::Keys;
pub use kv::{Delete, DeleteAnswer, Get, GetAnswer, Put, PutAnswer};
pub use lease::{Granted, Remaining};
pub use lock::Lock;
pub use options::{Options, SessionOptions};
pub use service::{Instance, Instances, Registration};
pub use session::Session;
pub use synod_api::mvccpb::{Event, KeyValue, event::EventType};
pub use synod_balance::Policy;
pub use synod_lock::session::{End, State};
pub use synod_lock::{Mode, Sequencer, SequencerError};
pub use txn::{Answer, Compare, Txn, TxnAnswer};
pub use watch::{Changes, Watch, Watcher};
