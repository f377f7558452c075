//! The JSON gateway: etcd's paths under `/v3/`, for clients that only speak HTTP/1.1 and JSON.
//!
//! A request becomes a gRPC call to the services of the same port, within this process, and the
//! answer becomes JSON. So the checks, errors and limits are those of the services.
//!
//! # Invariants
//! Status 200 for a call without streams means that the call succeeded.

mod decode;
mod encode;
mod frames;
mod input;
mod lines;
mod methods;
mod objects;
mod refusal;

use crate::limits::{CONCURRENT_LARGE_BODIES_MAX, GATEWAY_METADATA_MAX, LARGE_BODY_BYTES};
use bytes::Bytes;
use frames::framed;
use http_body::Body as _;
use http_body_util::{BodyExt, Full};
use input::MessageStream;
use lines::JsonLines;
use methods::Method;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use std::sync::Arc;
use synod_frontend::grpc::out_of_memory;
use synod_frontend::http::Services;
use synod_frontend::{Peer, reply};
use synod_memory::{Memory, WAIT_TIMEOUT};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::codegen::http::header::{AUTHORIZATION, CONTENT_TYPE, TE};
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{
    HeaderMap, HeaderName, HeaderValue, Method as Verb, Request, Response, StatusCode, Version,
};
use tonic::{Code, Status};
use tower::{ServiceExt, service_fn};

pub use methods::gateway_paths;

/// The prefix of headers that are metadata of the call or of its response.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// The header with the outcome of a call that failed without a response.
const GRPC_STATUS: &str = "grpc-status";

/// gRPC's content type. etcd's gateway passes it on in its responses, too.
const GRPC: HeaderValue = HeaderValue::from_static("application/grpc");

/// The gateway. Clones share the limit on large bodies.
#[derive(Clone)]
pub(crate) struct Gateway {
    /// The size limit of a body, in bytes: that of a message, with room for base64 and for names.
    body_bytes: usize,
    /// Limits the parsing of large bodies, which takes many times their size.
    large_bodies: Arc<Semaphore>,
    memory: Arc<Memory>,
}

impl Gateway {
    /// A gateway to services that accept messages of `message_bytes`.
    pub(crate) fn new(message_bytes: usize, memory: Memory) -> Self {
        let large_bodies = Arc::new(Semaphore::new(CONCURRENT_LARGE_BODIES_MAX));
        Self { body_bytes: message_bytes.saturating_mul(2), large_bodies, memory: Arc::new(memory) }
    }

    /// Answers HTTP requests with calls to `grpc`.
    pub(crate) fn before(self, grpc: Services) -> Services {
        Services::new(service_fn(move |request: Request<Body>| {
            let (gateway, grpc) = (self.clone(), grpc.clone());
            async move {
                Ok(match call_of(request.uri().path()).map(str::to_owned) {
                    Some(path) => gateway.answer(&path, request, grpc).await,
                    None => {
                        reply::skip(request.into_body()).await;
                        reply::not_found()
                    }
                })
            }
        }))
    }

    /// Answers a request to `path`, the part after `/v3/`.
    async fn answer(self, path: &str, request: Request<Body>, grpc: Services) -> Response<Body> {
        let Some(method) = methods::find(path) else {
            reply::skip(request.into_body()).await;
            return reply::error(StatusCode::NOT_FOUND, "Not Found");
        };
        if request.method() != Verb::POST {
            reply::skip(request.into_body()).await;
            return reply::method_not_allowed();
        }
        let streams =
            method.descriptor.is_client_streaming() || method.descriptor.is_server_streaming();
        let (parts, body) = request.into_parts();
        if streams {
            let answered = self.stream(method, parts, body, grpc).await;
            answered.unwrap_or_else(|status| refusal::stream(&status))
        } else {
            let answered = self.unary(method, parts, body, grpc).await;
            answered.unwrap_or_else(|status| refusal::unary(&status))
        }
    }

    async fn unary(
        &self,
        method: &Method,
        parts: Parts,
        body: Body,
        grpc: Services,
    ) -> Result<Response<Body>, Status> {
        let bytes = body.size_hint().lower().min(self.body_bytes as u64) as usize;
        let reserved = timeout(WAIT_TIMEOUT, self.memory.etcd_requests.reserve(2 * bytes)).await;
        let _reserved = reserved.map_err(|_| out_of_memory())?;
        let message = self.message(&method.descriptor.input(), body).await?;
        let request = call(method, parts, Body::new(Full::new(message)));
        let Ok(response) = grpc.oneshot(request).await;
        let (head, body) = response.into_parts();
        if head.headers.contains_key(GRPC_STATUS) {
            refusal::status_of(&head.headers)?;
        }
        let body = body.collect().await?;
        refusal::status_of(body.trailers().unwrap_or(&head.headers))?;
        let json = json(method.descriptor.output(), &body.to_bytes());
        let json = self.memory.etcd_responses.charge(0).attach(json.into());
        Ok(success(reply::json(StatusCode::OK, json), &head.headers))
    }

