//! Describes an object and its parts, without its bytes.

use super::Call;
use crate::checksum::{self, Shown};
use crate::encryption::{HEADER, customer_key};
use crate::error::{Error, Result};
use crate::response::{Response, VERSION_ID};
use crate::storage_class;
use crate::time::http_time;
use crate::xml::Document;
use synod_files_server::limits::PAGE_RESULTS_MAX;
use synod_files_server::{Action, ChecksumType};

const WANTED: &str = "x-amz-object-attributes";
const ATTRIBUTES: [&str; 5] = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"];

pub(super) async fn get(call: &Call) -> Result<Response> {
    let (head, list) = (&call.head, call.head.list_header(WANTED)?.unwrap_or_default());
    let wanted: Vec<&str> = list.split(',').map(str::trim).collect();
    if !wanted.iter().all(|it| ATTRIBUTES.contains(it)) {
        return Err(Error::invalid(WANTED, &list, &format!("some of {}", ATTRIBUTES.join(", "))));
    }
    let [has_etag, has_checksum, has_parts, has_class, has_size] =
        ATTRIBUTES.map(|it| wanted.contains(&it));
    let found = call.open(&[Action::GET_OBJECT, Action::GET_OBJECT_ATTRIBUTES]).await?;
    let found = found.unlock(customer_key(head, HEADER)?.as_ref())?;
    let (object, after) =
        (found.object(), head.number_header("x-amz-part-number-marker")?.unwrap_or(0));
    let parts_max =
        head.number_header("x-amz-max-parts")?.unwrap_or(PAGE_RESULTS_MAX).min(PAGE_RESULTS_MAX);
    // As in AWS, only an object whose checksum consists of those of its parts lists them.
    let composite =
        object.checksum.as_ref().filter(|(_, kind)| has_parts && *kind == ChecksumType::Composite);
    let parts = composite.map(|_| found.parts(after, parts_max)).transpose()?.unwrap_or_default();
    let document = Document::new("GetObjectAttributesResponse", |xml| {
        xml.optional("ETag", has_etag.then_some(object.etag));
        if has_checksum {
            let Shown { names, value, kind } = Shown::of(object);
            let value = value.split('-').next().unwrap_or_default();
            xml.element("Checksum", |xml| {
                _ = xml.text(names.element, value).text("ChecksumType", kind)
            });
        }
        if has_parts && object.etag.parts > 0 {
            xml.element("ObjectParts", |xml| {
                xml.text("PartsCount", object.etag.parts);
                let Some((whole, _)) = composite else { return };
                let next = after.saturating_add(parts.len());
                xml.text("PartNumberMarker", after)
                    .text("NextPartNumberMarker", next)
                    .text("MaxParts", parts_max);
                xml.text("IsTruncated", next < object.etag.parts.into());
                for (at, piece) in parts.iter().enumerate() {
                    xml.element("Part", |xml| {
                        xml.text("PartNumber", after + at + 1).text("Size", piece.digests.size);
                        let own = piece.digests.checksum(whole.algorithm);
                        xml.optional(
                            checksum::names(whole.algorithm).element,
                            own.map(checksum::encode),
                        );
                    });
                }
            });
        }
        xml.optional("StorageClass", has_class.then(|| storage_class::of(&object.headers)))
            .optional("ObjectSize", has_size.then_some(object.size));
    });
    let version_id = found.settings.is_versioned().then(|| object.version.id().to_string());
    Ok(Response::from(document)
        .with_header("last-modified", http_time(object.last_modified_ms()))
        .with_headers(version_id.map(|id| (VERSION_ID, id))))
}
