//! Counts the records of a key space in its engine, to show what grows with a cluster's age.

use crate::layout::{Kind, PREFIX_BYTES};
use crate::{Fatal, Reader};
use std::collections::BTreeMap;

impl Reader {
    /// The records by the byte of their kind, which `docs/internals/mvcc.md` lists. Versions of keys are counted by the first
    /// byte of the key, too, which is the kind in the groups of services. Reads every key.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn count_records(&self) -> Result<BTreeMap<String, u64>, Fatal> {
        let mut counts = BTreeMap::new();
        for bounds in [self.layout().everything(), self.layout().all_of(Kind::Batch)] {
            for key in self.view().scan_keys(bounds) {
                let name = match key?[PREFIX_BYTES..] {
                    [kind, first, ..] if kind == Kind::Version as u8 => {
                        format!("{kind:#04x} {}", first.escape_ascii())
                    }
                    [kind, ..] => format!("{kind:#04x}"),
                    [] => continue,
                };
                *counts.entry(name).or_default() += 1;
            }
        }
        Ok(counts)
    }
}
