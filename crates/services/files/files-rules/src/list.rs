//! Lists the objects, versions and uploads of a bucket, in pages.
//!
//! # Invariants
//! - Every result of a page is greater than the one that the page begins after, be it a key or a common prefix.
//! - The cost of a page depends on its results, not on the keys below its common prefixes.

use crate::limits::PAGE_RESULTS_MAX;
use crate::state::{blob_of, decoded, name_of};
use crate::{Blob, Error, Name, Object, State, Upload, VersionId, keys};
use synod_mvcc::KeyValue;

/// Which page to list.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ListRequest {
    /// The bucket.
    pub bucket: String,
    /// What the keys begin with.
    pub prefix: String,
    /// Keys that contain this behind the prefix are listed as one common prefix, up to and including it. Empty for none.
    pub delimiter: String,
    /// The last key or common prefix of the page before. Empty for the first page.
    pub after: String,
    /// The number of results. More than [`PAGE_RESULTS_MAX`] count as that.
    pub results_max: usize,
}

/// One result of a listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Listed<T> {
    /// A key and what it names.
    Key(String, T),
    /// A common prefix.
    Prefix(String),
}

impl<T> Listed<T> {
    /// The key or the common prefix.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Key(name, _) | Self::Prefix(name) => name,
        }
    }
}

/// A page of a listing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Page<T> {
    /// Keys and common prefixes, in the order of their bytes.
    pub results: Vec<Listed<T>>,
    /// Whether more follow the last result. Never without a result.
    pub is_truncated: bool,
}

impl State {
    /// A page of objects.
    ///
    /// # Errors
    /// [`crate::Refusal::NoSuchBucket`].
    pub fn list(&self, request: &ListRequest) -> Result<Page<Object>, Error> {
        let start = keys::next(&keys::within(keys::OBJECTS, &request.bucket, &request.after));
        self.list_from(&[keys::OBJECTS], &start, request, |found| decoded(found, Object::decode))
    }

    /// A page of versions and delete markers, by key and then the newest first. With `after_version`, it begins with the older
    /// versions of the key [`ListRequest::after`], even if that version was deleted meanwhile.
    ///
    /// # Errors
    /// [`crate::Refusal::NoSuchBucket`].
    pub fn list_versions(
        &self,
        request: &ListRequest,
        after_version: Option<VersionId>,
    ) -> Result<Page<Object>, Error> {
        let mut start = keys::behind(&keys::next(&keys::within(
            keys::VERSIONS,
            &request.bucket,
            &request.after,
        )));
        if let Some((name, id)) = Name::new(&request.bucket, &request.after).ok().zip(after_version)
        {
            let history = self.history(&name)?;
            let order = match id {
                VersionId::Order(order) => order,
                // Its place is gone with it. A version that is listed twice does less harm than one that is left out.
                VersionId::Null => history.find(Some(id))?.map_or(u64::MAX, |it| it.version.order),
            };
            start = match history.head {
                Some(head) if head.version.order < order => keys::object(&name),
                _ => keys::next(&keys::old_version(&name, order)),
            };
        }
        self.list_from(keys::ALL_VERSIONS, &start, request, |found| decoded(found, Object::decode))
    }

    /// A page of open uploads, by key and then by age. With `after_upload`, it begins with the later uploads of the key
    /// [`ListRequest::after`].
    ///
    /// # Errors
    /// [`crate::Refusal::NoSuchBucket`].
    pub fn list_uploads(
        &self,
        request: &ListRequest,
        after_upload: Option<Blob>,
    ) -> Result<Page<(Blob, Upload)>, Error> {
        let key = keys::within(keys::UPLOADS, &request.bucket, &request.after);
        let last = [&key[..], &[0], &after_upload.map_or([u8::MAX; 16], |it| it.0)].concat();
        let read = |found: &KeyValue| Ok((blob_of(found)?, decoded(found, Upload::decode)?));
        self.list_from(&[keys::UPLOADS], &keys::next(&last), request, read)
    }

    /// `start` may be of any kind.
    fn list_from<T>(
        &self,
        kinds: &[&[u8]],
        start: &[u8],
        request: &ListRequest,
        read: fn(&KeyValue) -> Result<T, Error>,
    ) -> Result<Page<T>, Error> {
        self.stored_bucket(&request.bucket)?;
        let mut page = Page { results: Vec::new(), is_truncated: false };
        let results_max = request.results_max.min(PAGE_RESULTS_MAX);
        // No key has a zero byte, and in those of uploads it would match what follows the key.
        if results_max == 0 || request.prefix.contains('\0') {
            return Ok(page);
        }
        let from = |start: &[u8]| self.merged(kinds, &request.bucket, &request.prefix, &start[1..]);
        let mut scan = from(start);
        while let Some(found) = scan.next().transpose()? {
            let name = name_of(&found)?;
            let common = request.common_prefix(name.key());
            if common.is_none_or(|common| *common > *request.after) {
                if page.results.len() == results_max {
                    page.is_truncated = true;
                    break;
                }
                page.results.push(match common {
                    Some(common) => Listed::Prefix(common.to_owned()),
                    None => Listed::Key(name.key().to_owned(), read(&found)?),
                });
            }
            if let Some(common) = common {
                scan = from(&keys::behind(&keys::within(kinds[0], &request.bucket, common)));
            }
        }
        Ok(page)
    }
}

impl ListRequest {
    fn common_prefix<'a>(&self, key: &'a str) -> Option<&'a str> {
        let rest = key.strip_prefix(&self.prefix).filter(|_| !self.delimiter.is_empty())?;
        Some(&key[..self.prefix.len() + rest.find(&self.delimiter)? + self.delimiter.len()])
    }
}
