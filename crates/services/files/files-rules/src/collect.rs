//! Deletes the pieces of blobs that nothing uses any more. Their chunks are garbage from then on.

use crate::entry::{deletion, has_keys};
use crate::limits::ENTRY_KEYS_MAX;
use crate::state::blob_of;
use crate::{Blob, Error, Leased, State, keys};
use std::collections::BTreeMap;
use synod_mvcc::{Command, KeyRange, Txn};

impl State {
    /// The command that deletes the next pieces of blobs that were given up before a time; `None` if there are none. It has
    /// no effect while a backup runs. Any state will do, and the command may be applied more than once: a blob whose last owner has
    /// given it up gets no owner and no piece again.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn collect(&self, before_ms: u64) -> Result<Option<Command>, Error> {
        let due = keys::deleted(0, Blob([0; 16]))..keys::deleted(before_ms, Blob([0; 16]));
        let mut compares = vec![Leased::no_hold()];
        let mut success = Vec::new();
        let mut space = ENTRY_KEYS_MAX;
        let mut shares = BTreeMap::new();
        for deleted in self.scan(due.into()) {
            if space < 2 {
                break;
            }
            let deleted = deleted?;
            let blob = blob_of(&deleted)?;
            let shares = shares.entry(blob).or_insert_with(|| self.scan(keys::shares_of(blob)));
            if let Some(share) = shares.next().transpose()? {
                // Both must exist, or a late command would count one deletion twice.
                let pair = [deleted.key, share.key].map(KeyRange::single);
                compares.extend(pair.clone().map(has_keys));
                success.extend(pair.map(deletion));
                space -= 2;
                continue;
            }
            let pieces = keys::pieces_of(blob);
            let page = self.page(pieces.clone(), space - 1)?;
            success.push(deletion(match page.keys.last() {
                Some(last) => (pieces.start..keys::next(&last.key)).into(),
                None => KeyRange::single(keys::inline(blob)),
            }));
            if page.more {
                break;
            }
            success.push(deletion(KeyRange::single(deleted.key)));
            space -= page.keys.len().max(1) + 1;
        }
        let txn = Txn { compares, success, failure: Vec::new() };
        Ok((!txn.success.is_empty()).then_some(Command::Txn(txn)))
    }
}
