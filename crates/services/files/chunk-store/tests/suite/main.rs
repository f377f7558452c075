//! The chunk store on disks that work, and on disks that fail.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod probe;
mod support;

mod crash;
mod directory;
mod format;
mod limits;
mod rot;
mod store;
