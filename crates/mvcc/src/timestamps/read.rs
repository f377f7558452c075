//! Reads how far timestamps are reserved.

use super::layout::read_timestamps;
use crate::layout::Layout;
use crate::{Fatal, Reader};
use synod_storage::View;

impl Reader {
    /// The last millisecond whose timestamps are reserved, in cluster time; 0 before the first
    /// reservation.
    pub fn timestamps_reserved_ms(&self) -> Result<u64, Fatal> {
        reserved_ms(self.view(), self.layout())
    }
}

/// The last millisecond whose timestamps are reserved; 0 before the first reservation.
pub(super) fn reserved_ms(view: &dyn View, layout: &Layout) -> Result<u64, Fatal> {
    view.get(&layout.timestamps())?.map_or(Ok(0), read_timestamps)
}
