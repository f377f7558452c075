//! Keeps a panic within the request that caused it. Otherwise the panic would end all requests of
//! the connection, and clients would repeat them on the next member.

use crate::grpc::panicked;
use futures::FutureExt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use tonic::body::Body;
use tonic::codegen::http::{Response, StatusCode};
use tracing::warn;

/// A request has panicked. That is logged already.
#[derive(Debug)]
pub(crate) struct Panicked;

/// Runs work for the request for `path`, until it ends or panics.
///
/// Requests share state only behind locks, which remain usable after a panic.
pub(crate) async fn contain<T>(path: &str, work: impl Future<Output = T>) -> Result<T, Panicked> {
    AssertUnwindSafe(work).catch_unwind().await.map_err(|_| {
        warn!(path, "a request panicked, which is a bug: keep the log for a bug report");
        Panicked
    })
}

/// The response to a request that panicked.
pub(super) fn response_to_panic(is_grpc: bool) -> Response<Body> {
    let status = panicked();
    if is_grpc {
        return status.into_http();
    }
    let mut response = Response::new(Body::new(status.message().to_owned()));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    response
}
