//! Encrypted, incremental backups, in an S3-compatible store or in a directory. `docs/format/backup-store.md` has the format.
//!
//! A **point** is one backup, and says whether it is of one moment. It lists the **runs** of sorted changes whose overlay is each
//! group's state. Runs consist of chunks, and may refer to further chunks with the bytes of objects and messages.
//!
//! - A [`Chain`] writes one point after another.
//! - [`Store::points`] lists them, and [`Store::choose`] opens one as a [`crate::Backup`].
//! - A [`Maintenance`] prunes and verifies, also while the chain goes on.
//! - A [`SinglePoint`] writes one point to a directory instead, through a [`Link`]. [`crate::BackupDirectory`] lists and removes those.
//!
//! # Invariants of a store
//! - A point is written after all its chunks, and deleted before any of them.
//! - A point refers only to chunks of its parent, and to chunks with a higher sequence than the parent's. So a chunk that is not
//!   newer than a point, and that this point does not refer to, is needed by no later one. Pruning needs no lock and no clock
//!   of the store.
//! - A point is *passed over* if its sequence lies between those of a later point and of that one's parent. Restores ignore it: its
//!   writer was replaced, or never learned of its success.
//! - A delta builds only on a point that the cluster remembers, never on one of a clone or of a history that was reverted.
//! - Each cluster writes and deletes only in its own folder.
//! - The store sees ids, times and sizes, but no name or value of a user.
//!
//! All calls block their thread.

mod cache;
mod chain;
mod chunks;
mod group;
mod index;
mod key;
mod lineage;
mod link;
mod maintenance;
mod place;
mod point;
mod prefetch;
mod progress;
mod read;
mod references;
mod runs;
mod single;
mod single_delete;
mod store;
mod stored_retention;
mod upload;
mod uploads;

pub use chain::{Chain, PointWriter};
pub use index::{EarlierFiles, IndexWriter};
pub use key::RecoveryKey;
pub(crate) use key::random;
pub use lineage::{Lineage, PointId};
pub(crate) use link::{ChunkId, Survey};
pub use link::{Link, ObjectsRead, Request, Scope};
pub use maintenance::{Maintained, Maintenance, Retention};
pub use point::PointName;
pub(crate) use prefetch::Prefetcher;
pub use progress::RestoreProgress;
pub(crate) use read::OpenPoint;
pub use read::{Choice, RestoreSize};
pub(crate) use references::sequence_in;
pub use single::SinglePoint;
pub use store::{Pending, Store, StoreAddress};
pub use stored_retention::{FoundRetention, StoredRetention};
