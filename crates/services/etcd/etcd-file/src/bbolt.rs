//! bbolt's file format, as far as etcd's snapshots need it. Numbers are little-endian.
//!
//! A file is an array of pages. Pages 0 and 1 are meta pages; the valid one with the higher
//! transaction is current. All others are nodes of B+ trees, or list free pages. A page that is
//! larger than the page size continues in the pages after it.
//!
//! | page | bytes |
//! |---|---|
//! | header | page id (8), kind (2), number of elements (2), number of pages that continue it (4) |
//! | element of a branch | position of its key (4), length of the key (4), page id of the child (8) |
//! | element of a leaf | flags (4), position of its key (4), lengths of key and value (4 + 4) |
//!
//! Positions count from the start of their element. A value follows its key. A branch has the first
//! key of each child.
//!
//! A bucket is a tree. The root bucket has the names of the others, flagged with 1; the value is the
//! bucket's root page id (8) and a sequence number (8). Root page 0 means that a leaf page follows in
//! the value: the bucket is *inline*.

mod meta;
mod page;
mod read;
mod write;

pub(crate) use page::{Element, Target};
pub(crate) use read::{Entries, FileReader};
pub(crate) use write::FileWriter;
