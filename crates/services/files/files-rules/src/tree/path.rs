//! The path of a file or directory.

use crate::limits::KEY_BYTES_MAX;
use crate::{Name, Refusal, check_bucket_name, keys};
use bytes::Bytes;
use std::fmt;
use synod_mvcc::KeyRange;

/// A bucket, or a key in one without the slash of a directory. It is displayed as `/BUCKET/KEY`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Path {
    bucket: String,
    key: String,
}

impl Path {
    /// An empty key names the bucket.
    ///
    /// # Errors
    /// No bucket or no object can have this name.
    pub fn new(bucket: impl Into<String>, key: impl Into<String>) -> Result<Self, Refusal> {
        let (bucket, key) = (bucket.into(), key.into());
        check_bucket_name(&bucket)?;
        if key.len() > KEY_BYTES_MAX {
            return Err(Refusal::KeyTooLong);
        }
        if key.contains('\0') { Err(Refusal::InvalidKey) } else { Ok(Self { bucket, key }) }
    }

    /// The bucket.
    #[must_use]
    pub fn bucket(&self) -> &str {
        &self.bucket
    }

    /// The key of a file with this path; empty for a bucket.
    #[must_use]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// What the keys in a directory with this path begin with.
    #[must_use]
    pub fn prefix(&self) -> String {
        if self.is_bucket() { String::new() } else { format!("{}/", self.key) }
    }

    /// The name of a file with this path.
    ///
    /// # Errors
    /// [`Refusal::FileAtTop`].
    pub fn name(&self) -> Result<Name, Refusal> {
        if self.is_bucket() { Err(Refusal::FileAtTop) } else { Name::new(&self.bucket, &self.key) }
    }

    /// The directory that contains it; `None` for a bucket.
    #[must_use]
    pub fn parent(&self) -> Option<Self> {
        let key = self.key.rsplit_once('/').map_or("", |(parent, _)| parent);
        (!self.is_bucket()).then(|| Self { bucket: self.bucket.clone(), key: key.to_owned() })
    }

    /// Its last component.
    #[must_use]
    pub fn last(&self) -> &str {
        self.key.rsplit('/').next().filter(|_| !self.is_bucket()).unwrap_or(&self.bucket)
    }

    pub(crate) fn is_bucket(&self) -> bool {
        self.key.is_empty()
    }

    pub(crate) fn join(&self, child: &str) -> Result<Self, Refusal> {
        Self::new(&self.bucket, self.prefix() + child)
    }

    /// Whether `other` is this path, or lies below it.
    pub(crate) fn contains(&self, other: &Self) -> bool {
        self.bucket == other.bucket && other.prefix().starts_with(&self.prefix())
    }

    /// The directories between the bucket and this path.
    pub(crate) fn parents(&self) -> impl Iterator<Item = Self> {
        std::iter::successors(self.parent(), Self::parent).filter(|it| !it.is_bucket())
    }

    pub(crate) fn file_key(&self) -> Bytes {
        keys::within(keys::OBJECTS, &self.bucket, &self.key)
    }

    /// The key of the directory's marker, with which all keys below it begin. A bucket has no marker.
    pub(crate) fn marker_key(&self) -> Bytes {
        keys::within(keys::OBJECTS, &self.bucket, &self.prefix())
    }

    /// The name of the directory's marker.
    pub(crate) fn marker_name(&self) -> Result<Name, Refusal> {
        Name::new(&self.bucket, self.prefix())
    }

    /// The keys of the marker and of all below it.
    pub(crate) fn tree(&self) -> KeyRange {
        keys::prefixed(&self.marker_key())
    }

    /// The same without the marker.
    pub(crate) fn below(&self) -> KeyRange {
        KeyRange::below(&self.marker_key())
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "/{}", self.bucket)?;
        if self.is_bucket() { Ok(()) } else { write!(f, "/{}", self.key) }
    }
}
