//! gRPC on a port: what every call passes before it reaches its service.
//!
//! [`services`] gives each call the rights of its user, and counts and audits it. Reads, writes and transactions are so
//! frequent that these layers would cost as much as the call. So an HTTP/2 connection answers them itself ([`FastPath`]):
//! without a task or layers for each call, and with responses that are ready together sent together.
//!
//! # Invariants
//! - Both paths give the same responses, limits and counts.
//! - A call is dropped when its client cancels it or its deadline is over. That abandons the response, never a write.

mod admission;
pub(crate) mod answer;
mod audit;
pub(crate) mod deadline;
mod definitions;
mod errors;
mod fast_path;
mod health;
mod message;
mod oversize;
mod preview;
mod releases;
mod throttling;

pub use audit::{CallMessage, GrpcCall, address_of};
pub(crate) use definitions::method_at;
pub use definitions::pool;
pub use errors::{out_of_memory, panicked, status};
pub use fast_path::{FastPath, UnaryCalls};
pub use message::framed;

use crate::dialect::Dialect;
use crate::frontend::Frontend;
use crate::http::Services;
use crate::metrics::count::CountLayer;
use admission::AdmissionLayer;
use health::HealthService;
use oversize::RewordOversize;
use std::sync::Arc;
use synod_api::grpc::health::v1::health_server::HealthServer;
use tonic::codegen::http::header::CONTENT_TYPE;
use tonic::codegen::http::{HeaderValue, Request, Version};
use tonic::service::Routes;
use tower::Layer;

/// Adds gRPC's health service to `routes`, and the layers that every call passes. A service finds the `Access` of its caller
/// among the extensions of the request. `message_bytes_max` limits the requests to the health service.
#[must_use]
pub fn services(
    routes: Routes,
    frontend: &Frontend,
    dialect: Dialect,
    message_bytes_max: usize,
) -> Services {
    let frontend = Arc::new(frontend.clone());
    let health = HealthServer::new(HealthService { frontend: Arc::clone(&frontend), dialect });
    let routes = routes.add_service(health.max_decoding_message_size(message_bytes_max));
    let counted =
        CountLayer(frontend.metrics.clone()).layer(RewordOversize.layer(routes.prepare()));
    Services::new(AdmissionLayer { frontend, dialect }.layer(counted))
}

/// The same for calls from within the process, which have a user, but are no traffic of clients.
#[must_use]
pub fn uncounted_services(routes: Routes, frontend: &Frontend, dialect: Dialect) -> Services {
    let frontend = Arc::new(frontend.clone());
    Services::new(AdmissionLayer { frontend, dialect }.layer(routes.prepare()))
}

/// Answers every call with `Unimplemented`.
pub(crate) fn no_services() -> Services {
    Services::new(Routes::default().prepare())
}

/// Whether a request is gRPC: HTTP/2 with a content type of its own.
pub(crate) fn is_grpc<T>(request: &Request<T>) -> bool {
    let kind = request.headers().get(CONTENT_TYPE).map(HeaderValue::as_bytes);
    request.version() == Version::HTTP_2
        && kind.is_some_and(|kind| kind.starts_with(b"application/grpc"))
}
