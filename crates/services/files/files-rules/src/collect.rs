//! Deletes the pieces of blobs that nothing uses any more. Their chunks are garbage from then on.

use crate::entry::deletion;
use crate::limits::ENTRY_KEYS_MAX;
use crate::state::blob_of;
use crate::{Blob, Error, Leased, State, keys};
use synod_mvcc::{Command, KeyRange, Txn};

impl State {
    /// The command that deletes the next pieces of blobs that were given up before a time; `None` if there are none. It has
    /// no effect while a backup runs. Any state will do, and the command may be applied more than once: a blob that was given
    /// up gets no owner and no piece again.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn collect(&self, before_ms: u64) -> Result<Option<Command>, Error> {
        let due = keys::deleted(0, Blob([0; 16]))..keys::deleted(before_ms, Blob([0; 16]));
        let (mut success, mut space) = (Vec::new(), ENTRY_KEYS_MAX);
        for deleted in self.scan(due.into()) {
            let deleted = deleted?;
            let pieces = keys::pieces_of(blob_of(&deleted)?);
            let page = self.page(pieces.clone(), space - 1)?;
            if let Some(last) = page.keys.last() {
                success.push(deletion((pieces.start..keys::next(&last.key)).into()));
            }
            if page.more {
                break;
            }
            success.push(deletion(KeyRange::single(deleted.key)));
            space -= page.keys.len() + 1;
            if space < 2 {
                break;
            }
        }
        let txn = Txn { compares: vec![Leased::no_hold()], success, failure: Vec::new() };
        Ok((!txn.success.is_empty()).then_some(Command::Txn(txn)))
    }
}
