//! Durable storage of a node: the write-ahead log of all its groups, and the storage engine under
//! their state machines.
//!
//! - [`Log`] is the node's only write-ahead log. Its groups share it, so that many writes share one
//!   sync.
//! - [`Engine`] is an ordered key-value store, with an on-disk implementation and an in-memory
//!   reference model.
//! - [`StateStore`] is what a host knows of the states of any state machine.
//! - [`Disk`] gives access to the file system. The real implementation has a simulated counterpart
//!   that loses, tears and refuses writes.
//! - [`DirectoryLock`] keeps a second process out of a data directory.
//!
//! The crate knows no protocol, client or snapshot format. The host decides which thread calls
//! [`Log::sync`], and for how many writes.
//!
//! # Invariants
//!
//! - Opening a log returns everything that a successful [`Log::sync`] covered, in order, or fails.
//!   It never returns bytes that were not written.
//! - A failed write or sync is final for the process.
//! - After a crash the engine holds a prefix of what was written to it.
//!
//! # Boundaries
//! The log uses files only through [`Disk`]. The engine has no log of its own: after a crash, the node applies the end of
//! each group's log again.
//!
//! # Tests
//!
//! `tests/suite/log_crash.rs` (power loss at every operation), `log_rot.rs` (every byte flipped),
//! `log_format.rs` (golden files) and `engine_contract.rs` (both engines against a model), and
//! tests in each module.

mod disk;
mod engine;
mod lock;
mod log;
mod private;
mod record;
mod state;

pub use disk::{CrashPolicy, Disk, DiskFile, PUNCH_ZEROED_BYTES, RealDisk, SimDisk, Space};
pub use engine::{
    BLOB_BYTES_MIN, CACHE_BYTES_DEFAULT, Compression, Direction, Engine, EngineDirectory,
    EngineError, KEY_BYTES_MAX, KeyBounds, KeyScan, LsmEngine, LsmOptions, MemoryEngine,
    OPEN_FILES_DEFAULT, OpenEngineError, Rewritten, Scan, ScanWithRemoved, View, WriteBatch,
};
pub use lock::{DirectoryLock, LockError};
pub use log::{
    BATCH_BYTES_MAX, LOG_FORMAT_VERSION, Log, LogError, LogFault, LogIdentity, LogOptions,
    LogPosition, LogStats, OpenError, PREALLOCATED_BYTES_DEFAULT, RECLAIM_BATCH_BYTES,
    RECLAIM_MULTIPLE, RECLAIM_SLACK_SEGMENTS, RECLAIM_STEP_BYTES, Reclaimed, SECTOR_BYTES,
    SEGMENT_BYTES_DEFAULT,
};
pub use record::{Generation, GroupLog, Record};
pub use state::{StateError, StatePart, StateStore, StateView, StateWriter};
