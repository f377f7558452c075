//! What a rehearsal compares with the original cluster.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_mvcc::Inventory;

/// The inventories of restored states, by the id of their group; 0 stands for the files. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Inventories(Arc<Mutex<BTreeMap<u64, Inventory>>>);

impl Inventories {
    /// Adds one.
    pub fn add(&self, group: u64, inventory: Inventory) {
        self.0.lock().insert(group, inventory);
    }

    /// Removes and returns all.
    #[must_use]
    pub fn take(&self) -> BTreeMap<u64, Inventory> {
        std::mem::take(&mut self.0.lock())
    }
}
