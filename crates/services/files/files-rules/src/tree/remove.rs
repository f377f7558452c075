//! Decides on the deletion of files and directories.

use crate::entry::is_empty;
use crate::limits::{ENTRY_KEYS_MAX, PAGE_BYTES_MAX};
use crate::state::name_of;
use crate::versions::Size;
use crate::{
    Decision, Entry, Error, Item, Name, Now, Object, Path, Receipt, Refusal, Settings, State, keys,
};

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
            Some(Item::File(_)) => {
                let entry = self.deleting(unlink.receipt.entry(self, now), &path.name()?, now)?;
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
            // Hadoop deletes a directory to overwrite it, which must not end its protection.
            if is_recursive && self.bucket(path.bucket())?.settings != Settings::default() {
                return Ok(Decision::Done(Removal::Complete));
            }
            return self.remove_bucket(unlink, now);
        }
        // With versions, the entry has each record, and each key five times.
        let mut bytes = 0;
        let fitting = page.keys.iter().take_while(|it| {
            bytes += 5 * it.key.len() + it.value.len();
            bytes <= PAGE_BYTES_MAX
        });
        let fitting = fitting.count().max(1);
        page.more |= fitting < page.keys.len();
        page.keys.truncate(fitting);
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
            entry = self.deleting(entry, &name_of(found)?, now)?;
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
            Some(parent) if self.marker(&parent)?.is_none() => self.marking(entry, &parent, now),
            _ => Ok(entry),
        }
    }

    /// Gives a directory a new marker.
    pub(super) fn marking(&self, entry: Entry, path: &Path, now: Now) -> Result<Entry, Error> {
        Ok(self
            .history_in_any_bucket(&path.marker_name()?)?
            .writing(entry, Object::empty(now), Size::Added, now)?
            .0)
    }

    pub(super) fn deleting(&self, entry: Entry, name: &Name, now: Now) -> Result<Entry, Error> {
        Ok(self.history(name)?.deleting(entry, now)?.0)
    }
}
