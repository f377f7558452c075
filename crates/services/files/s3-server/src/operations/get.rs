//! Returns an object, a range or a part of it, or only its headers.

use super::Call;
use super::uploads::part_number;
use crate::encryption::{HEADER, customer_key};
use crate::error::{Code, Result};
use crate::head::Head;
use crate::properties::{LEGAL_HOLD, MODE, RETAIN_UNTIL, legal_hold_name, mode_name};
use crate::range::ByteRange;
use crate::response::{Content, Response, VERSION_ID};
use crate::time::{http_time, xml_time};
use crate::{checksum, conditions, metadata};
use futures::{StreamExt, stream};
use http::{Method, StatusCode};
use std::ops::Range;
use synod_files_server::{Action, ChecksumType, Object, OpenObject, Refusal, Right};

/// What a response of status 304 repeats beside ETag and time (RFC 9110, section 15.4.5).
const CACHE_HEADERS: [&str; 2] = ["cache-control", "expires"];

/// What the types begin with that no browser runs as a page.
const PASSIVE_TYPES: [&str; 6] = [
    "application/octet-stream",
    "application/pdf",
    "audio/",
    "binary/octet-stream",
    "image/",
    "video/",
];

/// A page keeps all that needs no origin.
const SANDBOX: &str = "sandbox allow-downloads allow-forms allow-modals allow-popups allow-popups-to-escape-sandbox allow-scripts";

pub(super) async fn object(call: &Call) -> Result<Response> {
    let head = &call.head;
    let (conditions, overrides) = (conditions::of_target(head)?, metadata::overrides(head)?);
    if !overrides.is_empty() && !call.has_signed {
        return Err(Code::InvalidRequest
            .because("The response- parameters need a signed request, such as a presigned URL."));
    }
    let found =
        call.open(&[Action::GET_OBJECT]).await?.unlock(customer_key(head, HEADER)?.as_ref())?;
    let object = found.object();
    match conditions.check_read(object) {
        Err(Refusal::NotModified) => return Ok(not_modified(object)),
        checked => checked?,
    }
    let selected = select(head, object)?;
    let response = describe(head, object, selected.as_ref()).with_headers(overrides);
    let response = sandboxed(call.about(response, object).with_headers(properties(call, &found)?));
    let range = selected.unwrap_or(0..object.size);
    let response = with_wanted_checksum(response, head, &found, &range)?;
    let length = range.end - range.start;
    let response = response.with_header("content-length", length.to_string());
    if head.method == Method::HEAD || length == 0 {
        return Ok(response);
    }
    let data = stream::try_unfold(found.read(range).await?, async |mut download| {
        Ok(download.next().await?.map(|data| (data, download)))
    });
    Ok(response.with_content(Content::Data(length, data.boxed())))
}

/// The headers about the version beyond its id, as far as the caller may read them.
fn properties(call: &Call, found: &OpenObject) -> Result<Vec<(&'static str, String)>> {
    let (Object { version, properties, .. }, name, asked) =
        (found.object(), call.name()?, call.head.version()?);
    let may = |action: Action| {
        call.files.allows(&call.access, &Right { version: asked, ..action.on(&name) })
    };
    let mut headers = Vec::new();
    if found.settings.is_versioned() && !version.has_id {
        headers.push((VERSION_ID, version.id().to_string()));
    }
    if !properties.tags.is_empty() && may(Action::GET_OBJECT_TAGGING) {
        headers.push(("x-amz-tagging-count", properties.tags.len().to_string()));
    }
    if let Some(retention) = properties.retention.filter(|_| may(Action::GET_RETENTION)) {
        headers.extend([
            (MODE, mode_name(retention.mode).into()),
            (RETAIN_UNTIL, xml_time(retention.until_ms)),
        ]);
    }
    let legal_hold = properties.legal_hold.filter(|_| may(Action::GET_LEGAL_HOLD));
    headers.extend(legal_hold.map(|is_on| (LEGAL_HOLD, legal_hold_name(is_on).into())));
    Ok(headers)
}

