//! The objects as a tree of files and directories.
//!
//! A top-level directory is a bucket. Any other one exists while an object lies below it, or its *marker* does: the empty object
//! with its key and a slash. If S3's clients have stored both `a` and `a/b`, the path `a` is the file.
//!
//! # Invariants
//! - No decision here creates a file and a directory with one path, or a name below a file.
//! - A rename is one entry, whatever it moves.
//! - A directory outlives its last name: the entry that removes a name gives its parent a marker.

mod append;
mod attributes;
mod concat;
mod create;
mod path;
mod read;
mod remove;
mod rename;
mod replace;

pub use attributes::Attributes;
pub use concat::Concatenation;
pub use create::NewFile;
pub use path::Path;
pub use read::{Children, Directory, Item, Summary};
pub use remove::{Removal, Unlink};
pub use rename::IfExists;
pub use replace::{Replaced, Replacement};
