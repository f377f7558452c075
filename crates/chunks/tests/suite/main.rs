//! The chunk store on disks that work, and on disks that fail.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod support;

mod directory;
mod store;
