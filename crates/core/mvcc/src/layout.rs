//! The layout of a key space in the engine: its keys and records. Each service adds its own in its
//! `layout.rs`.

mod escape;
mod keys;
mod records;

pub(crate) use keys::{Kind, Layout, PREFIX_BYTES, behind_prefix, last_of_stem, ordered};
pub(crate) use records::{
    EventKind, EventRecord, State, VersionRecord, check_form, put_record, tombstone_record,
};
