//! The pages of a port beside gRPC: `/version`, `/health`, `/livez`, `/readyz` and `/metrics`, over HTTP/1.1 and HTTP/2.
//!
//! # Invariants
//! - gRPC requests pass unchanged.
//! - A web page gets a response only if its origin is allowed.
//! - While authentication is enabled, `/metrics` shows a name that a client has chosen only to a user with the right to it.

mod health;
mod names;

pub use names::NamesNeedLogin;

use crate::client_port::ClientPort;
use crate::dialect::Dialect;
use crate::frontend::Frontend;
use crate::grpc::{is_grpc, no_services};
use crate::http::{self, Handlers, Services};
use crate::metrics::page;
use crate::reply::{self, not_found};
use futures::future::BoxFuture;
use health::{Health, Query};
use std::sync::Arc;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{HeaderValue, Method, Request, Response, StatusCode};
use tower::{ServiceExt, service_fn};

/// The pages that need no user. Paths below them belong to them.
pub const PAGES: [&str; 5] = ["/health", "/livez", "/metrics", "/readyz", "/version"];

/// The content type of Prometheus' text format.
const METRICS: HeaderValue = HeaderValue::from_static(synod_metrics::CONTENT_TYPE);

/// The state of a member, for monitors. No page shows or changes stored data.
#[derive(Clone, Debug)]
pub struct Pages {
    /// The member and its counters.
    pub frontend: Frontend,
    /// The words of the pages.
    pub dialect: Dialect,
}

/// Metrics of topics and consumer groups, in Prometheus' text format. [`Pages`] finds this among the
/// [extensions](Frontend::extensions). They need other members, and bug reports omit them.
#[derive(Clone)]
pub struct RestrictedMetrics(pub Arc<dyn Fn() -> BoxFuture<'static, Arc<String>> + Send + Sync>);

/// The verdict of a page, for protocols whose clients ask for it at other paths.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Probe {
    /// That of `/livez`.
    Live,
    /// That of `/readyz`.
    Ready,
}

impl Probe {
    /// Runs the page's checks.
    pub async fn passes(self, frontend: &Frontend) -> bool {
        let path = match self {
            Self::Live => "/livez",
            Self::Ready => "/readyz",
        };
        let node = frontend.as_node();
        let member =
            Health { node: &node, status_of: |failure| Status::unavailable(failure.to_string()) };
        let response = health::probe(member, &frontend.metrics, path, Query("")).await;
        response.is_some_and(|response| response.status().is_success())
    }
}

impl Pages {
    /// Serves a port that has nothing but the pages, until the frontend closes.
    #[must_use]
    pub fn serve(self, port: ClientPort) -> BoxFuture<'static, ()> {
        let closing = self.frontend.closing.clone();
        let responses = self.frontend.memory.etcd_responses.clone();
        let nothing = Services::new(service_fn(async |_| Ok(not_found())));
        let services = self.before(no_services(), nothing);
        http::serve(port, Handlers { fast_path: None, services, responses }, closing)
    }

    /// Adds the pages to gRPC services, and to the `others` that answer HTTP requests for any other path.
    #[must_use]
    pub fn before(self, grpc: Services, others: Services) -> Services {
        let pages = Arc::new(self);
        Services::new(service_fn(move |request: Request<Body>| {
            let (pages, next) = match is_grpc(&request) {
                true => (None, grpc.clone()),
                false => (Some(Arc::clone(&pages)), others.clone()),
            };
            async move {
                match pages {
                    None => next.oneshot(request).await,
                    Some(pages) => Ok(pages.answer(request, next).await),
                }
            }
        }))
    }

    /// Answers a request that is not gRPC.
    async fn answer(self: Arc<Self>, request: Request<Body>, others: Services) -> Response<Body> {
        let allowed = match self.frontend.origins.with(|it| it.check(request.headers())) {
            Ok(allowed) => allowed,
            Err(forbidden) => return forbidden.answer(),
        };
        let mut response = self.page(request, others).await;
        response.headers_mut().extend(allowed);
        response
    }

    async fn page(self: Arc<Self>, request: Request<Body>, others: Services) -> Response<Body> {
        if request.method() == Method::OPTIONS {
            return Response::new(Body::empty());
        }
        let path = request.uri().path().to_owned();
        let is_below = |page: &&str| path.starts_with(&format!("{page}/"));
        let is_page = PAGES.contains(&path.as_str());
        if !is_page && !PAGES.iter().any(is_below) {
            let Ok(response) = others.oneshot(request).await;
            return response;
        }
        let query = request.uri().query().unwrap_or_default().to_owned();
        let (node, metrics) = (self.frontend.as_node(), &self.frontend.metrics);
        let health = Health { node: &node, status_of: self.dialect.status_of };
        match path.as_str() {
            _ if is_page && !is_reading(request.method()) => reply::only_get(),
            "/version" => reply::json(StatusCode::OK, (self.dialect.version_page)(&node.members())),
            "/metrics" => self.metrics(request.into_parts().0).await,
            "/health" => {
                let (response, good) = health::health(health, Query(&query)).await;
                metrics.count_health(good);
                response
            }
            _ => {
                health::probe(health, metrics, &path, Query(&query)).await.unwrap_or_else(not_found)
            }
        }
    }

    async fn metrics(self: Arc<Self>, request: Parts) -> Response<Body> {
        let shows_names = match names::are_shown(&self.frontend, &request).await {
            Ok(shows_names) => shows_names,
            Err(failure) => return names::refusal(&failure),
        };
        let stopping = || reply::error(StatusCode::SERVICE_UNAVAILABLE, "synod: stopping");
        let Some(mut page) = Arc::clone(&self).metrics_text().await else { return stopping() };
        if let Some(RestrictedMetrics(read)) = self.frontend.extensions.get() {
            page += &read().await;
        }
        if shows_names {
            return reply::of(StatusCode::OK, METRICS, page);
        }
        let pseudonyms = self.frontend.access_control.pseudonyms();
        match tokio::task::spawn_blocking(move || names::hide(&page, pseudonyms)).await {
            Ok(page) => reply::of(StatusCode::OK, METRICS, page),
            Err(_) => stopping(),
        }
    }

    /// The text of `/metrics` without [`RestrictedMetrics`]; `None` if the node stops. It is written on a blocking thread, because it reads files of the system.
    pub async fn metrics_text(self: Arc<Self>) -> Option<String> {
        let node = self.frontend.as_node();
        // The port of a key space knows no others.
        let key_spaces = node.key_spaces().await.unwrap_or_default();
        let write = move || {
            let member = page::Member { node: &node, version: self.dialect.version };
            page::write(&self.frontend.metrics, member, &key_spaces)
        };
        tokio::task::spawn_blocking(write).await.ok()
    }
}

fn is_reading(method: &Method) -> bool {
    method == Method::GET || method == Method::HEAD
}
