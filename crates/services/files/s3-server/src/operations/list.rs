//! Lists the objects, versions and uploads of a bucket.

use super::uploads::write_checksum_choice;
use super::{Call, owner};
use crate::checksum::Shown;
use crate::encoding::encode_path;
use crate::error::{Error, Result};
use crate::head::{Head, version_id};
use crate::response::{Response, quoted_etag};
use crate::storage_class;
use crate::time::xml_second;
use crate::xml::{Document, Writer};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use synod_auth::Denied;
use synod_files_server::limits::PAGE_RESULTS_MAX;
use synod_files_server::{Blob, ListRequest, Listed, Object, Page};

pub(super) async fn objects_v1(call: &Call) -> Result<Response> {
    let marker = call.head.parameter("marker").unwrap_or_default();
    let listing = Listing::parse(&call.head, "max-keys", marker)?;
    let page = listing.objects(call).await?;
    // Without a delimiter, clients continue after the last key.
    let next = last(&page).filter(|_| !listing.request.delimiter.is_empty());
    let document = Document::new("ListBucketResult", |xml| {
        xml.text("Marker", listing.encode(marker));
        xml.optional("NextMarker", next.map(|last| listing.encode(last.name())));
        listing.write_objects(xml, &page, true);
    });
    Ok(document.into())
}

pub(super) async fn objects_v2(call: &Call) -> Result<Response> {
    let head = &call.head;
    if let Some(version) = head.parameter("list-type").filter(|version| *version != "2") {
        return Err(Error::invalid("list-type", version, "2"));
    }
    let (token, start) = (head.parameter("continuation-token"), head.parameter("start-after"));
    let after = token.filter(|token| !token.is_empty()).map(decode_token).transpose()?;
    let listing = Listing::parse(head, "max-keys", after.as_deref().or(start).unwrap_or_default())?;
    let page = listing.objects(call).await?;
    let document = Document::new("ListBucketResult", |xml| {
        xml.optional("StartAfter", start.map(|start| listing.encode(start)))
            .optional("ContinuationToken", token);
        xml.optional("NextContinuationToken", last(&page).map(|last| BASE64.encode(last.name())));
        xml.text("KeyCount", page.results.len());
        let has_owner =
            head.parameter("fetch-owner").is_some_and(|it| it.eq_ignore_ascii_case("true"));
        listing.write_objects(xml, &page, has_owner);
    });
    Ok(document.into())
}

pub(super) async fn versions(call: &Call) -> Result<Response> {
    let [key_marker, id_marker] =
        ["key-marker", "version-id-marker"].map(|it| call.head.parameter(it).unwrap_or_default());
    let listing = Listing::parse(&call.head, "max-keys", key_marker)?;
    let after = Some(id_marker).filter(|id| !id.is_empty()).map(version_id).transpose()?;
    if after.is_some() && key_marker.is_empty() {
        return Err(Error::invalid("key-marker", "", "set beside version-id-marker"));
    }
    let page = call.files.list_versions(&call.access, listing.request.clone(), after).await;
    let page = page.map_err(|error| listing.explain(error))?;
    let document = Document::new("ListVersionsResult", |xml| {
        xml.text("Name", &call.head.bucket).text("MaxKeys", listing.request.results_max);
        xml.text("KeyMarker", listing.encode(key_marker)).text("VersionIdMarker", id_marker);
        xml.optional("NextKeyMarker", last(&page).map(|last| listing.encode(last.name())));
        if let Some(Listed::Key(_, object)) = last(&page) {
            xml.text("NextVersionIdMarker", object.version.id());
        }
        let element = |it: &Object| if it.version.is_marker { "DeleteMarker" } else { "Version" };
        listing.write_page(xml, &page, element, |xml, object| {
            xml.text("VersionId", object.version.id())
                .text("IsLatest", object.version.replaced_ms.is_none());
            write_object(xml.element("Owner", owner), object);
        });
    });
    Ok(document.into())
}

fn write_object(xml: &mut Writer, object: &Object) {
    xml.text("LastModified", xml_second(object.last_modified_ms()));
    if !object.version.is_marker {
        xml.text("ETag", quoted_etag(object.etag))
            .text("Size", object.size)
            .text("StorageClass", storage_class::of(&object.headers));
        let Shown { names, kind, .. } = Shown::of(object);
        xml.text("ChecksumAlgorithm", names.value).text("ChecksumType", kind);
    }
}

