//! The reference model's timestamps: the last reserved millisecond.

use crate::Reply;
use crate::reference_model::ReferenceModel;

impl ReferenceModel {
    /// The last millisecond whose timestamps are reserved.
    #[must_use]
    pub fn timestamps_reserved_ms(&self) -> u64 {
        self.reserved_ms
    }

    pub(crate) fn reserve_timestamps(&mut self, through_ms: u64) -> Reply {
        let from_ms = self.reserved_ms;
        self.reserved_ms = from_ms.max(through_ms);
        Reply::TimestampsReserved { from_ms, through_ms: self.reserved_ms }
    }
}