    /// Reads the message of a body, and frames it.
    async fn message(&self, message: &MessageDescriptor, body: Body) -> Result<Bytes, Status> {
        let body = input::read_body(body, self.body_bytes).await?;
        let _permit = if body.len() > LARGE_BODY_BYTES {
            Some(self.large_bodies.acquire().await.expect("the semaphore is never closed"))
        } else {
            None
        };
        let parsed = input::parse(message, &body);
        let parsed = parsed.map_err(|why| input::malformed(why, Code::InvalidArgument))?;
        Ok(framed(&parsed))
    }

    async fn stream(
        &self,
        method: &Method,
        parts: Parts,
        body: Body,
        grpc: Services,
    ) -> Result<Response<Body>, Status> {
        let input = method.descriptor.input();
        let body = if method.descriptor.is_client_streaming() {
            match MessageStream::begin(body, input, self.body_bytes).await {
                Ok(stream) => Body::new(stream),
                // The stream has not begun, so etcd answers as for a call without streams.
                Err(status) => return Ok(refusal::unary(&status)),
            }
        } else {
            Body::new(Full::new(self.message(&input, body).await?))
        };
        let Ok(response) = grpc.oneshot(call(method, parts, body)).await;
        let (head, body) = response.into_parts();
        if head.headers.contains_key(GRPC_STATUS) {
            refusal::status_of(&head.headers)?;
        }
        let lines = Body::new(JsonLines::new(body, method.descriptor.output()));
        let mut response = Response::new(lines);
        response.headers_mut().insert(CONTENT_TYPE, reply::JSON);
        Ok(success(response, &head.headers))
    }
}

/// The call that a path of the gateway names, also under the prefixes of etcd's betas.
fn call_of(path: &str) -> Option<&str> {
    ["/v3/", "/v3beta/", "/v3alpha/"].iter().find_map(|prefix| path.strip_prefix(prefix))
}

/// The gRPC request for an HTTP request.
fn call(method: &Method, mut parts: Parts, body: Body) -> Request<Body> {
    parts.headers = metadata(&parts.headers);
    parts.uri = method.uri.clone();
    parts.method = Verb::POST;
    parts.version = Version::HTTP_2;
    // The certificate may be that of a proxy in front of web pages. etcd ignores it, too.
    if let Some(peer) = parts.extensions.get_mut::<Peer>() {
        peer.certified_name = None;
    }
    Request::from_parts(parts, body)
}

/// The headers of an HTTP request that are metadata of the call.
fn metadata(headers: &HeaderMap) -> HeaderMap {
    let mut metadata = HeaderMap::new();
    let named = headers.iter().filter_map(|(name, value)| {
        let name = name.as_str().strip_prefix(METADATA_PREFIX)?;
        Some((HeaderName::try_from(name).ok()?, value))
    });
    for (name, value) in named.take(GATEWAY_METADATA_MAX) {
        metadata.append(name, value.clone());
    }
    if let Some(token) = headers.get(AUTHORIZATION) {
        metadata.insert(AUTHORIZATION, token.clone());
    }
    // These come last, so that no metadata can replace them.
    metadata.insert(CONTENT_TYPE, GRPC);
    metadata.insert(TE, HeaderValue::from_static("trailers"));
    metadata
}

/// Adds the headers of the call to a response.
fn success(mut response: Response<Body>, headers: &HeaderMap) -> Response<Body> {
    for (name, value) in headers {
        if let Ok(name) = HeaderName::try_from(format!("{METADATA_PREFIX}{name}")) {
            response.headers_mut().append(name, value.clone());
        }
    }
    response
}

/// Converts the message of a gRPC response to JSON.
fn json(message: MessageDescriptor, framed: &Bytes) -> String {
    let raw = frames::only(framed).expect("a successful call has a message");
    let decoded =
        DynamicMessage::decode(message, raw).expect("the services encode what the definitions say");
    let mut json = String::new();
    encode::message(&mut json, &decoded);
    json
}