/// Gives an uploaded page an origin of its own. Browsers share cookies between the ports of a host, so it could otherwise read and
/// set those of the console, and of any application there.
fn sandboxed(response: Response) -> Response {
    let kind = response
        .headers
        .get("content-type")
        .and_then(|it| it.to_str().ok())
        .unwrap_or_default()
        .to_ascii_lowercase();
    // Browsers take the last of several types, and any `+xml` for a document. A sandbox would break their viewers of the others.
    let is_passive = PASSIVE_TYPES.iter().any(|it| kind.starts_with(it))
        && !kind.contains(',')
        && !kind.contains("xml");
    if is_passive { response } else { response.with_header("content-security-policy", SANDBOX) }
}

fn validators(status: StatusCode, object: &Object) -> Response {
    Response::empty(status)
        .with_etag(object.etag)
        .with_header("last-modified", http_time(object.last_modified_ms()))
}

fn not_modified(object: &Object) -> Response {
    let headers = object.headers.iter().filter(|(name, _)| CACHE_HEADERS.contains(&name.as_str()));
    validators(StatusCode::NOT_MODIFIED, object).with_headers(headers.cloned())
}

/// The bytes of a partial response; `None` for the whole object.
fn select(head: &Head, object: &Object) -> Result<Option<Range<u64>>> {
    let range = head.list_header("range")?;
    match head.parameter("partNumber") {
        Some(_) if range.is_some() => {
            Err(Code::InvalidRequest.because("The request has Range and partNumber. Send one."))
        }
        Some(number) => part(object, part_number(number)?),
        None if !conditions::allows_range(head, object)? => Ok(None),
        None => range
            .as_deref()
            .and_then(ByteRange::parse)
            .map(|range| range.within(object.size))
            .transpose(),
    }
}

/// Parts are counted from 1 without gaps, whatever numbers they were uploaded with. A single put is one part.
fn part(object: &Object, number: u16) -> Result<Option<Range<u64>>> {
    let piece = object.pieces().nth(usize::from(number) - 1).map(|(_, range)| range);
    match piece.or((number == 1).then_some(0..object.size)) {
        Some(range) if !range.is_empty() => Ok(Some(range)),
        // `Content-Range` cannot describe an empty range.
        Some(_) if object.size == 0 => Ok(None),
        _ => {
            Err(Code::InvalidPartNumber
                .because(format!("The object has no bytes in part {number}.")))
        }
    }
}

fn describe(head: &Head, object: &Object, range: Option<&Range<u64>>) -> Response {
    let status = if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK };
    let mut response = validators(status, object)
        .with_header("accept-ranges", "bytes")
        .with_header("content-type", "binary/octet-stream")
        .with_headers(object.headers.iter().cloned());
    if object.etag.parts > 0 && head.query.contains_key("partNumber") {
        response = response.with_header("x-amz-mp-parts-count", object.etag.parts.to_string());
    }
    let Some(Range { start, end }) = range else { return response };
    response.with_header("content-range", format!("bytes {start}-{}/{}", end - 1, object.size))
}

/// SDKs compare the checksum with the bytes that they receive. So, as in AWS, only the whole object has one, and a part of an object
/// whose checksum is composite.
fn with_wanted_checksum(
    response: Response,
    head: &Head,
    found: &OpenObject,
    range: &Range<u64>,
) -> Result<Response> {
    if !checksum::is_wanted(head)? {
        return Ok(response);
    }
    let object = found.object();
    match (head.parameter("partNumber"), &object.checksum) {
        (Some(number), Some((whole, ChecksumType::Composite))) => {
            let pieces = found.parts(usize::from(part_number(number)?) - 1, 1)?;
            let own = pieces.first().and_then(|piece| piece.digests.checksum(whole.algorithm));
            let Some(own) = own else { return Ok(response) };
            Ok(response
                .with_header(checksum::names(own.algorithm).header, checksum::encode(own))
                .with_header(checksum::TYPE, checksum::type_name(ChecksumType::Composite)))
        }
        _ if *range == (0..object.size) => Ok(response.with_checksum(object)),
        _ => Ok(response),
    }
}
