//! HTTP responses in the forms that etcd uses.

use crate::limits::{LINGER_TIMEOUT, UNUSED_BODY_BYTES_MAX};
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http::header::{ALLOW, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use tonic::codegen::http::{HeaderValue, Response, StatusCode};

/// JSON.
pub const JSON: HeaderValue = HeaderValue::from_static("application/json");
/// Plain text.
pub(crate) const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// A response with a body and its content type.
pub(crate) fn of(status: StatusCode, kind: HeaderValue, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = Response::new(Body::new(Full::new(body.into())));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

/// A JSON text.
#[must_use]
pub fn json(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    of(status, JSON, body)
}

/// A plain text, which browsers must not interpret as another type.
pub(crate) fn text(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    let mut response = of(status, TEXT, body);
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// An error of one line.
#[must_use]
pub fn error(status: StatusCode, line: &str) -> Response<Body> {
    text(status, format!("{line}\n"))
}

/// Reads and drops the body of a request that is not supported. Otherwise HTTP/1.1 closes the connection, and a client that
/// still sends sees a broken pipe instead of the response.
pub async fn skip(body: Body) {
    let mut body = Limited::new(body, UNUSED_BODY_BYTES_MAX);
    let read = async { while let Some(Ok(_)) = body.frame().await {} };
    // Beyond the limits, the connection ends.
    let _ = timeout(LINGER_TIMEOUT, read).await;
}

/// Nothing is at the path.
#[must_use]
pub fn not_found() -> Response<Body> {
    error(StatusCode::NOT_FOUND, "404 page not found")
}

/// The path exists, but does not support the method.
#[must_use]
pub fn method_not_allowed() -> Response<Body> {
    error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed")
}

/// Like [`method_not_allowed`], and names `GET` as the allowed method.
pub(crate) fn only_get() -> Response<Body> {
    let mut response = method_not_allowed();
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
    response
}
