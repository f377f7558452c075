//! The slot table as it was last read. Decoding it takes a millisecond, and most changes of group 0 leave it alone.

use parking_lot::Mutex;
use std::sync::Arc;
use synod_catalog::SlotTable;
use synod_mvcc::{ReadError, Reader};

#[derive(Debug, Default)]
pub(crate) struct KnownSlots(Mutex<Option<Arc<SlotTable>>>);

impl KnownSlots {
    /// The table as of `meta`, a state of group 0; `None` if there is none yet.
    pub(super) fn read(&self, meta: &Reader) -> Result<Option<Arc<SlotTable>>, ReadError> {
        let mut known = self.0.lock();
        if known.as_ref().map(|table| table.newest_version()) != SlotTable::read_version(meta)? {
            *known = SlotTable::read(meta)?.map(Arc::new);
        }
        Ok(known.clone())
    }
}
