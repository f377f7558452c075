//! Options of a store.

/// The size at which a segment is closed. A start after a crash rereads the headers of one segment,
/// and a disk of 16 TiB has 65,536 of them.
pub const SEGMENT_BYTES_DEFAULT: u64 = 256 << 20;

/// Options of a [`ChunkStore`](crate::ChunkStore).
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// A record that would make a segment longer than this begins a new one.
    pub segment_bytes: u64,
    /// The salt of new segments, for reproducible tests. By default each gets a random one.
    pub salt: Option<u32>,
    /// A bug to inject. Only tests set it.
    pub fault: Option<StoreFault>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self { segment_bytes: SEGMENT_BYTES_DEFAULT, salt: None, fault: None }
    }
}

/// An injected fault, which shows that the tests would notice such a bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreFault {
    /// Chunks become visible without a sync of their segment.
    VisibleBeforeSync,
    /// A record is punched out before its mark in the index is durable.
    PunchBeforeMark,
    /// A mark is removed without a sync of the hole.
    PunchNotSynced,
    /// Recovery accepts unconfirmed records without verifying their blocks.
    TailNotVerified,
    /// Recovery trusts the page cache, and does not write unconfirmed records again.
    TailNotRewritten,
    /// Recovery leaves torn records in their segment.
    TornRecordKept,
}
