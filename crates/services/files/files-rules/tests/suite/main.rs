//! Applies the decisions of this crate to a real key space.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

mod common;
mod compare;
mod concat;
mod definitions;
mod follower;
mod format;
mod lifecycle;
mod list;
mod locks;
mod multipart;
mod outcomes;
mod owners;
mod policy_elements;
mod replace;
mod reported_settings;
mod restore;
mod rights;
mod sharers;
mod times;
mod tree;
mod versions;
