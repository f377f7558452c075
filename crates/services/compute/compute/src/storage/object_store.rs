//! Presents resolved files to DataFusion's own readers.
//!
//! DataFusion reads a file in several requests without a condition, and its plans have no ETag. So a file's location names its
//! version: `SIZE-MODIFIED-VERSION/URL`, with the URL percent-encoded. The store cannot write.

use std::collections::BTreeMap;
use std::fmt;

use async_trait::async_trait;
use chrono::DateTime;
use datafusion::execution::object_store::ObjectStoreUrl;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{
    CopyOptions, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use url::form_urlencoded;

use super::{InputFile, Storage};
use crate::error::Error;

/// The URL of the store that has the [locations](InputFile::object_meta) of all files.
#[must_use]
pub fn store_url() -> ObjectStoreUrl {
    ObjectStoreUrl::parse("synod://files").expect("it is a URL without a path")
}

impl InputFile {
    /// This version of the file in the store at [`store_url`].
    #[must_use]
    pub fn object_meta(&self) -> ObjectMeta {
        let Self { url, size, version, modified_ms } = self;
        let url: String = form_urlencoded::byte_serialize(url.as_bytes()).collect();
        let location = Path::parse(format!("{size}-{modified_ms}-{version}/{url}"));
        ObjectMeta {
            location: location.expect("the URL is encoded"),
            last_modified: DateTime::from_timestamp_millis(*modified_ms as i64).unwrap_or_default(),
            size: *size,
            e_tag: None,
            version: None,
        }
    }

    /// The inverse of [`Self::object_meta`].
    #[must_use]
    pub fn at(location: &Path) -> Option<Self> {
        let (rest, url) = location.as_ref().split_once('/')?;
        let (size, rest) = rest.split_once('-')?;
        let (modified_ms, version) = rest.split_once('-')?;
        Some(Self {
            url: form_urlencoded::parse(url.as_bytes()).next()?.0.into_owned(),
            size: size.parse().ok()?,
            version: version.to_owned(),
            modified_ms: modified_ms.parse().ok()?,
        })
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct VersionStore {
    pub(crate) storage: Storage,
    /// For a reader that finds files by their names: the store has only these, and can list them.
    pub(crate) named: Option<BTreeMap<Path, InputFile>>,
}

impl fmt::Display for VersionStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Synod")
    }
}

fn wrap(error: Error) -> object_store::Error {
    object_store::Error::Generic { store: "Synod", source: error.marked() }
}

fn unsupported<T>() -> Result<T> {
    Err(wrap(Error::invalid("name files as s3://BUCKET/KEY")))
}

#[async_trait]
impl ObjectStore for VersionStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let file = match &self.named {
            Some(named) => {
                named.get(location).cloned().ok_or_else(|| object_store::Error::NotFound {
                    path: location.to_string(),
                    source: "no such file".into(),
                })?
            }
            None => InputFile::at(location).map_or_else(unsupported, Ok)?,
        };
        let range = match options.range {
            Some(range) => range.as_range(file.size).map_err(|error| {
                wrap(Error::invalid(format!("{}: the file is damaged: {error}", file.url)))
            })?,
            None => 0..file.size,
        };
        let bytes = self.storage.read(&file, range.clone()).map_err(wrap).boxed();
        Ok(GetResult {
            payload: GetResultPayload::Stream(bytes),
            meta: file.object_meta(),
            range,
            attributes: object_store::Attributes::new(),
        })
    }

    async fn put_opts(&self, _: &Path, _: PutPayload, _: PutOptions) -> Result<PutResult> {
        unsupported()
    }

    async fn put_multipart_opts(
        &self,
        _: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        unsupported()
    }

    fn delete_stream(
        &self,
        _: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        stream::iter([unsupported()]).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let Some(named) = &self.named else { return stream::iter([unsupported()]).boxed() };
        let below =
            named.iter().filter(|(name, _)| prefix.is_none_or(|it| name.prefix_matches(it)));
        stream::iter(Vec::from_iter(
            below.map(|(name, file)| {
                Ok(ObjectMeta { location: name.clone(), ..file.object_meta() })
            }),
        ))
        .boxed()
    }

    async fn list_with_delimiter(&self, _: Option<&Path>) -> Result<ListResult> {
        unsupported()
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        unsupported()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_a_location() {
        for url in ["s3://b/a//b/../c", "s3://b/ü +&=%41#?\n\t*", "/a b"] {
            let file = InputFile {
                url: url.to_owned(),
                size: 7,
                version: "1f".to_owned(),
                modified_ms: 9,
            };
            let sent = file.object_meta().location.to_string();
            assert_eq!(InputFile::at(&Path::parse(sent).unwrap()), Some(file));
        }
    }
}
