//! Looks paths up, and lists directories.

use crate::limits::PAGE_RESULTS_MAX;
use crate::state::{bucket_of, decoded, name_of};
use crate::{Attributes, Bucket, Error, Object, Path, State, keys};
use std::collections::BTreeMap;
use synod_mvcc::{KeyRange, KeyValue};

/// What a path names.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
pub enum Item {
    /// An object.
    File(Object),
    /// A bucket, a marker, or what objects below it imply.
    Directory(Directory),
}

/// A directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Directory {
    /// Those of its marker. Without one, it has only the time of its first object.
    pub attributes: Attributes,
}

/// A page of a directory.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Children {
    /// By name. Keys that no path can name, as with `//` or `/../`, are left out.
    pub items: BTreeMap<String, Item>,
    /// Whether more follow the last one.
    pub is_truncated: bool,
}

/// All that a path contains, itself included.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Summary {
    /// The number of files.
    pub files: u64,
    /// The number of directories.
    pub directories: u64,
    /// The size of the files, in bytes.
    pub bytes: u64,
}

impl From<&Bucket> for Directory {
    fn from(bucket: &Bucket) -> Self {
        // Tools refuse a `/tmp` that seems closed to them, and a bucket stores no mode.
        Self {
            attributes: Attributes {
                modified_ms: Some(bucket.created_ms),
                permission: Some(0o777),
                ..Attributes::default()
            },
        }
    }
}

impl Directory {
    /// The directory whose marker has this key, by the first record in it.
    fn of(marker_key: &[u8], first: &KeyValue) -> Result<Self, Error> {
        let object = decoded(first, Object::decode)?;
        let implied = Attributes { modified_ms: Some(object.modified_ms), ..Attributes::default() };
        Ok(Self {
            attributes: if first.key == marker_key { Attributes::of(&object) } else { implied },
        })
    }
}

impl State {
    /// The file or directory with a path.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn item(&self, path: &Path) -> Result<Option<Item>, Error> {
        match self.file(path)? {
            Some(object) => Ok(Some(Item::File(object))),
            None => Ok(self.directory(path)?.map(Item::Directory)),
        }
    }

    /// The directory with a path, even if a file hides it.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn directory(&self, path: &Path) -> Result<Option<Directory>, Error> {
        if path.is_bucket() {
            let bucket = self.find(keys::bucket(path.bucket()))?;
            return bucket.map(|found| Ok(Directory::from(&bucket_of(&found)?))).transpose();
        }
        self.directory_at(&path.marker_key())
    }

    fn directory_at(&self, marker_key: &[u8]) -> Result<Option<Directory>, Error> {
        let page = self.page(keys::prefixed(marker_key), 1)?;
        page.keys.first().map(|first| Directory::of(marker_key, first)).transpose()
    }

    pub(super) fn file(&self, path: &Path) -> Result<Option<Object>, Error> {
        self.object_at(path.file_key())
    }

    pub(super) fn marker(&self, path: &Path) -> Result<Option<Object>, Error> {
        self.object_at(path.marker_key())
    }

    /// Whether a directory has more than its empty marker.
    pub(super) fn has_children(&self, path: &Path) -> Result<bool, Error> {
        Ok(!self.page(path.below(), 1)?.keys.is_empty()
            || self.marker(path)?.is_some_and(|it| it.size > 0))
    }

    /// About [`PAGE_RESULTS_MAX`] children of a directory, whose names are greater than `after`.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn children(&self, path: &Path, after: &str) -> Result<Children, Error> {
        self.children_up_to(path, after, PAGE_RESULTS_MAX)
    }

    /// The same with another size of the page.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn children_up_to(
        &self,
        path: &Path,
        after: &str,
        count: usize,
    ) -> Result<Children, Error> {
        let (prefix, end) = (path.prefix(), path.tree().end);
        let key_of =
            |rest: &str| keys::within(keys::OBJECTS, path.bucket(), &format!("{prefix}{rest}"));
        let from = |start| self.scan(KeyRange { start, end: end.clone() });
        let is_wanted = |child: &str| child > after && !matches!(child, "." | "..");
        let (mut page, mut scan) = (Children::default(), from(keys::next(&key_of(after))));
        while let Some(found) = scan.next().transpose()? {
            let name = name_of(&found)?;
            let rest = &name.key()[prefix.len()..];
            let child = rest.split('/').next().unwrap_or(rest);
            let marker_key = (child != rest).then(|| key_of(&format!("{child}/")));
            if is_wanted(child) && !page.items.contains_key(child) {
                if page.items.len() >= count {
                    page.is_truncated = true;
                    break;
                }
                let item = match &marker_key {
                    Some(key) => Item::Directory(Directory::of(key, &found)?),
                    None => Item::File(decoded(&found, Object::decode)?),
                };
                page.items.insert(child.to_owned(), item);
            }
            if let Some(key) = marker_key {
                scan = from(keys::behind(&key));
            }
        }
        // The keys of the directory `a` follow `a.txt`, so the page may have ended before them. The next one would skip `a`.
        let last = page
            .items
            .keys()
            .next_back()
            .filter(|_| page.is_truncated)
            .cloned()
            .unwrap_or_default();
        for child in
            last.match_indices(|it| it < '/').map(|(at, _)| &last[..at]).filter(|it| is_wanted(it))
        {
            if let Some(directory) = self.directory_at(&key_of(&format!("{child}/")))? {
                page.items.entry(child.to_owned()).or_insert(Item::Directory(directory));
            }
        }
        Ok(page)
    }

    /// Counts what a directory contains. This reads the records of all its objects.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn summary(&self, path: &Path) -> Result<Summary, Error> {
        let (mut summary, mut previous) =
            (Summary { directories: 1, ..Summary::default() }, path.marker_key());
        for found in self.scan(path.below()) {
            let found = found?;
            let shared =
                found.key.iter().zip(&previous).take_while(|(one, other)| one == other).count();
            summary.directories +=
                found.key[shared..].iter().filter(|it| **it == b'/').count() as u64;
            summary.files += u64::from(!found.key.ends_with(b"/"));
            summary.bytes += decoded(&found, Object::decode)?.size;
            previous = found.key;
        }
        Ok(summary)
    }
}
