//! Requests that the proxy answers itself, as RFC 9110 and RFC 9112 require.

use crate::answer::{Answer, own};
use crate::headers::{has_other_coding, max_forwards};
use http::header::{ALLOW, CONNECTION, HOST};
use http::uri::{Authority, Scheme};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version};

/// The proxy's own response, unless the request is for a server.
pub(crate) fn screen<B>(request: &Request<B>) -> Option<Response<Answer>> {
    let mut response = if request.method() == Method::CONNECT {
        not_allowed("this is a reverse proxy; it opens no tunnels to other hosts")
    } else if let Err(reason) = check_host(request).and_then(|()| check_target(request)) {
        own(StatusCode::BAD_REQUEST, reason)
    } else if has_other_coding(request.headers()) {
        own(StatusCode::NOT_IMPLEMENTED, "the only supported transfer coding is chunked")
    } else if max_forwards(request.method(), request.headers()) != Some(0) {
        return None;
    } else if request.method() == Method::OPTIONS {
        return Some(Response::new(Answer::Own(None)));
    } else {
        not_allowed("Max-Forwards is 0, and the proxy itself does not answer TRACE")
    };
    if request.version() < Version::HTTP_2 {
        // What follows may not be a request.
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    Some(response)
}

fn not_allowed(text: &str) -> Response<Answer> {
    let mut response = own(StatusCode::METHOD_NOT_ALLOWED, text);
    let allowed = HeaderValue::from_static("GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS");
    response.headers_mut().insert(ALLOW, allowed);
    response
}

/// RFC 9112, section 3.2.
fn check_host<B>(request: &Request<B>) -> Result<(), &'static str> {
    let mut hosts = request.headers().get_all(HOST).iter();
    match (hosts.next(), hosts.next()) {
        (None, _) if request.version() == Version::HTTP_11 => Err("the request has no Host header"),
        (Some(_), Some(_)) => Err("the request has more than one Host header"),
        (Some(host), None) if !host.is_empty() && !is_host(host.as_bytes()) => {
            Err("the Host header is not of the form HOST or HOST:PORT")
        }
        _ => Ok(()),
    }
}

fn is_host(text: &[u8]) -> bool {
    Authority::try_from(text).is_ok_and(|authority| {
        match text.strip_prefix(authority.host().as_bytes()) {
            Some([]) => true,
            Some([b':', port @ ..]) => port.iter().all(u8::is_ascii_digit),
            _ => false,
        }
    })
}

/// RFC 9112, sections 3.2.1 to 3.2.4.
fn check_target<B>(request: &Request<B>) -> Result<(), &'static str> {
    let uri = request.uri();
    let is_valid = match uri.scheme() {
        Some(scheme) => [Scheme::HTTP, Scheme::HTTPS].contains(scheme),
        None if uri.path() == "*" => request.method() == Method::OPTIONS,
        None => uri.path().starts_with('/'),
    };
    is_valid.then_some(()).ok_or("the request target is neither a path nor an HTTP URL")
}
