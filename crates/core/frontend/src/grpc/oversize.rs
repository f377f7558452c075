//! Replaces the transport's error for a message over the size limit by etcd's, whose code and text
//! clients know.
//!
//! The transport refuses such a message before it is read into memory, so no service sees it.

use super::errors::oversized;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::codegen::http::{HeaderMap, Response};
use tower::{Layer, Service};

/// The beginning of the text of the transport. `N bytes, the limit is: M bytes` follows.
const TRANSPORT_TEXT: &str = "Error, decoded message length too large: found ";

/// Wraps a service so that its errors for oversized messages are those of etcd.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RewordOversize;

impl<S> Layer<S> for RewordOversize {
    type Service = Reworded<S>;

    fn layer(&self, inner: S) -> Reworded<S> {
        Reworded(inner)
    }
}

/// See [`RewordOversize`].
#[derive(Clone, Debug)]
pub(super) struct Reworded<S>(S);

impl<S, Request, Body> Service<Request> for Reworded<S>
where
    S: Service<Request, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        let response = self.0.call(request);
        Box::pin(async move {
            let mut response = response.await?;
            reword(response.headers_mut());
            Ok(response)
        })
    }
}

/// Replaces the error, which is in the headers if there is no response.
fn reword(headers: &mut HeaderMap) {
    let text = headers.get("grpc-message").and_then(|text| text.to_str().ok());
    let Some((found, limit)) = text.and_then(sizes) else { return };
    let refusal = oversized(found, limit).add_header(headers);
    refusal.expect("digits and plain letters make a header");
}

/// Parses the size of the message and the limit, both in bytes, from the percent-encoded text of
/// the transport.
fn sizes(text: &str) -> Option<(u64, u64)> {
    let text = text.replace("%20", " ").replace("%3A", ":").replace("%2C", ",");
    let rest = text.strip_prefix(TRANSPORT_TEXT)?;
    let (found, rest) = rest.split_once(" bytes, the limit is: ")?;
    let limit = rest.strip_suffix(" bytes")?;
    Some((found.parse().ok()?, limit.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::codegen::http::HeaderValue;

    fn headers(status: &'static str, text: &'static str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("grpc-status", HeaderValue::from_static(status));
        headers.insert("grpc-message", HeaderValue::from_static(text));
        headers
    }

    #[test]
    fn only_the_transports_own_text_is_reworded() {
        let theirs = "etcdserver:%20mvcc:%20required%20revision%20has%20been%20compacted";
        let mut other = headers("11", theirs);
        reword(&mut other);
        assert_eq!(other, headers("11", theirs));
        let mut oversize = headers(
            "11",
            "Error,%20decoded%20message%20length%20too%20large:%20found%209%20bytes,%20the%20limit%20is:%208%20bytes",
        );
        reword(&mut oversize);
        assert_eq!(oversize["grpc-status"], "8");
        let text = oversize["grpc-message"].to_str().unwrap().replace("%20", " ");
        assert_eq!(text, "grpc: received message larger than max (9 vs. 8)");
    }
}
