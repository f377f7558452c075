//! Begins and aborts multipart uploads, and lists their parts.

use super::list::page_size;
use super::{Call, expiry, owner};
use crate::checksum;
use crate::encoding::decimal;
use crate::encryption::confirmation;
use crate::error::{Error, Result};
use crate::head::Head;
use crate::properties::put_options;
use crate::response::{Response, quoted_etag};
use crate::storage_class;
use crate::time::xml_second;
use crate::xml::{Document, Writer};
use synod_files_server::limits::PARTS_MAX;
use synod_files_server::{Blob, Parts, Piece, Refusal, Upload};

pub(super) async fn create(call: &Call) -> Result<Response> {
    let (name, choice) = (call.name()?, checksum::of_upload(&call.head)?);
    let (id, upload) =
        call.files.create_upload(&call.access, &name, put_options(&call.head)?, choice).await?;
    let document = Document::new("InitiateMultipartUploadResult", |xml| {
        xml.text("Bucket", name.bucket()).requested_key(name.key()).text("UploadId", id);
    });
    let headers = choice.into_iter().flat_map(|(algorithm, kind)| {
        [
            (checksum::ALGORITHM, checksum::names(algorithm).value),
            (checksum::TYPE, checksum::type_name(kind)),
        ]
    });
    Ok(Response::from(document)
        .with_headers(headers)
        .with_headers(expiry::of_upload(call, &upload))
        .with_headers(confirmation(&call.head, upload.properties.envelope)))
}

pub(super) async fn abort(call: &Call) -> Result<Response> {
    call.files.abort_upload(&call.access, &call.name()?, upload_id(&call.head)?).await?;
    Ok(Response::no_content())
}

pub(super) async fn list_parts(call: &Call) -> Result<Response> {
    let (head, name, id) = (&call.head, call.name()?, upload_id(&call.head)?);
    let (after, parts_max) =
        (head.number_parameter("part-number-marker")?.unwrap_or(0), page_size(head, "max-parts")?);
    let Parts { upload, parts, is_truncated } =
        call.files.parts(&call.access, &name, id, after, parts_max).await?;
    let document = Document::new("ListPartsResult", |xml| {
        xml.text("Bucket", name.bucket()).requested_key(name.key()).text("UploadId", id);
        xml.element("Initiator", owner)
            .element("Owner", owner)
            .text("StorageClass", storage_class::of(&upload.headers));
        xml.text("PartNumberMarker", after)
            .text("NextPartNumberMarker", parts.last().map_or(after, |(last, _)| *last));
        xml.text("MaxParts", parts_max).text("IsTruncated", is_truncated);
        write_checksum_choice(xml, &upload);
        for (number, piece) in &parts {
            xml.element("Part", |xml| {
                xml.text("PartNumber", number).text("Size", piece.digests.size);
                write_part(xml, &upload, piece);
            });
        }
    });
    Ok(Response::from(document).with_headers(expiry::of_upload(call, &upload)))
}

/// What a client needs to list a part in its completion.
pub(super) fn write_part(xml: &mut Writer, upload: &Upload, piece: &Piece) {
    xml.text("LastModified", xml_second(piece.written_ms)).text("ETag", quoted_etag(piece.etag()));
    if let Some(chosen) =
        upload.checksum.and_then(|(algorithm, _)| piece.digests.checksum(algorithm))
    {
        xml.text(checksum::names(chosen.algorithm).element, checksum::encode(chosen));
    }
}

pub(super) fn write_checksum_choice(xml: &mut Writer, upload: &Upload) {
    if let Some((algorithm, kind)) = upload.checksum {
        xml.text("ChecksumAlgorithm", checksum::names(algorithm).value)
            .text("ChecksumType", checksum::type_name(kind));
    }
}

pub(super) fn upload_id(head: &Head) -> Result<Blob> {
    Ok(head.parameter("uploadId").and_then(Blob::parse).ok_or(Refusal::NoSuchUpload)?)
}

pub(super) fn part_id(head: &Head) -> Result<(Blob, u16)> {
    let number = part_number(head.parameter("partNumber").unwrap_or_default())?;
    Ok((upload_id(head)?, number))
}

pub(super) fn part_number(text: &str) -> Result<u16> {
    let number = decimal(text).filter(|number| (1..=PARTS_MAX).contains(number));
    number.ok_or_else(|| Error::invalid("The part number", text, &format!("1 to {PARTS_MAX}")))
}
