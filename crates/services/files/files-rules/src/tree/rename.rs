//! Decides on renames of files and directories. Without versions, the entry of a directory has the same size whatever it moves.

use crate::codec::Arrival;
use crate::entry::{has_keys, is_empty};
use crate::limits::{ENTRY_BYTES_MAX, KEY_BYTES_MAX, RENAMED_OBJECTS_MAX, RENAMED_VERSIONS_MAX};
use crate::policy::MovedTags;
use crate::staging::is_staged;
use crate::state::{decoded, name_of};
use crate::{
    Action, Decision, Document, Entry, Error, Item, Name, Now, Object, Path, Receipt, Refusal,
    Right, Settings, State, Summary, Unlink, keys,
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
            (Item::File(_), replaced) => {
                let entry =
                    if replaced.is_some() { entry } else { entry.only_if(is_empty(to.tree())) };
                self.moving_one(entry, &from.path.name()?, &to.name()?, now)?
            }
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
        self.stored_bucket(from.bucket())?;
        let bucket = self.stored_bucket(to.bucket())?;
        if from.contains(to) {
            return Err(Refusal::IntoItself.into());
        }
        if self.page(from.tree(), 1)?.keys.is_empty() {
            return Err(Refusal::NoSuchKey.into());
        }
        let entry = Receipt::unique(now).entry(self, now).within(&bucket);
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

    pub(super) fn moving_one(
        &self,
        entry: Entry,
        from: &Name,
        to: &Name,
        now: Now,
    ) -> Result<Entry, Error> {
        Ok(self.history(from)?.moving(entry, &self.history_in_any_bucket(to)?, now)?.0)
    }

    /// Moves the objects of a directory and its marker.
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
        let source = self.stored_bucket(from.bucket())?;
        let target =
            self.find_bucket(to.bucket())?.map(|it| it.bucket.settings).unwrap_or_default();
        let mut entry =
            entry.within(&source).only_if(is_empty(to.below())).if_unchanged(to.marker_key());
        // The target shows the names, which a policy may hide at the source.
        entry = entry.needing([Action::LIST_BY_RENAME.below(from.bucket(), &from.prefix())]);
        if !from.is_bucket() {
            entry = entry.only_if(has_keys(from.tree()));
        }
        let (entry, mut moved) =
            match source.bucket.settings.is_versioned() || target.is_versioned() {
                true => self.moving_each(entry, from, to, now)?,
                false => self.moving_all(entry, from, (to, target), now)?,
            };
        let marker = self.marker(from)?;
        moved.files += u64::from(marker.is_some());
        let entry = match marker {
            None => entry.if_unchanged(from.marker_key()),
            // Its bytes would have no name.
            Some(object) if to.is_bucket() && object.size > 0 => {
                return Err(Refusal::FileAtTop.into());
            }
            Some(_) if to.is_bucket() => self.deleting(entry, &from.marker_name()?, now)?,
            Some(_) => self.moving_one(entry, &from.marker_name()?, &to.marker_name()?, now)?,
        };
        Ok((entry, moved))
    }

    /// Names each object, since each has a history to keep.
    fn moving_each(
        &self,
        mut entry: Entry,
        from: &Path,
        to: &Path,
        now: Now,
    ) -> Result<(Entry, Summary), Error> {
        let (mut moved, prefix) = (Summary::default(), from.prefix());
        for found in self.scan(from.below()) {
            let (found, files) = (found?, moved.files + 1);
            if files > RENAMED_VERSIONS_MAX {
                return Err(Refusal::TooManyVersions.into());
            }
            moved = Summary {
                files,
                bytes: moved.bytes + decoded(&found, Object::decode)?.size,
                ..moved
            };
            let name = name_of(&found)?;
            let new_name = Name::new(to.bucket(), to.prefix() + &name.key()[prefix.len()..])?;
            entry = self.moving_one(entry, &name, &new_name, now)?;
        }
        // Each object changes at most three keys of sharers. Those take less than 350 kB together, for which the log has room.
        if entry.bytes() - entry.sharers_bytes() > ENTRY_BYTES_MAX {
            return Err(Refusal::TooManyVersions.into());
        }
        let target = CompareTarget::Count(moved.files);
        Ok((
            entry.only_if(Compare {
                range: from.below(),
                operator: CompareOperator::Equal,
                target,
            }),
            moved,
        ))
    }

    /// Moves keys by their prefix, those included that are created before the entry is applied.
    fn moving_all(
        &self,
        entry: Entry,
        from: &Path,
        (to, settings): (&Path, Settings),
        now: Now,
    ) -> Result<(Entry, Summary), Error> {
        let (source, target) = (from.marker_key(), to.marker_key());
        let rest_bytes_max =
            KEY_BYTES_MAX.checked_sub(to.prefix().len()).ok_or(Refusal::KeyTooLong)?;
        let key_bytes_max = (source.len() + rest_bytes_max) as u64;
        let (mut moved, leaves_bucket) = (Summary::default(), from.bucket() != to.bucket());
        let mut tags = MovedTags::new(self, from, to)?;
        let mut staging_rights = Vec::new();
        for found in self.scan(from.below()) {
            let found = found?;
            let object = decoded(&found, Object::decode)?;
            moved.files += 1;
            moved.bytes += object.size;
            tags.add(&object.properties.tags);
            if moved.files > RENAMED_OBJECTS_MAX {
                return Err(Refusal::TooManyObjects.into());
            }
            if found.key.len() as u64 > key_bytes_max {
                return Err(Refusal::KeyTooLong.into());
            }
            settings.check_encrypted(&object)?;
            if staging_rights.is_empty() {
                staging_rights = rights_to_staging(from, to, &found.key[source.len()..])?;
            }
        }
        let less_than =
            |target| Compare { range: from.below(), operator: CompareOperator::Less, target };
        let mut entry = entry.only_if(less_than(CompareTarget::Count(RENAMED_OBJECTS_MAX + 1)));
        if to.prefix().len() > from.prefix().len() {
            entry = entry.only_if(less_than(CompareTarget::KeyBytes(key_bytes_max + 1)));
        }
        if leaves_bucket {
            entry = entry.growing(to.bucket(), moved.bytes);
        }
        if leaves_bucket && (settings.encrypts || settings.quota_bytes.is_some()) {
            // An object that is written meanwhile might not be encrypted, or not fit.
            entry = entry.only_if(less_than(CompareTarget::Mod(self.revision().next())));
        }
        let deletion = Action::DELETE_OBJECT.below(from.bucket(), &from.prefix());
        entry = tags.needed_by(entry, from, to).needing([deletion]).needing(staging_rights);
        let stamp = Arrival { time_ms: now.time_ms, is_private: true }.encode();
        let operation = Move { from: source, to: target, stamp };
        Ok((entry.and(TxnOperation::Move(operation)), moved))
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
        match self.marker(to)? {
            _ if from.is_bucket() => self.marking(entry, to, now),
            Some(_) => self.deleting(entry, &to.marker_name()?, now),
            None => Ok(entry),
        }
    }

    /// Deletes the source if it is a bucket. Another bucket gets its CORS configuration and its location.
    fn ending_bucket(&self, entry: Entry, from: &Path, to: &Path) -> Result<Entry, Error> {
        if !from.is_bucket() {
            return Ok(entry);
        }
        let uploads = keys::prefixed(&keys::within(keys::UPLOADS, from.bucket(), ""));
        if self.first(uploads.clone())?.is_some() {
            return Err(Refusal::OpenUploads.into());
        }
        let mut documents = self.documents(from.bucket())?;
        let carried =
            [Document::Cors, Document::Location].map(|kind| (kind, documents.remove(&kind)));
        if !documents.is_empty() || self.bucket(from.bucket())?.settings != Settings::default() {
            return Err(Refusal::HasSettings.into());
        }
        let entry = entry.needing([Action::DELETE_BUCKET.in_bucket(from.bucket())]);
        let mut entry = entry.only_if(is_empty(uploads)).delete(keys::bucket(from.bucket()));
        for (kind, text) in carried {
            let key = keys::document(kind, from.bucket());
            entry = entry.if_unchanged(key.clone()).delete(key);
            if let Some(text) = text.filter(|_| to.is_bucket()) {
                entry = entry.put(keys::document(kind, to.bucket()), text);
            }
        }
        Ok(entry)
    }
}

/// The rights to one name in a directory, if the directory's rename begins or ends its [staging](crate::staging).
fn rights_to_staging(from: &Path, to: &Path, rest: &[u8]) -> Result<Vec<Right>, Refusal> {
    let rest = String::from_utf8_lossy(rest);
    let source = from.prefix() + &rest;
    let target = to.prefix() + &rest;
    if is_staged(&source) == is_staged(&target) {
        return Ok(Vec::new());
    }
    Ok(vec![
        Action::GET_OBJECT.on(&Name::new(from.bucket(), source)?),
        Action::PUT_OBJECT.on(&Name::new(to.bucket(), target)?),
    ])
}
