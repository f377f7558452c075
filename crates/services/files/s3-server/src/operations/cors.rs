//! Stores the CORS rules of a bucket, and applies them to the requests of web pages.

use super::Call;
use crate::cors::{CrossOrigin, Rules};
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::payload::Payload;
use crate::response::Response;
use http::{HeaderMap, HeaderValue};
use synod_files_server::{BucketChange, Document, Files};

/// Every response has it, so that a cache never gives a page the response to a request without an origin.
pub(crate) const VARY: HeaderValue = HeaderValue::from_static(
    "Origin, Access-Control-Request-Headers, Access-Control-Request-Method",
);

pub(super) async fn get(call: &Call) -> Result<Response> {
    match call.files.document(&call.access, &call.head.bucket, Document::Cors).await? {
        Some(stored) => Ok(Rules::parse(&stored)?.document().into()),
        None => Err(Code::NoSuchCORSConfiguration.because("The bucket has no CORS rules.")),
    }
}

pub(super) async fn put(call: &Call, payload: Payload<'_>) -> Result<Response> {
    let document = payload.document(Rules::parse).await?.document().without_declaration();
    call.change_bucket(BucketChange::Cors(Some(document.into()))).await
}

/// Tells a browser whether a page may send a request. Browsers send no credentials with this question.
pub(crate) async fn preflight(files: &Files, head: &Head) -> Result<Response> {
    let (Some(origin), Some(method)) =
        (head.header("origin")?, head.header("access-control-request-method")?)
    else {
        return Err(Code::InvalidRequest
            .because("OPTIONS needs the headers Origin and Access-Control-Request-Method."));
    };
    let headers = head.list_header("access-control-request-headers")?.unwrap_or_default();
    allow(files, head, CrossOrigin { origin, method, headers: &headers })
        .await?
        .ok_or_else(forbidden)
}

/// The headers that let a page read the response to its request; none if no rule allows it.
pub(crate) async fn cors_headers(files: &Files, head: &Head) -> Result<HeaderMap> {
    let Some(origin) = head.header("origin")? else { return Ok(HeaderMap::new()) };
    let allowed =
        allow(files, head, CrossOrigin { origin, method: head.method.as_str(), headers: "" })
            .await?;
    Ok(allowed.map(|response| response.headers).unwrap_or_default())
}

pub(crate) fn forbidden() -> Error {
    Code::AccessForbidden.because(
        "No CORS rule of the bucket allows this request of a web page. Add one with PutBucketCors.",
    )
}

async fn allow(files: &Files, head: &Head, request: CrossOrigin<'_>) -> Result<Option<Response>> {
    let headers = rules(files, &head.bucket).await?.and_then(|rules| rules.allow(request));
    Ok(headers.map(|headers| Response::ok().with_headers(headers)))
}

/// An absent bucket has no rules: a caller without rights does not learn whether it exists.
async fn rules(files: &Files, bucket: &str) -> Result<Option<Rules>> {
    match files.cors_in_force(bucket).await.map_err(Error::from) {
        Err(error) if error.code == Code::NoSuchBucket => Ok(None),
        stored => stored?.map(|bytes| Rules::parse(&bytes)).transpose(),
    }
}
