//! What an operation responds, before it becomes HTTP.

use crate::checksum::{self, Shown};
use crate::error::Result;
use crate::xml::Document;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use std::time::Duration;
use synod_files_server::{Etag, Object, Version};

pub(crate) const VERSION_ID: &str = "x-amz-version-id";
pub(crate) const DELETE_MARKER: &str = "x-amz-delete-marker";

/// A response to a request that has not failed.
pub(crate) struct Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) content: Content,
}

pub(crate) enum Content {
    Empty,
    Xml(Document),
    /// Exactly this many bytes of an object, at least one. An error breaks the connection.
    Data(u64, BoxStream<'static, Result<Bytes>>),
    /// The result of work that takes long. Spaces at this interval keep the client waiting, and an error follows the status 200.
    Later(Duration, BoxFuture<'static, Result<Document>>),
    /// Lines of JSON that end only with an error, which breaks the connection: after a regular end, clients reconnect silently and
    /// miss events. If it `names_error`, a last line has the reason.
    Events {
        lines: BoxStream<'static, Result<Bytes>>,
        names_error: bool,
    },
}

impl Response {
    pub(crate) fn empty(status: StatusCode) -> Self {
        Self { status, headers: HeaderMap::new(), content: Content::Empty }
    }

    pub(crate) fn ok() -> Self {
        Self::empty(StatusCode::OK)
    }

    pub(crate) fn no_content() -> Self {
        Self::empty(StatusCode::NO_CONTENT)
    }

    pub(crate) fn with_content(self, content: Content) -> Self {
        Self { content, ..self }
    }

    /// Sets a header, unless HTTP cannot represent it: another protocol may have stored it.
    pub(crate) fn with_header(mut self, name: &str, value: impl AsRef<[u8]>) -> Self {
        if let (Ok(name), Ok(value)) =
            (HeaderName::try_from(name), HeaderValue::from_bytes(value.as_ref()))
        {
            self.headers.insert(name, value);
        }
        self
    }

    pub(crate) fn with_headers(
        self,
        headers: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<[u8]>)>,
    ) -> Self {
        headers
            .into_iter()
            .fold(self, |response, (name, value)| response.with_header(name.as_ref(), value))
    }

    pub(crate) fn with_etag(self, etag: Etag) -> Self {
        self.with_header("etag", quoted_etag(etag))
    }

    /// Names a version, unless it is `null`.
    pub(crate) fn with_version(self, version: Version) -> Self {
        if version.has_id { self.with_header(VERSION_ID, version.id().to_string()) } else { self }
    }

    pub(crate) fn with_checksum(self, object: &Object) -> Self {
        let Shown { names, value, kind } = Shown::of(object);
        self.with_header(names.header, value).with_header(checksum::TYPE, kind)
    }
}

impl From<Document> for Response {
    fn from(document: Document) -> Self {
        Self::ok().with_content(Content::Xml(document))
    }
}

/// An ETag as headers and XML have it.
pub(crate) fn quoted_etag(etag: Etag) -> String {
    format!("\"{etag}\"")
}
