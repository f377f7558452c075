//! Buckets, objects and uploads as keys of one group, and what each store must do with its chunks.
//!
//! A [`State`] reads the records and decides on requests. A decision that changes something is an [`Entry`]: one transaction
//! that takes effect only if what it was decided on is unchanged. Small objects are stored in that transaction. Larger ones
//! consist of [`Piece`]s, whose chunks are on the members that the [`Placement`] names. [`State::compare`] tells a store which
//! chunks it lacks and which it may free. `docs/internals/files.md` explains the design, `docs/format/files.md` the bytes.
//!
//! For protocols of file systems, the same objects form a tree of [`Path`]s, with directories that are renamed in one entry.
//!
//! A bucket has [`Settings`]. With them a name has a [`History`] of versions, which can be locked, encrypted and expired.
//! [`State::needs`] decides on rights, and a [`Tally`] has the sizes of buckets.
//!
//! The [`procedures`] carry the decisions out, in the order that keeps data safe. The crate does no I/O: `synod-files-server` runs
//! it on nodes, and `synod-sim` in the simulator.
//!
//! # Invariants
//! - A request takes effect at most once, and the entry that performs it also evaluates its conditions.
//! - A chunk that a piece names, or may still name, is never garbage.
//! - Every call may fail with [`Error::Unreadable`], in addition to the refusals that it lists.
//!
//! # Tests
//! `tests/suite/` applies entries to a real key space: repeated, delayed, and in every order.

mod backup;
mod backup_delta;
mod buckets;
mod check;
mod checksum;
mod codec;
mod collect;
mod compare;
mod conditions;
mod definitions;
mod encryption;
mod entry;
mod error;
mod events;
mod follower;
mod former;
mod ids;
mod keys;
mod leased;
mod lifecycle;
pub mod limits;
mod list;
mod multipart;
mod name;
mod owners;
mod part;
mod placement;
mod policy;
pub mod procedures;
mod properties;
mod receipts;
mod records;
mod restore;
mod rights;
mod service;
mod settings;
mod sharers;
pub mod staging;
mod state;
mod tree;
mod undelete;
mod usage;
mod versions;
mod write;

pub use backup::{Documents, Saved};
pub use buckets::{BucketChange, NewBucket};
pub use check::RecordCheck;
pub use checksum::{Algorithm, Checksum, ChecksumHasher, ChecksumType, Digests, Hasher, md5};
pub use compare::{Comparison, Finding, Span};
pub use conditions::{Conditions, Etags};
pub use definitions::{
    Definition, DefinitionChange, DefinitionDialect, DefinitionDraft, DefinitionKind,
    DefinitionRefusal,
};
pub use encryption::{
    Cipher, Encryption, Envelope, Key, PLAIN_BLOCK_BYTES, sealed_range, sealed_size,
};
pub use entry::{Decision, Entry, Now};
pub use error::{Error, Refusal};
pub use events::ObjectEvent;
pub use follower::{FOLLOWED_AGE_MAX, Follower, Notice, Notices, Subscription};
pub use ids::{Blob, ChunkId, PieceId, Stamp, WriterId};
pub use keys::{all_pieces, piece_in};
pub use leased::Leased;
pub use lifecycle::{Expiry, Lifecycle, Rule, Sweep};
pub use list::{ListRequest, Listed, Page};
pub use multipart::{CompletedPart, Completion};
pub use name::{Name, check_bucket_name, check_s3_bucket_name};
pub use part::FileChange;
pub use placement::Placement;
pub use policy::Policy;
pub use properties::{Mode, ObjectChange, Properties, Retention, Tags};
pub use receipts::Receipt;
pub use records::{Bucket, Etag, Headers, Object, Piece, Run, Upload, check_headers};
pub use restore::{BlobOwner, Progress, RestoreScope, Survey};
pub use rights::{Action, Principal, Right, RightTags, Source};
pub use service::FILES;
pub use settings::{DefaultRetention, Document, PublicAccessBlock, Settings, Versioning};
pub use state::{Counts, State};
pub use tree::{
    Attributes, Children, Concatenation, Directory, IfExists, Item, NewFile, Path, Removal,
    Replaced, Replacement, Summary, Unlink,
};
pub use undelete::Undeletion;
pub use usage::{Tally, Usage};
pub use versions::{History, Version, VersionId};
pub use write::{Content, PutOptions};
