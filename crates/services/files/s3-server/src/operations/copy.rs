//! Copies an object, or a range of it into a part. Everything that can be refused is refused before the status is sent.

use super::uploads::{part_id, write_part};
use super::{Call, without_marker};
use crate::checksum::{self, Shown};
use crate::conditions;
use crate::encoding::decode_component;
use crate::encryption::{HEADER, OF_SOURCE, confirmation, customer_key};
use crate::error::{Code, Error, Result};
use crate::head::{Head, version_id};
use crate::limits::COPY_KEEPALIVE_INTERVAL;
use crate::properties::put_options;
use crate::range::copy_range;
use crate::response::{Content, Response, quoted_etag};
use crate::route::COPY_SOURCE;
use crate::storage_class;
use crate::time::xml_second;
use crate::xml::Document;
use futures::TryFutureExt;
use synod_files_server::{
    Action, Download, Encryption, Name, Object, OpenObject, Put, Refusal, Right, VersionId, Written,
};
use tokio::time::timeout;

const DIRECTIVE: &str = "x-amz-metadata-directive";

pub(super) async fn object(call: &Call) -> Result<Response> {
    let (head, name) = (&call.head, call.name()?);
    let ((source_name, version), source) = open_source(call).await?;
    let (original, mut options) = (source.object(), put_options(head)?);
    let (replaces, algorithm) =
        (replaces(head, DIRECTIVE)?, original.checksum.as_ref().map(|(it, _)| it.algorithm));
    options.checksum = checksum::chosen(head)?.or(algorithm);
    if !replaces {
        options.headers = storage_class::headers_of_copy(head, &original.headers)?;
    }
    let replaces_tags = self::replaces(head, "x-amz-tagging-directive")?;
    if !replaces_tags && !original.properties.tags.is_empty() {
        let right = Right { version, ..Action::GET_OBJECT_TAGGING.on(&source_name) };
        call.files.require(&call.access, &[right]).await?;
        options.properties.tags.clone_from(&original.properties.tags);
    }
    let is_encrypted = original.properties.envelope.is_some()
        || options.encryption != Encryption::Default
        || source.settings.encrypts;
    if source_name == name && version.is_none() && options.checksum == algorithm && !is_encrypted {
        if !replaces && !replaces_tags && !head.headers.contains_key(storage_class::HEADER) {
            let message = format!(
                "A copy of an object onto itself must change it. Send {DIRECTIVE}: REPLACE."
            );
            return Err(Code::InvalidRequest.because(message));
        }
        // With versions, the old one keeps its bytes.
        if !source.settings.is_versioned() {
            let replaced =
                call.files.replace_headers(&call.access, &name, original.blob, &options).await?;
            let overtaken = || {
                Code::SlowDown
                    .because("Another request replaced the object meanwhile. Retry the copy.")
            };
            let object = replaced.ok_or_else(overtaken)?;
            return Ok(call.about(object_result(&object).into(), &object));
        }
    }
    let (size, response) = (original.size, naming_source(original));
    let put = call.files.begin_copy(&call.access, &source, name, options).await?;
    let download = source.read(0..size).await?;
    let work = async { Ok(transfer(download, put).await?.commit().await?) };
    respond(response, work, object_result, |response, object| call.about(response, object)).await
}

pub(super) async fn part(call: &Call) -> Result<Response> {
    let (head, name, id) = (&call.head, call.name()?, part_id(&call.head)?);
    let (_, source) = open_source(call).await?;
    let (size, response) = (source.object().size, naming_source(source.object()));
    let range = head
        .header("x-amz-copy-source-range")?
        .map_or(Ok(0..size), |text| copy_range(text, size))?;
    let key = customer_key(head, HEADER)?;
    let copied = (&source, range.end - range.start);
    let put = call.files.begin_part_copy(&call.access, copied, name, id, key.as_ref()).await?;
    let download = source.read(range).await?;
    let work = async {
        let written = transfer(download, put).await?;
        Ok((written.upload().clone(), written.commit().await?))
    };
    respond(
        response,
        work,
        |(upload, piece)| Document::new("CopyPartResult", |xml| write_part(xml, upload, piece)),
        |response, (upload, _)| {
            response.with_headers(confirmation(head, upload.properties.envelope))
        },
    )
    .await
}

