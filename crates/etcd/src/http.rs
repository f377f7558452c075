//! The HTTP endpoints of the client port beside gRPC: the JSON gateway, `/version`, `/health`,
//! `/livez`, `/readyz` and `/metrics`, over HTTP/1.1 and HTTP/2.
//!
//! # Invariants
//! - gRPC requests pass unchanged.
//! - A web page gets an answer only if its origin is allowed.

mod gateway;
pub(crate) mod health;
mod origins;
mod reply;

pub use gateway::gateway_paths;
pub(crate) use gateway::pool;
pub use origins::Origins;

use crate::call::Call;
use crate::limits::REQUEST_OVERHEAD_BYTES;
use crate::metrics::{Metrics, page};
use crate::service_base::ServiceBase;
use crate::version;
use gateway::Gateway;
use health::Query;
use prost_reflect::MethodDescriptor;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::header::CONTENT_TYPE;
use tonic::codegen::http::{HeaderValue, Method, Request, Response, StatusCode, Version};
use tower::{Layer, Service};

/// The options of a port beside its limits. Clones share their counters: all listeners of a member
/// get the same ones.
#[derive(Clone, Debug, Default)]
pub struct HttpOptions {
    /// The web pages that may send requests.
    pub origins: Origins,
    /// The counters.
    pub metrics: Metrics,
}

/// The pages that need no user. Paths below them belong to them.
pub const PAGES: [&str; 5] = ["/health", "/livez", "/metrics", "/readyz", "/version"];

/// The content type of Prometheus' text format.
const METRICS: HeaderValue = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");

/// Adds the pages, and the gateway if there is one, to gRPC services.
#[derive(Clone)]
pub(crate) struct HttpLayer {
    base: ServiceBase,
    options: HttpOptions,
    gateway: Option<Gateway>,
}

impl HttpLayer {
    /// The endpoints of a port for clients.
    pub(crate) fn with_gateway(base: ServiceBase, options: HttpOptions) -> Self {
        let message_bytes = base.limits.request_bytes_max + REQUEST_OVERHEAD_BYTES;
        let gateway = Some(Gateway::new(message_bytes));
        Self { gateway, ..Self::pages_only(base, options) }
    }

    /// The endpoints of a port that shows the state of the member, but no stored data.
    pub(crate) fn pages_only(base: ServiceBase, options: HttpOptions) -> Self {
        Self { base, options, gateway: None }
    }

    /// Answers a request that is not gRPC.
    async fn answer<S>(self, request: Request<Body>, grpc: S) -> Response<Body>
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    {
        let allowed = match self.options.origins.check(request.headers()) {
            Ok(allowed) => allowed,
            Err(forbidden) => return forbidden.answer(),
        };
        let mut response = self.page(request, grpc).await;
        response.headers_mut().extend(allowed);
        response
    }

    async fn page<S>(self, request: Request<Body>, grpc: S) -> Response<Body>
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    {
        if request.method() == Method::OPTIONS {
            return Response::new(Body::empty());
        }
        let path = request.uri().path().to_owned();
        if let (Some(call), Some(gateway)) = (call_of(&path), self.gateway.clone()) {
            return gateway.answer(call, request, grpc).await;
        }
        let query = request.uri().query().unwrap_or_default().to_owned();
        let is_below = |page: &&str| path.starts_with(&format!("{page}/"));
        match path.as_str() {
            page if PAGES.contains(&page) && !is_reading(request.method()) => reply::only_get(),
            page if !PAGES.contains(&page) && !PAGES.iter().any(is_below) => not_found(),
            "/version" => reply::json(StatusCode::OK, versions(&self.base.as_node())),
            "/metrics" => self.metrics().await,
            "/health" => self.health(Query(&query)).await,
            _ => {
                let metrics = &self.options.metrics;
                let probe =
                    health::probe(&self.base.as_node(), metrics, &path, Query(&query)).await;
                probe.unwrap_or_else(not_found)
            }
        }
    }

    async fn health(&self, query: Query<'_>) -> Response<Body> {
        let (response, good) = health::health(&self.base.as_node(), query).await;
        self.options.metrics.count_health(good);
        response
    }

    /// Writes the metrics on a blocking thread, because it reads files of the system.
    async fn metrics(self) -> Response<Body> {
        let call = self.base.as_node();
        // The port of a key space knows no others.
        let key_spaces = call.access.key_spaces().await.unwrap_or_default();
        let write = move || page::write(&self.options.metrics, &call, &key_spaces);
        match tokio::task::spawn_blocking(write).await {
            Ok(page) => reply::of(StatusCode::OK, METRICS, page),
            Err(_) => reply::error(StatusCode::SERVICE_UNAVAILABLE, "synod: stopping"),
        }
    }
}

fn not_found() -> Response<Body> {
    reply::error(StatusCode::NOT_FOUND, "404 page not found")
}

/// The method of this crate's services that a gRPC path names.
pub(crate) fn method_at(path: &str) -> Option<MethodDescriptor> {
    let (service, call) = path.strip_prefix('/')?.split_once('/')?;
    let service = pool().get_service_by_name(service)?;
    service.methods().find(|method| method.name() == call)
}

/// The call that a path of the gateway names, also under the prefixes of etcd's betas.
fn call_of(path: &str) -> Option<&str> {
    ["/v3/", "/v3beta/", "/v3alpha/"].iter().find_map(|prefix| path.strip_prefix(prefix))
}

fn is_reading(method: &Method) -> bool {
    method == Method::GET || method == Method::HEAD
}

/// The versions of this member, the cluster and the stored data. As the format of the data is not
/// etcd's, the last one says what the cluster can store.
fn versions(base: &Call) -> String {
    let member = version::ETCD_VERSION;
    let cluster = version::of_cluster(&base.members());
    format!(r#"{{"etcdserver":"{member}","etcdcluster":"{cluster}","storage":"{cluster}"}}"#)
}

/// Whether a request is gRPC: HTTP/2 with a content type of its own.
pub(crate) fn is_grpc<T>(request: &Request<T>) -> bool {
    let kind = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
}

impl<S> Layer<S> for HttpLayer {
    type Service = HttpService<S>;

    fn layer(&self, grpc: S) -> HttpService<S> {
        HttpService { grpc, http: self.clone() }
    }
}

/// See [`HttpLayer`].
#[derive(Clone)]
pub(crate) struct HttpService<S> {
    grpc: S,
    http: HttpLayer,
}

/// A response that arrives later.
type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

impl<S> Service<Request<Body>> for HttpService<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible, Future = Answer>,
    S: Clone + Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answer;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.grpc.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        if is_grpc(&request) {
            return self.grpc.call(request);
        }
        let (http, grpc) = (self.http.clone(), self.grpc.clone());
        Box::pin(async move { Ok(http.answer(request, grpc).await) })
    }
}
