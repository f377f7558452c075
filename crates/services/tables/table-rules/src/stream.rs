//! The stream of a table: its changes in one order, which clients read by position. A change feed writes it.

use bytes::Bytes;
use std::ops::Range;

/// What the records of a stream show of an item, beside its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StreamView {
    /// Nothing.
    KeysOnly,
    /// The item after the change.
    NewImage,
    /// The item before the change.
    OldImage,
    /// Both.
    NewAndOldImages,
}

impl StreamView {
    /// DynamoDB's name for it. It is stored.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::KeysOnly => "KEYS_ONLY",
            Self::NewImage => "NEW_IMAGE",
            Self::OldImage => "OLD_IMAGE",
            Self::NewAndOldImages => "NEW_AND_OLD_IMAGES",
        }
    }

    /// Whether a record has the item after the change.
    #[must_use]
    pub fn has_new_image(self) -> bool {
        matches!(self, Self::NewImage | Self::NewAndOldImages)
    }

    /// Whether a record has the item before the change.
    #[must_use]
    pub fn has_old_image(self) -> bool {
        matches!(self, Self::OldImage | Self::NewAndOldImages)
    }

    /// The view with this [name](Self::name).
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        let all = [Self::KeysOnly, Self::NewImage, Self::OldImage, Self::NewAndOldImages];
        all.into_iter().find(|view| view.name() == name)
    }
}

/// A stream. It outlives its table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stream {
    /// The name of its table.
    pub table: String,
    /// The id of its table.
    pub table_id: u64,
    /// Counts the streams of that table.
    pub number: u64,
    /// The leading digits of its sequence numbers. They tell its positions from those in other streams.
    pub series: u64,
    /// What its records show.
    pub view: StreamView,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// That time as text. It tells the streams of tables with one name apart.
    pub label: String,
    /// Whether it gets further records.
    pub is_enabled: bool,
}

/// Consecutive records of a stream.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StreamPage {
    /// Each has its offset, and the value of the feed's message.
    pub records: Vec<(i64, Bytes)>,
    /// The offset at which the next page begins.
    pub next: i64,
    /// The offsets of all records that the stream has.
    pub retained: Range<i64>,
}
