//! The web pages that may send requests to the port: by default, none.
//!
//! A browser lets any page send requests to any address that its user can reach, including a
//! database on loopback. It names the origin of the page in each request that could change
//! something. etcd answers all of them by default. Synod refuses a request with an origin that is
//! not allowed, even if DNS rebinding makes the page seem to come from this server.

use crate::reply;
use tonic::body::Body;
use tonic::codegen::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ORIGIN, VARY,
};
use tonic::codegen::http::{HeaderMap, HeaderValue, Response, StatusCode};

/// The origins whose pages may send requests to the port.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Origins {
    any: bool,
    listed: Vec<String>,
}

impl Origins {
    /// Allows the origins of a list such as `https://console.example:8443`; `*` allows every
    /// origin.
    #[must_use]
    pub fn of(list: &[String]) -> Self {
        let listed = list.iter().map(|origin| origin.trim_end_matches('/').to_owned()).collect();
        Self { any: list.iter().any(|origin| origin == "*"), listed }
    }

    /// The origins that the operator has named.
    #[must_use]
    pub fn listed(&self) -> &[String] {
        &self.listed
    }

    /// Returns the headers that let a browser show the answer to the page; none if the request
    /// names no origin.
    ///
    /// # Errors
    /// If the origin is not allowed.
    pub(crate) fn check(&self, headers: &HeaderMap) -> Result<HeaderMap, ForbiddenOrigin> {
        let Some(origin) = headers.get(ORIGIN) else { return Ok(HeaderMap::new()) };
        let listed = self.listed.iter().any(|listed| listed.as_bytes() == origin.as_bytes());
        if self.any {
            return Ok(cors_headers(HeaderValue::from_static("*")));
        }
        if listed { Ok(cors_headers(origin.clone())) } else { Err(ForbiddenOrigin) }
    }
}

fn cors_headers(origin: HeaderValue) -> HeaderMap {
    const METHODS: &str = "POST, GET, OPTIONS, PUT, DELETE";
    const HEADERS: &str = "accept, content-type, authorization";
    [
        (ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(METHODS)),
        (ACCESS_CONTROL_ALLOW_ORIGIN, origin),
        (ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static(HEADERS)),
        (VARY, HeaderValue::from_static("Origin")),
    ]
    .into_iter()
    .collect()
}

/// A request came from an origin that is not allowed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ForbiddenOrigin;

impl ForbiddenOrigin {
    /// The response to it.
    pub(crate) fn answer(self) -> Response<Body> {
        let text = "synod: this origin is not allowed; an operator can allow it with --cors";
        reply::error(StatusCode::FORBIDDEN, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(list: &[&str], origin: Option<&'static str>) -> Option<String> {
        let list: Vec<String> = list.iter().map(|origin| (*origin).to_owned()).collect();
        let headers = origin.map(|origin| (ORIGIN, HeaderValue::from_static(origin)));
        let answer = Origins::of(&list).check(&headers.into_iter().collect()).ok()?;
        let origin = answer.get(ACCESS_CONTROL_ALLOW_ORIGIN);
        Some(origin.map_or("", |origin| origin.to_str().unwrap()).to_owned())
    }

    #[test]
    fn a_page_may_ask_only_if_its_origin_is_allowed_and_who_is_no_page_always() {
        let (page, other) = (Some("https://a.example"), Some("https://a.example.evil"));
        assert_eq!(allowed(&[], None).as_deref(), Some(""));
        assert_eq!(allowed(&[], page), None);
        assert_eq!(allowed(&[], Some("null")), None);
        assert_eq!(allowed(&["https://a.example/"], page).as_deref(), page);
        assert_eq!(allowed(&["https://a.example"], other), None);
        assert_eq!(allowed(&["*"], other).as_deref(), Some("*"));
    }
}
