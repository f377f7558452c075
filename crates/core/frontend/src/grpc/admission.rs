//! The layer that every gRPC call outside the fast path passes, those of the JSON gateway included. It gives the call
//! the rights of its user, so no service can forget what follows.
//!
//! # Invariants
//! - A service that is not among the definitions of the API is for administrators, except for [`FOR_USERS`].
//! - A stream ends with a refusal once its user loses what the call required when it began.
//! - The audit log gets every call that needed the role `root`, unless it only shows something.

mod body;

use super::audit::{FirstMessage, GrpcCall, ONLY_SHOWING, address_of};
use super::definitions::service_at;
use super::errors::withdrawn_from_job;
use super::method_at;
use super::preview::Preview;
use super::throttling::{await_turn, throttle_of};
use crate::administration::Administration;
use crate::dialect::Dialect;
use crate::frontend::Frontend;
use crate::peer::channel_of;
use body::{requests_until, responses_until};
use prost_reflect::MethodDescriptor;
use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use synod_access::{Access, Failure};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::{Code, Status};
use tower::{Layer, Service};

/// The calls outside of the API that check rights themselves, by the beginnings of their paths.
const FOR_USERS: [&str; 2] = ["/synod.compute.v1.Compute/Sql", "/synod.compute.v1.Jobs/"];

/// See the module's documentation.
#[derive(Clone)]
pub(super) struct AdmissionLayer {
    pub(super) frontend: Arc<Frontend>,
    pub(super) dialect: Dialect,
}

impl<S> Layer<S> for AdmissionLayer {
    type Service = Admission<S>;

    fn layer(&self, inner: S) -> Admission<S> {
        Admission { inner, frontend: Arc::clone(&self.frontend), status_of: self.dialect.status_of }
    }
}

/// See [`AdmissionLayer`].
#[derive(Clone)]
pub(super) struct Admission<S> {
    inner: S,
    frontend: Arc<Frontend>,
    status_of: fn(Failure) -> Status,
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
        let access = self.frontend.admit(&head.headers, head.extensions.get()).for_request(audited);
        let access = access.over(channel_of(&head.extensions));
        head.extensions.insert(access.clone());
        let administration = (!ONLY_SHOWING.contains(&head.uri.path()))
            .then(|| Administration::begin(&access, self.frontend.access_control.audit()));
        let status_of = self.status_of;
        let method = method_at(head.uri.path());
        let throttle = throttle_of(&self.frontend, &access, head.uri.path());
        let mut body = message.observe(body);
        // A service outside of the API may stream in both directions.
        let streams_requests = method.as_ref().is_none_or(MethodDescriptor::is_client_streaming);
        let streams_responses = method.as_ref().is_none_or(MethodDescriptor::is_server_streaming);
        if method.as_ref().is_some_and(|it| it.is_client_streaming() && !it.is_server_streaming()) {
            let access = access.clone();
            body =
                requests_until(body, Box::pin(async move { status_of(access.withdrawn().await) }));
        }
        let (mut inner, frontend) = (self.inner.clone(), Arc::clone(&self.frontend));
        Box::pin(async move {
            if let Some(throttle) = &throttle {
                let preview = if streams_requests {
                    body = throttle.pace_messages(body, true);
                    Preview::default()
                } else {
                    Preview::read(&mut body).await
                };
                let request = (&head, preview);
                let turn = await_turn(throttle, &frontend, &access, request, status_of).await;
                if let Err(refusal) = turn {
                    return Ok(refusal.into_http());
                }
            }
            let request = Request::from_parts(head, body);
            let mut response = match method {
                Some(_) => inner.call(request).await.unwrap_or_else(|never| match never {}),
                None => call_foreign(&access, status_of, inner, request).await,
            };
            if let Some(throttle) = &throttle {
                response = response.map(|body| throttle.pace_messages(body, streams_responses));
            }
            let error = Status::from_header_map(response.headers());
            let error = error.filter(|status| status.code() != Code::Ok);
            if let Some(administration) = administration {
                administration.answered(error.as_ref().map(Status::message)).await;
            }
            // The only response of a call stands, even if the call has ended its own user's login.
            if error.is_some() || !streams_responses || !access.depends_on_rights() {
                return Ok(response);
            }
            let withdrawn = async move {
                let refusal = status_of(access.withdrawn().await);
                if method.is_some() { refusal } else { withdrawn_from_job(&refusal) }
            };
            Ok(response.map(|body| responses_until(body, Box::pin(withdrawn))))
        })
    }
}

/// Calls a method outside of the API.
async fn call_foreign<S>(
    access: &Access,
    status_of: fn(Failure) -> Status,
    mut service: S,
    request: Request<Body>,
) -> Response<Body>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    let path = request.uri().path();
    // A service of the API only says that it lacks the method.
    let is_for_users =
        service_at(path).is_some() || FOR_USERS.iter().any(|it| path.starts_with(it));
    let admitted =
        if is_for_users { access.require_login().await } else { access.require_root().await };
    if let Err(failure) = admitted {
        return status_of(failure).into_http();
    }
    tokio::select! {
        Ok(response) = service.call(request) => response,
        refusal = access.withdrawn() => withdrawn_from_job(&status_of(refusal)).into_http(),
    }
}
