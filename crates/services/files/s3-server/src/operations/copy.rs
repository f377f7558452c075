//! Copies an object, or a range of it into a part. Everything that can be refused is refused before the status is sent.

use super::Call;
use super::uploads::{part_id, write_part};
use crate::checksum::{self, Shown};
use crate::encoding::decode_component;
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::limits::COPY_KEEPALIVE_INTERVAL;
use crate::range::copy_range;
use crate::response::{Content, Response, quoted_etag};
use crate::route::{COPY_SOURCE, check_version};
use crate::time::xml_time;
use crate::xml::Document;
use crate::{conditions, metadata};
use synod_files_server::{Body, Download, Name, Object, OpenObject, Put, PutOptions, Written};
use tokio::time::timeout;

const DIRECTIVE: &str = "x-amz-metadata-directive";

pub(super) async fn object(call: &Call) -> Result<Response> {
    let (head, name) = (&call.head, call.name()?);
    let (source_name, source) = open_source(call).await?;
    let original = source.object();
    let (replaces, chosen) = (replaces_headers(head)?, checksum::chosen(head)?);
    let algorithm = original.checksum.as_ref().map(|(checksum, _)| checksum.algorithm);
    let options = PutOptions {
        headers: if replaces { metadata::stored(head)? } else { original.headers.clone() },
        conditions: conditions::of_target(head)?,
        checksum: chosen.or(algorithm),
        original: None,
    };
    if source_name == name && options.checksum == algorithm {
        if !replaces {
            let message = format!(
                "A copy of an object onto itself must change it. Send {DIRECTIVE}: REPLACE."
            );
            return Err(Code::InvalidRequest.because(message));
        }
        let replaced =
            call.files.replace_headers(&call.access, &name, original.blob, &options).await?;
        let overtaken = || {
            Code::SlowDown.because("Another request replaced the object meanwhile. Retry the copy.")
        };
        return Ok(object_result(&replaced.ok_or_else(overtaken)?).into());
    }
    let size = original.size;
    let put = call
        .files
        .begin_put(&call.access, name, options, Body { size, algorithms: Vec::new() })
        .await?;
    let download = source.read(0..size).await?;
    respond(async { Ok(object_result(&transfer(download, put).await?.commit().await?)) }).await
}

pub(super) async fn part(call: &Call) -> Result<Response> {
    let (name, id) = (call.name()?, part_id(&call.head)?);
    let (_, source) = open_source(call).await?;
    let size = source.object().size;
    let range = call
        .head
        .header("x-amz-copy-source-range")?
        .map_or(Ok(0..size), |text| copy_range(text, size))?;
    let body = Body { size: range.end - range.start, algorithms: Vec::new() };
    let put = call.files.begin_part(&call.access, name, id, body).await?;
    let download = source.read(range).await?;
    respond(async {
        let written = transfer(download, put).await?;
        let (algorithm, piece) = (written.upload_algorithm(), written.commit().await?);
        Ok(Document::new("CopyPartResult", |xml| write_part(xml, algorithm, &piece)))
    })
    .await
}

/// Parses `x-amz-copy-source`: an encoded `BUCKET/KEY`, with or without a leading slash and a version. As in AWS, `+` is a
/// space: Go's `url.QueryEscape` writes it so.
pub(crate) fn parse_source(text: &str) -> Result<Name> {
    let (path, version) = text.split_once("?versionId=").unwrap_or((text, "null"));
    check_version(version)?;
    let invalid = || Error::invalid(COPY_SOURCE, text, "BUCKET/KEY, percent-encoded");
    let path = decode_component(path).ok_or_else(invalid)?;
    let (bucket, key) =
        path.strip_prefix('/').unwrap_or(&path).split_once('/').ok_or_else(invalid)?;
    Ok(Name::new(bucket, key)?)
}

async fn open_source(call: &Call) -> Result<(Name, OpenObject)> {
    let name = parse_source(call.head.header(COPY_SOURCE)?.unwrap_or_default())?;
    let conditions = conditions::of_source(&call.head)?;
    let source = call.files.open(&call.access.about(name.to_string()), name.clone()).await?;
    conditions.check_read(source.object())?;
    Ok((name, source))
}

fn replaces_headers(head: &Head) -> Result<bool> {
    match head.header(DIRECTIVE)?.unwrap_or("COPY") {
        "COPY" => Ok(false),
        "REPLACE" => Ok(true),
        other => Err(Error::invalid(DIRECTIVE, other, "COPY or REPLACE")),
    }
}

async fn transfer<T>(mut download: Download, mut put: Put<T>) -> Result<Written<T>> {
    while let Some(data) = download.next().await? {
        put.write(&data).await?;
    }
    Ok(put.finish().await?)
}

/// Waits a while for the result, so that the errors of most copies have their own status.
async fn respond(
    work: impl Future<Output = Result<Document>> + Send + 'static,
) -> Result<Response> {
    let mut work = Box::pin(work);
    match timeout(COPY_KEEPALIVE_INTERVAL, &mut work).await {
        Ok(result) => result.map(Response::from),
        Err(_) => Ok(Response::ok().with_content(Content::Later(COPY_KEEPALIVE_INTERVAL, work))),
    }
}

fn object_result(object: &Object) -> Document {
    let Shown { names, value, kind } = Shown::of(object);
    Document::new("CopyObjectResult", |xml| {
        xml.text("LastModified", xml_time(object.modified_ms))
            .text("ETag", quoted_etag(object.etag));
        xml.text(names.element, value).text("ChecksumType", kind);
    })
}
