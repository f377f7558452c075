//! Requests of web pages. Only the origins of `--cors` may send any: after DNS rebinding, any page could otherwise write to a node that
//! its user can reach.

use crate::error::{Error, Result};
use http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS, ORIGIN,
    VARY,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use synod_frontend::Origins;

/// The headers of a response that SDKs read.
const EXPOSED: &str = "x-amzn-requestid, x-amz-crc32, date";

/// For how long a browser may reuse the response to a preflight request: Chrome's limit. Each request is checked all the same.
const PREFLIGHT_KEPT_SECONDS: u32 = 7200;

/// The origin of a request; `None` if it does not come from a page. Fails if the page may not use this port.
pub(crate) fn allowed_origin<'a>(
    origins: &Origins,
    request: &'a Parts,
) -> Result<Option<&'a HeaderValue>> {
    let Some(origin) = request.headers.get(ORIGIN) else { return Ok(None) };
    let allows = |listed: &String| listed == "*" || listed.as_bytes() == origin.as_bytes();
    if origins.listed().iter().any(allows) {
        return Ok(Some(origin));
    }
    Err(Error::new(
        "AccessDeniedException",
        "Web pages of this origin cannot use this port: an operator can allow it with --cors",
    ))
}

/// The headers that let a browser show the response to the page, or send the request that it has asked about.
pub(crate) fn headers(origin: &HeaderValue, request: &Parts) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
    headers.insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED));
    headers.insert(VARY, HeaderValue::from_static("Origin"));
    if request.method == Method::OPTIONS {
        headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST, GET"));
        headers.insert(ACCESS_CONTROL_MAX_AGE, PREFLIGHT_KEPT_SECONDS.into());
        for asked in request.headers.get_all(ACCESS_CONTROL_REQUEST_HEADERS) {
            headers.append(ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
        }
    }
    headers
}
