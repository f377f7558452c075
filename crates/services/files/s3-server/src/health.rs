//! MinIO's health paths, which the health checks of containers and `mc ready` ask for.

use crate::head::Head;
use crate::hosts::Addressing;
use http::header::AUTHORIZATION;
use http::{Method, Response, StatusCode};
use synod_frontend::{Frontend, Probe, reply};
use tonic::body::Body;

/// The parameters of which every presigned URL has one.
const SIGNATURES: [&str; 2] = ["X-Amz-Signature", "Signature"];

/// The probe that a request asks for. A signed request is for an object of the bucket `minio`.
pub(crate) fn probe_of(head: &Head) -> Option<Probe> {
    if head.bucket != "minio" || matches!(head.addressing, Addressing::Host(_)) {
        return None;
    }
    let is_signed = head.headers.contains_key(AUTHORIZATION)
        || SIGNATURES.iter().any(|name| head.query.contains_key(*name));
    if is_signed || ![Method::GET, Method::HEAD].contains(&head.method) {
        return None;
    }
    match head.key.as_str() {
        "health/live" => Some(Probe::Live),
        "health/ready" | "health/cluster" | "health/cluster/read" => Some(Probe::Ready),
        _ => None,
    }
}

pub(crate) async fn respond(frontend: &Frontend, head: &Head, probe: Probe) -> Response<Body> {
    // This asks whether the node may be stopped, which its readiness does not answer.
    if head.parameter("maintenance") == Some("true") {
        let message = "Synod does not support maintenance=true. `synod member check --stop NAME` says whether a member may stop.";
        return reply::error(StatusCode::NOT_IMPLEMENTED, message);
    }
    if probe.passes(frontend).await {
        return Response::new(Body::empty());
    }
    let message = match probe {
        Probe::Live => "The node has failed. /livez on its client port says why.",
        Probe::Ready => "The node is not ready. /readyz on its client port says why.",
    };
    reply::error(StatusCode::SERVICE_UNAVAILABLE, message)
}
