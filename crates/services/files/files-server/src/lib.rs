//! Stores and reads files on the nodes of a cluster, for any protocol.
//!
//! A node has two roles. As a **gateway** it serves the calls of [`Files`]: it splits bodies into chunks, sends them to the
//! members of a row, and commits the entries that `synod-files-rules` decides on. As a **store** it keeps chunks on its disks,
//! serves them to gateways, and repairs itself. [`FilesService`] starts both. `docs/internals/files.md` explains the design.
//!
//! The order of the steps that keeps data safe is in [`synod_files_rules::procedures`]. This crate runs them (`local_node.rs`), and
//! has the streams, buffers, memory budgets and threads.
//!
//! The leader of the group of files also applies lifecycle rules (`expire.rs`), deletes the pieces of deleted objects (`collect.rs`),
//! saves the sizes of buckets (`usage.rs`), and examines policies (`principals.rs`).
//!
//! # Invariants
//! - An acknowledged write is synced on a majority of its stores, and of the group's members.
//! - A read returns exactly the bytes that were written, or fails.
//! - What the leader deletes or expires takes effect only in its term.
//! - Memory is bounded whatever the number and size of requests: see [`limits`].
//! - No protocol's codes or texts are here.
//!
//! # Tests
//! `tests/slow/files.rs` of `synod-sim-nodes` changes and stalls leaders, and lets objects expire. `tests/slow/` runs
//! the service on real nodes in one process. `tests/files/` kills nodes under real clients, and the simulator runs the procedures.

mod buckets;
mod cluster;
mod collect;
mod commit;
mod concat;
mod copy;
mod definitions;
mod delete;
mod disks;
mod error;
mod expire;
mod export;
mod files;
mod get;
mod grants;
mod hold;
mod key_locks;
mod lifecycles;
pub mod limits;
mod listen;
mod listing;
mod local_node;
mod master_keys;
mod memory;
mod possessions;
mod principals;
mod publish;
mod put;
mod repair;
mod restore;
mod rights;
mod send;
mod service;
mod share;
mod shared;
mod status;
mod store;
mod stores;
mod stream;
mod tree;
mod usage;
mod writers;

pub use delete::{Deletion, Undeleted};
pub use disks::{
    DiskChange, DiskError, DiskState, DiskStatus, MemberDisks, NewDisk, check_new_disks, disk_path,
};
pub use error::Error;
pub use export::Export;
pub use files::{Files, Parts};
pub use get::{Download, OpenObject};
pub use grants::{Grants, ReadGrant};
pub use hold::Hold;
pub use listen::Listener;
pub use listing::{Pages, Snapshot};
pub use master_keys::MasterKeys;
pub use possessions::Possessions;
pub use put::{Body, ObjectTarget, PartTarget, Put, Written};
pub use restore::{Restore, RestoreItem, RestoreKind, Restored};
pub use service::{DIRECTORY, FilesOptions, FilesService};
pub use status::{Check, Condition, Lost, MemberStore, Problems, Status, StoreStatus};
pub use store::Room;
pub use stream::FileStream;
pub use synod_files_rules::{
    Action, Algorithm, Attributes, Blob, Bucket, BucketChange, Checksum, ChecksumHasher,
    ChecksumType, Children, CompletedPart, Completion, Conditions, Counts, DefaultRetention,
    Definition, DefinitionChange, DefinitionDialect, DefinitionDraft, DefinitionKind,
    DefinitionRefusal, Digests, Directory, Document, Encryption, Envelope, Etag, Etags, Expiry,
    FILES, FileChange, Hasher, Headers, IfExists, Item, Key, Lifecycle, ListRequest, Listed, Mode,
    Name, NewBucket, NewFile, Notice, Object, ObjectChange, ObjectEvent, Page, Path, Piece, Policy,
    Properties, PublicAccessBlock, PutOptions, RecordCheck, Refusal, Replaced, Replacement,
    RestoreScope, Retention, Right, Rule, Run, Saved, Settings, State, Subscription, Summary,
    Survey, Tags, Upload, Usage, Version, VersionId, Versioning, check_bucket_name,
    check_s3_bucket_name, md5,
};
