//! Decides on new files and directories. Both imply their parents, the bucket included.

use crate::entry::{has_keys, is_empty};
use crate::multipart::assemble;
use crate::write::releasing;
use crate::{
    Attributes, Blob, Content, Decision, Entry, Error, Hasher, Item, Now, Object, Path, PieceId,
    PutOptions, Refusal, State, Upload, keys,
};
use bytes::Bytes;
use synod_mvcc::KeyRange;

/// What a client says of a file that it creates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewFile {
    /// Its path.
    pub path: Path,
    /// Whether it replaces a file with that path.
    pub overwrites: bool,
    /// Its attributes.
    pub attributes: Attributes,
    /// A parent that must still exist, so that a late writer does not bring back what was deleted or renamed.
    pub within: Option<Path>,
}

/// The empty object that keeps a directory. A decision creates at most one.
pub(super) fn marker(now: Now) -> Object {
    let mut random = [0; 10];
    random[..8].copy_from_slice(&now.write_id.to_le_bytes());
    let empty = Content::Inline(Bytes::new(), Hasher::new([]).finish());
    empty.object(Blob::new(now.time_ms, random), &PutOptions::default(), now)
}

/// The object of one content, or of several pieces.
fn object_of(blob: Blob, contents: &[Content], now: Now) -> Result<Object, Refusal> {
    if let [content] = contents {
        return Ok(content.object(blob, &PutOptions::default(), now));
    }
    let piece = |content: &Content| match content {
        Content::Piece(piece) => piece.clone(),
        Content::Inline(..) => unreachable!("inline bytes are a whole object"),
    };
    let parts: Vec<_> = (1..).zip(contents.iter().map(piece)).collect();
    assemble(
        blob,
        Upload { created_ms: now.time_ms, checksum: None, headers: Vec::new() },
        &parts,
        now,
    )
}

impl State {
    /// Creates a directory, unless it exists.
    ///
    /// # Errors
    /// [`Refusal::AlreadyExists`] for a file, or [`Refusal::ParentIsFile`].
    pub fn make_directory(
        &self,
        path: &Path,
        attributes: &Attributes,
        now: Now,
    ) -> Result<Decision<()>, Error> {
        match self.item(path)? {
            Some(Item::Directory(_)) => return Ok(Decision::Done(())),
            Some(Item::File(_)) => return Err(Refusal::AlreadyExists.into()),
            None if path.is_bucket() => return self.create_bucket(path.bucket(), now),
            None => {}
        }
        let entry = Entry::putting(
            self,
            path.new_marker_key()?,
            attributes.applied_to(marker(now))?.encode(),
        );
        let entry = entry.only_if(is_empty(KeyRange::single(path.file_key()))).fenced(now);
        Ok(Decision::Propose(self.with_parents(entry, path, now)?, ()))
    }

    /// The nearest parent of a path that only a deliberate request removes: one with a marker, or the bucket.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn explicit_parent(&self, path: &Path) -> Result<Option<Path>, Error> {
        for parent in path.parents() {
            if self.marker(&parent)?.is_some() {
                return Ok(Some(parent));
            }
        }
        let bucket = Path::new(path.bucket(), "")?;
        Ok(self.directory(&bucket)?.map(|_| bucket))
    }

    /// Creates a file from inline bytes, or from the pieces 1, 2 and so on of a blob that nothing else has.
    ///
    /// # Errors
    /// [`Refusal::AlreadyExists`], [`Refusal::IsDirectory`], [`Refusal::ParentIsFile`], [`Refusal::FileAtTop`],
    /// [`Refusal::NoSuchParent`] or [`Refusal::WriterEnded`].
    pub fn create_file(
        &self,
        file: &NewFile,
        (blob, contents): (Blob, &[Content]),
        now: Now,
    ) -> Result<Decision<Object>, Error> {
        let NewFile { path, overwrites, attributes, within } = file;
        let replaced = match self.item(path)? {
            Some(Item::Directory(_)) => return Err(Refusal::IsDirectory.into()),
            Some(Item::File(_)) if !overwrites => return Err(Refusal::AlreadyExists.into()),
            Some(Item::File(old)) => Some(old),
            None => None,
        };
        let object = attributes.applied_to(object_of(blob, contents, now)?)?;
        let entry = Entry::putting(self, keys::object(&path.name()?), object.encode()).fenced(now);
        let mut entry =
            self.with_parents(instead_of(entry, path, replaced.as_ref(), now), path, now)?;
        if let Some(parent) = within {
            self.directory(parent)?.ok_or(Refusal::NoSuchParent)?;
            if !parent.is_bucket() {
                entry = entry.only_if(has_keys(parent.tree()));
            }
        }
        for (part, content) in (1..).zip(contents) {
            entry = self.storing(entry, PieceId { blob, part }, content)?;
        }
        Ok(Decision::Propose(entry, object))
    }

    /// Requires that no parent of a path is a file, and creates its bucket if that is missing. The entry must be fenced.
    pub(super) fn with_parents(
        &self,
        mut entry: Entry,
        path: &Path,
        now: Now,
    ) -> Result<Entry, Error> {
        for parent in path.parents() {
            if self.file(&parent)?.is_some() {
                return Err(Refusal::ParentIsFile.into());
            }
            entry = entry.only_if(is_empty(KeyRange::single(parent.file_key())));
        }
        let key = keys::bucket(path.bucket());
        Ok(match self.find(key.clone())? {
            Some(bucket) => entry.if_created(key, bucket.create_revision),
            None => entry.if_unchanged(key.clone()).put(key, self.new_bucket(path.bucket(), now)?),
        })
    }
}

/// Makes room for a file: releases the one that it replaces, or requires that no directory has its path.
pub(super) fn instead_of(entry: Entry, path: &Path, replaced: Option<&Object>, now: Now) -> Entry {
    match replaced {
        Some(old) => releasing(entry, old, now),
        None => entry.only_if(is_empty(path.tree())),
    }
}
