//! The layer that every gRPC call outside the fast path passes, those of the JSON gateway included. It gives the call
//! the rights of its user, so no service can forget what follows.
//!
//! # Invariants
//! - A service that another crate adds to the port is for administrators.
//! - A stream ends with a refusal once its user loses what the call required when it began.
//! - The audit log gets every call that needed the role `root`, unless it only shows something.

mod body;

use crate::audit::{Administration, FirstMessage, GrpcCall, address_of};
use crate::call::Call;
use crate::errors::{failure, withdrawn_from_job};
use crate::http::method_at;
use crate::service_base::ServiceBase;
use body::{requests_until, responses_until};
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::{Code, Status};
use tower::{Layer, Service};

/// See the module's documentation.
#[derive(Clone)]
pub(crate) struct AdmissionLayer(pub(crate) ServiceBase);

impl<S> Layer<S> for AdmissionLayer {
    type Service = Admission<S>;

    fn layer(&self, inner: S) -> Admission<S> {
        Admission { inner, base: self.0.clone() }
    }
}

/// See [`AdmissionLayer`].
#[derive(Clone)]
pub(crate) struct Admission<S> {
    inner: S,
    base: ServiceBase,
}

impl<S> Service<Request<Body>> for Admission<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (mut head, body) = request.into_parts();
        let message = FirstMessage::default();
        let audited =
            GrpcCall::new(head.uri.clone(), address_of(&head.extensions), message.clone());
        let call = self.base.call(&head.headers, head.extensions.get(), audited);
        head.extensions.insert(call.clone());
        let administration = Administration::begin(&call, self.base.audit(), head.uri.path());
        let method = method_at(head.uri.path());
        let mut body = message.observe(body);
        if method.as_ref().is_some_and(|it| it.is_client_streaming() && !it.is_server_streaming()) {
            let access = call.access.clone();
            body = requests_until(body, Box::pin(async move { failure(access.withdrawn().await) }));
        }
        let request = Request::from_parts(head, body);
        let mut inner = self.inner.clone();
        Box::pin(async move {
            let response = match method {
                Some(_) => inner.call(request).await.unwrap_or_else(|never| match never {}),
                None => call_foreign(&call, inner, request).await,
            };
            let error = Status::from_header_map(response.headers());
            let error = error.filter(|status| status.code() != Code::Ok);
            administration.answered(error.as_ref()).await;
            // The only response of a call stands, even if the call has ended its own user's login.
            let streams = method.as_ref().is_none_or(|method| method.is_server_streaming());
            if error.is_some() || !streams || !call.access.depends_on_rights() {
                return Ok(response);
            }
            let convert = if method.is_some() { failure } else { withdrawn_from_job };
            let withdrawn = async move { convert(call.access.withdrawn().await) };
            Ok(response.map(|body| responses_until(body, Box::pin(withdrawn))))
        })
    }
}

/// Calls a service of another crate, which knows nothing of users.
async fn call_foreign<S>(call: &Call, mut service: S, request: Request<Body>) -> Response<Body>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    if let Err(status) = call.require_root().await {
        return status.into_http();
    }
    tokio::select! {
        Ok(response) = service.call(request) => response,
        refusal = call.access.withdrawn() => withdrawn_from_job(refusal).into_http(),
    }
}
