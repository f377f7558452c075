//! Applies the decisions of this crate to a real key space.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod common;
mod compare;
mod definitions;
mod format;
mod lifecycle;
mod list;
mod locks;
mod multipart;
mod outcomes;
mod owners;
mod rights;
mod tree;
mod versions;
