//! Decides on renames of files and directories. The entry of a directory has the same size whatever it moves.

use super::create::{instead_of, marker};
use super::remove::deleting;
use crate::entry::{has_keys, is_empty};
use crate::limits::{KEY_BYTES_MAX, RENAMED_OBJECTS_MAX};
use crate::state::decoded;
use crate::write::releasing;
use crate::{
    Decision, Entry, Error, Item, Now, Object, Path, Receipt, Refusal, State, Summary, Unlink, keys,
};
use synod_mvcc::{Compare, CompareOperator, CompareTarget, KeyRange, Move, TxnOperation};

/// What a rename does if its target exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IfExists {
    /// It is refused.
    Refuse,
    /// It moves the source into a directory, and is refused by a file.
    MoveInto,
    /// A file replaces a file, and a directory an empty one.
    Replace,
}

impl State {
    /// Renames a file or directory, as HDFS does.
    ///
    /// # Errors
    /// [`Refusal::NoSuchKey`] for the source; the target exists, has no parent or lies below the source; or a directory has
    /// too many objects.
    pub fn rename_path(
        &self,
        from: &Unlink,
        to: &Path,
        if_exists: IfExists,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        let source = self.item(&from.path)?.ok_or(Refusal::NoSuchKey)?;
        let to = &match self.item(to)? {
            Some(Item::Directory(_)) if if_exists == IfExists::MoveInto => {
                to.join(from.path.last())?
            }
            _ => to.clone(),
        };
        if *to == from.path {
            return if if_exists == IfExists::MoveInto {
                Ok(Decision::Done(()))
            } else {
                Err(Refusal::AlreadyExists.into())
            };
        }
        if from.path.contains(to) {
            return Err(Refusal::IntoItself.into());
        }
        let entry = self.within_parent(from.receipt.entry(self, now), to, now)?;
        let mut entry = match (source, self.item(to)?) {
            (Item::File(_), Some(Item::Directory(_))) => return Err(Refusal::IsDirectory.into()),
            (Item::Directory(_), Some(Item::File(_))) => return Err(Refusal::IsFile.into()),
            (_, Some(_)) if if_exists != IfExists::Replace => {
                return Err(Refusal::AlreadyExists.into());
            }
            (Item::File(object), _) => self.moving_file(entry, (&from.path, &object), to, now)?,
            (Item::Directory(_), _) => {
                let entry = entry.only_if(is_empty(KeyRange::single(to.file_key())));
                let entry = self.moving(entry, &from.path, to, now)?.0;
                self.ending_bucket(
                    self.replacing_marker(entry, &from.path, to, now)?,
                    &from.path,
                    to,
                )?
            }
        };
        if from.path.parent().is_some_and(|parent| !parent.contains(to)) {
            entry = self.keeping_parent(entry, from, now)?;
        }
        Ok(Decision::Propose(entry, ()))
    }

    /// Gives all objects in one directory the prefix of another, empty one. No bucket and no marker is created or deleted.
    /// The result counts the objects of this state as files.
    ///
    /// # Errors
    /// [`Refusal::NoSuchBucket`], [`Refusal::NoSuchKey`] without objects, [`Refusal::DirectoryNotEmpty`],
    /// [`Refusal::IntoItself`] or [`Refusal::TooManyObjects`].
    pub fn rename_prefix(
        &self,
        from: &Path,
        to: &Path,
        now: Now,
    ) -> Result<Decision<Summary>, Error> {
        self.bucket_key(from.bucket())?;
        let bucket = self.bucket_key(to.bucket())?;
        if from.contains(to) {
            return Err(Refusal::IntoItself.into());
        }
        if self.page(from.tree(), 1)?.keys.is_empty() {
            return Err(Refusal::NoSuchKey.into());
        }
        let entry =
            Receipt::unique(now).entry(self, now).if_created(bucket.key, bucket.create_revision);
        let (entry, moved) = self.moving(entry.only_if(has_keys(from.tree())), from, to, now)?;
        Ok(Decision::Propose(entry, moved))
    }

    /// Renames a directory if it has exactly `count` objects below it, and nothing has the new name. So a directory that is
    /// being deleted never appears in part.
    ///
    /// # Errors
    /// [`Refusal::AlreadyExists`], [`Refusal::NoSuchKey`] for another number of objects, and those of [`State::rename_prefix`].
    pub fn rename_complete(
        &self,
        from: &Path,
        count: u64,
        to: &Path,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        if self.item(to)?.is_some() {
            return Err(Refusal::AlreadyExists.into());
        }
        let Decision::Propose(entry, moved) = self.rename_prefix(from, to, now)? else {
            unreachable!("a rename always changes the state")
        };
        if moved.files != count + u64::from(self.marker(from)?.is_some()) {
            return Err(Refusal::NoSuchKey.into());
        }
        let is_complete = Compare {
            range: from.below(),
            operator: CompareOperator::Equal,
            target: CompareTarget::Count(count),
        };
        Ok(Decision::Propose(entry.only_if(is_complete).if_unchanged(to.file_key()), ()))
    }

