//! Decides on the deletion of files and directories.

use super::create::marker;
use crate::entry::is_empty;
use crate::limits::ENTRY_KEYS_MAX;
use crate::state::decoded;
use crate::write::releasing;
use crate::{Decision, Entry, Error, Item, Now, Object, Path, Receipt, Refusal, State, keys};
use bytes::Bytes;

/// The number of objects that one entry deletes. Each changes two keys; receipt, marker and [`SUCCESS`] need the rest.
const STEP_OBJECTS_MAX: usize = ENTRY_KEYS_MAX / 2 - 2;

/// The file by which a job declares its output complete.
const SUCCESS: &str = "_SUCCESS";

/// A request that takes a name out of its directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Unlink {
    /// The name.
    pub path: Path,
    /// Whether the caller may give the directory a marker.
    pub keeps_parent: bool,
    /// The receipt to write.
    pub receipt: Receipt,
}

/// The result of one step of a deletion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removal {
    /// Nothing has this path.
    Absent,
    /// Another step must follow.
    Partial,
    /// The path is gone.
    Complete,
}

impl State {
    /// Takes the next step of deleting a file or directory. The first one deletes its `_SUCCESS`, so that no reader takes
    /// the rest for complete.
    ///
    /// # Errors
    /// [`Refusal::DirectoryNotEmpty`], unless `is_recursive`.
    pub fn remove(
        &self,
        unlink: &Unlink,
        is_recursive: bool,
        now: Now,
    ) -> Result<Decision<Removal>, Error> {
        let path = &unlink.path;
        match self.item(path)? {
            None => return Ok(Decision::Done(Removal::Absent)),
            Some(Item::File(object)) => {
                let entry =
                    deleting(unlink.receipt.entry(self, now), path.file_key(), &object, now);
                return Ok(Decision::Propose(
                    self.keeping_parent(entry, unlink, now)?,
                    Removal::Complete,
                ));
            }
            Some(Item::Directory(_)) if !is_recursive && self.has_children(path)? => {
                return Err(Refusal::DirectoryNotEmpty.into());
            }
            Some(Item::Directory(_)) => {}
        }
        let mut page = self.page(path.tree(), STEP_OBJECTS_MAX)?;
        if page.keys.is_empty() {
            return self.remove_bucket(unlink, now);
        }
        let success = keys::within(keys::OBJECTS, path.bucket(), &(path.prefix() + SUCCESS));
        if page.keys.iter().all(|it| it.key != success) {
            page.keys.extend(self.find(success)?);
        }
        let (receipt, removal) = if page.more || path.is_bucket() {
            (Receipt::unique(now), Removal::Partial)
        } else {
            (unlink.receipt, Removal::Complete)
        };
        let mut entry = receipt.entry(self, now);
        for found in &page.keys {
            entry = deleting(entry, found.key.clone(), &decoded(found, Object::decode)?, now);
        }
        if !is_recursive {
            entry = entry.only_if(is_empty(path.below()));
        }
        Ok(Decision::Propose(self.keeping_parent(entry, unlink, now)?, removal))
    }

    fn remove_bucket(&self, unlink: &Unlink, now: Now) -> Result<Decision<Removal>, Error> {
        let (key, value) = unlink.receipt.record(now);
        Ok(match self.delete_bucket(unlink.path.bucket(), now)? {
            Decision::Propose(entry, true) => {
                Decision::Propose(entry.put(key, value), Removal::Complete)
            }
            Decision::Propose(entry, false) => Decision::Propose(entry, Removal::Partial),
            Decision::Done(_) => Decision::Done(Removal::Absent),
        })
    }

    /// Gives the parent of a name a marker, if it has none. The parent might be empty afterwards.
    pub(super) fn keeping_parent(
        &self,
        entry: Entry,
        unlink: &Unlink,
        now: Now,
    ) -> Result<Entry, Error> {
        match unlink.path.parent().filter(|parent| unlink.keeps_parent && !parent.is_bucket()) {
            Some(parent) if self.marker(&parent)?.is_none() => Ok(entry
                .if_unchanged(parent.marker_key())
                .put(parent.marker_key(), marker(now).encode())),
            _ => Ok(entry),
        }
    }
}

pub(super) fn deleting(entry: Entry, key: Bytes, object: &Object, now: Now) -> Entry {
    releasing(entry.if_unchanged(key.clone()).delete(key), object, now)
}