/// Parses `x-amz-copy-source`: an encoded `BUCKET/KEY`, with or without a leading slash and a version. As in AWS, `+` is a
/// space: Go's `url.QueryEscape` writes it so.
pub(crate) fn parse_source(text: &str) -> Result<(Name, Option<VersionId>)> {
    let (path, version) =
        text.split_once("?versionId=").map_or((text, None), |(path, id)| (path, Some(id)));
    let invalid = || Error::invalid(COPY_SOURCE, text, "BUCKET/KEY, percent-encoded");
    let path = decode_component(path).ok_or_else(invalid)?;
    let (bucket, key) =
        path.strip_prefix('/').unwrap_or(&path).split_once('/').ok_or_else(invalid)?;
    Ok((Name::new(bucket, key)?, version.map(version_id).transpose()?))
}

async fn open_source(call: &Call) -> Result<((Name, Option<VersionId>), OpenObject)> {
    let (name, version) = parse_source(call.head.header(COPY_SOURCE)?.unwrap_or_default())?;
    let (conditions, key) =
        (conditions::of_source(&call.head)?, customer_key(&call.head, OF_SOURCE)?);
    let source = call
        .files
        .open_for(
            &call.access.about(name.to_string()),
            name.clone(),
            version,
            &[Action::GET_OBJECT],
        )
        .await?;
    if source.object().version.is_marker && version.is_some() {
        return Err(Error { code: Code::InvalidRequest, ..Refusal::IsDeleteMarker.into() });
    }
    let source = without_marker(source, version)?.unlock(key.as_ref())?;
    conditions.check_read(source.object())?;
    Ok(((name, version), source))
}

fn naming_source(source: &Object) -> Response {
    let version = Some(source.version).filter(|it| it.has_id);
    Response::ok()
        .with_headers(version.map(|it| ("x-amz-copy-source-version-id", it.id().to_string())))
}

fn replaces(head: &Head, directive: &str) -> Result<bool> {
    match head.header(directive)?.unwrap_or("COPY") {
        "COPY" => Ok(false),
        "REPLACE" => Ok(true),
        other => Err(Error::invalid(directive, other, "COPY or REPLACE")),
    }
}

async fn transfer<T>(mut download: Download, mut put: Put<T>) -> Result<Written<T>> {
    while let Some(data) = download.next().await? {
        put.write(&data).await?;
    }
    Ok(put.finish().await?)
}

/// Waits a while for the result, so that most copies have the status of their error, or the headers of their result.
pub(super) async fn respond<T: 'static>(
    response: Response,
    work: impl Future<Output = Result<T>> + Send + 'static,
    document: fn(&T) -> Document,
    with_headers: impl FnOnce(Response, &T) -> Response,
) -> Result<Response> {
    let mut work = Box::pin(work);
    match timeout(COPY_KEEPALIVE_INTERVAL, &mut work).await {
        Ok(result) => {
            result.map(|it| with_headers(response, &it).with_content(Content::Xml(document(&it))))
        }
        Err(_) => Ok(response.with_content(Content::Later(
            COPY_KEEPALIVE_INTERVAL,
            Box::pin(work.map_ok(move |it| document(&it))),
        ))),
    }
}

fn object_result(object: &Object) -> Document {
    let Shown { names, value, kind } = Shown::of(object);
    Document::new("CopyObjectResult", |xml| {
        xml.text("LastModified", xml_second(object.last_modified_ms()))
            .text("ETag", quoted_etag(object.etag));
        xml.text(names.element, value).text("ChecksumType", kind);
    })
}