pub(super) async fn uploads(call: &Call) -> Result<Response> {
    let [key_marker, id_marker] =
        ["key-marker", "upload-id-marker"].map(|it| call.head.parameter(it).unwrap_or_default());
    let listing = Listing::parse(&call.head, "max-uploads", key_marker)?;
    let parse = |id| {
        Blob::parse(id).ok_or_else(|| Error::invalid("upload-id-marker", id, "the id of an upload"))
    };
    let after = Some(id_marker).filter(|id| !id.is_empty()).map(parse).transpose()?;
    let page = call.files.list_uploads(&call.access, listing.request.clone(), after).await;
    let page = page.map_err(|error| listing.explain(error))?;
    let document = Document::new("ListMultipartUploadsResult", |xml| {
        xml.text("Bucket", &call.head.bucket).text("MaxUploads", listing.request.results_max);
        xml.text("KeyMarker", listing.encode(key_marker)).text("UploadIdMarker", id_marker);
        xml.optional("NextKeyMarker", last(&page).map(|last| listing.encode(last.name())));
        if let Some(Listed::Key(_, (id, _))) = last(&page) {
            xml.text("NextUploadIdMarker", id);
        }
        listing.write_page(
            xml,
            &page,
            |_| "Upload",
            |xml, (id, upload)| {
                xml.text("UploadId", id).text("Initiated", xml_second(upload.created_ms));
                xml.element("Initiator", owner)
                    .element("Owner", owner)
                    .text("StorageClass", storage_class::of(&upload.headers));
                write_checksum_choice(xml, upload);
            },
        );
    });
    Ok(document.into())
}

/// The result that the next page begins after, if there is a next page.
fn last<T>(page: &Page<T>) -> Option<&Listed<T>> {
    page.results.last().filter(|_| page.is_truncated)
}

fn decode_token(token: &str) -> Result<String> {
    let after = BASE64.decode(token).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    after.ok_or_else(|| Error::invalid("continuation-token", token, "the token of an earlier page"))
}

/// What the listings have in common.
struct Listing {
    request: ListRequest,
    is_url_encoded: bool,
}

impl Listing {
    fn parse(head: &Head, limit_parameter: &str, after: &str) -> Result<Self> {
        let text = |name| head.parameter(name).unwrap_or_default().to_owned();
        let is_url_encoded = match text("encoding-type").as_str() {
            "" => false,
            "url" => true,
            other => return Err(Error::invalid("encoding-type", other, "url")),
        };
        let request = ListRequest {
            bucket: head.bucket.clone(),
            prefix: text("prefix"),
            delimiter: text("delimiter"),
            after: after.into(),
            results_max: page_size(head, limit_parameter)?,
        };
        Ok(Self { request, is_url_encoded })
    }

    async fn objects(&self, call: &Call) -> Result<Page<Object>> {
        let page = call.files.list(&call.access, self.request.clone()).await;
        page.map_err(|error| self.explain(error))
    }

    /// People leave out the last slash of the directory that they have a right to.
    fn explain(&self, error: synod_files_server::Error) -> Error {
        let lacks_slash = self.request.prefix.ends_with(|last| last != '/');
        let lacks_right = error == synod_files_server::Error::Denied(Denied::NotPermitted);
        let mut error = Error::from(error);
        if lacks_right && lacks_slash {
            error.message +=
                " If the user has a right to a directory, end the prefix with a slash.";
        }
        error
    }

    fn encode(&self, name: &str) -> String {
        if self.is_url_encoded { encode_path(name) } else { name.into() }
    }

    fn write_objects(&self, xml: &mut Writer, page: &Page<Object>, has_owner: bool) {
        xml.text("Name", &self.request.bucket).text("MaxKeys", self.request.results_max);
        self.write_page(
            xml,
            page,
            |_| "Contents",
            |xml, object| {
                write_object(xml, object);
                if has_owner {
                    xml.element("Owner", owner);
                }
            },
        );
    }

    /// Writes all keys, then all common prefixes: some parsers need equal elements to be adjacent.
    fn write_page<T>(
        &self,
        xml: &mut Writer,
        page: &Page<T>,
        element: impl Fn(&T) -> &'static str,
        details: impl Fn(&mut Writer, &T),
    ) {
        let ListRequest { prefix, delimiter, .. } = &self.request;
        xml.text("Prefix", self.encode(prefix));
        xml.optional("Delimiter", (!delimiter.is_empty()).then(|| self.encode(delimiter)));
        xml.optional("EncodingType", self.is_url_encoded.then_some("url"))
            .text("IsTruncated", page.is_truncated);
        for result in &page.results {
            if let Listed::Key(key, value) = result {
                xml.element(element(value), |xml| {
                    details(xml.text("Key", self.encode(key)), value)
                });
            }
        }
        for result in &page.results {
            if let Listed::Prefix(prefix) = result {
                xml.element("CommonPrefixes", |xml| {
                    xml.text("Prefix", self.encode(prefix));
                });
            }
        }
    }
}

/// The number of results that a parameter asks for, within the limit.
pub(super) fn page_size(head: &Head, parameter: &str) -> Result<usize> {
    Ok(head.number_parameter(parameter)?.unwrap_or(PAGE_RESULTS_MAX).min(PAGE_RESULTS_MAX))
}