    /// Requires the directory that will contain a path.
    fn within_parent(&self, entry: Entry, path: &Path, now: Now) -> Result<Entry, Error> {
        let entry = self.with_parents(entry, path, now)?;
        let Some(parent) = path.parent() else { return Ok(entry) };
        self.directory(&parent)?.ok_or(Refusal::NoSuchParent)?;
        Ok(if parent.is_bucket() { entry } else { entry.only_if(has_keys(parent.tree())) })
    }

    fn moving_file(
        &self,
        entry: Entry,
        (from, object): (&Path, &Object),
        to: &Path,
        now: Now,
    ) -> Result<Entry, Error> {
        let key = keys::object(&to.name()?);
        let entry = entry.if_unchanged(from.file_key()).delete(from.file_key());
        let entry = entry
            .if_unchanged(key.clone())
            .put(key, Object { write_id: now.write_id, ..object.clone() }.encode());
        Ok(instead_of(entry, to, self.file(to)?.as_ref(), now))
    }

    /// Moves the objects of a directory, those included that are created before the entry is applied.
    fn moving(
        &self,
        entry: Entry,
        from: &Path,
        to: &Path,
        now: Now,
    ) -> Result<(Entry, Summary), Error> {
        if self.has_children(to)? {
            return Err(Refusal::DirectoryNotEmpty.into());
        }
        let (source, target) = (from.marker_key(), to.marker_key());
        let rest_bytes_max =
            KEY_BYTES_MAX.checked_sub(to.prefix().len()).ok_or(Refusal::KeyTooLong)?;
        let key_bytes_max = (source.len() + rest_bytes_max) as u64;
        let mut moved = Summary::default();
        for found in self.scan(from.below()) {
            let found = found?;
            moved.files += 1;
            moved.bytes += decoded(&found, Object::decode)?.size;
            if moved.files > RENAMED_OBJECTS_MAX {
                return Err(Refusal::TooManyObjects.into());
            }
            if found.key.len() as u64 > key_bytes_max {
                return Err(Refusal::KeyTooLong.into());
            }
        }
        let less_than =
            |target| Compare { range: from.below(), operator: CompareOperator::Less, target };
        let mut entry = entry
            .only_if(is_empty(to.below()))
            .only_if(less_than(CompareTarget::Count(RENAMED_OBJECTS_MAX + 1)));
        if to.prefix().len() > from.prefix().len() {
            entry = entry.only_if(less_than(CompareTarget::KeyBytes(key_bytes_max + 1)));
        }
        if !from.is_bucket() {
            entry = entry.only_if(has_keys(from.tree()));
        }
        moved.files += u64::from(self.marker(from)?.is_some());
        let entry = self.moving_marker(entry.if_unchanged(target.clone()), from, to, now)?;
        Ok((entry.and(TxnOperation::Move(Move { from: source, to: target })), moved))
    }

    fn moving_marker(
        &self,
        entry: Entry,
        from: &Path,
        to: &Path,
        now: Now,
    ) -> Result<Entry, Error> {
        let key = from.marker_key();
        Ok(match self.marker(from)? {
            None => entry.if_unchanged(key),
            // Its bytes would have no name.
            Some(object) if to.is_bucket() && object.size > 0 => {
                return Err(Refusal::FileAtTop.into());
            }
            Some(object) if to.is_bucket() => deleting(entry, key, &object, now),
            Some(object) => {
                let entry = entry
                    .if_unchanged(key.clone())
                    .delete(key)
                    .put(to.marker_key(), object.encode());
                self.marker(to)?.iter().fold(entry, |entry, old| releasing(entry, old, now))
            }
        })
    }

    /// Settles the target's marker if the source has none to give it: its attributes end, and a bucket may have been empty.
    fn replacing_marker(
        &self,
        entry: Entry,
        from: &Path,
        to: &Path,
        now: Now,
    ) -> Result<Entry, Error> {
        if to.is_bucket() || self.marker(from)?.is_some() {
            return Ok(entry);
        }
        let entry = match self.marker(to)? {
            None if !from.is_bucket() => return Ok(entry),
            old => old.iter().fold(entry, |entry, old| releasing(entry, old, now)),
        };
        Ok(if from.is_bucket() {
            entry.put(to.marker_key(), marker(now).encode())
        } else {
            entry.delete(to.marker_key())
        })
    }

    /// Deletes the source if it is a bucket. Another bucket gets its CORS configuration.
    fn ending_bucket(&self, entry: Entry, from: &Path, to: &Path) -> Result<Entry, Error> {
        if !from.is_bucket() {
            return Ok(entry);
        }
        let uploads = keys::prefixed(&keys::within(keys::UPLOADS, from.bucket(), ""));
        if !self.page(uploads.clone(), 1)?.keys.is_empty() {
            return Err(Refusal::OpenUploads.into());
        }
        let (bucket, cors) = (keys::bucket(from.bucket()), keys::cors(from.bucket()));
        let entry = entry.only_if(is_empty(uploads)).if_unchanged(bucket.clone()).delete(bucket);
        let entry = entry.if_unchanged(cors.clone()).delete(cors);
        Ok(match self.cors(from.bucket())? {
            Some(rules) if to.is_bucket() => entry.put(keys::cors(to.bucket()), rules),
            _ => entry,
        })
    }
}
