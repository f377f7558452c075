//! The result of comparing the replicas of a group.

use bytes::Bytes;

/// What the replicas of a group have in one slice of their contents. Members are given by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ComparedSlice {
    /// The size of the records.
    pub bytes: u64,
    /// Where the next slice starts; `None` after the last one.
    pub next: Option<Bytes>,
    /// The members that differ from a majority, and are quarantined for it.
    pub differing: Vec<String>,
    /// Whether replicas differ, and no majority agrees.
    pub is_disputed: bool,
    /// The members whose replicas were not compared.
    pub missing: Vec<String>,
}
