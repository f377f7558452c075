//! Takes a request from its head to its response.

use crate::ambiguity;
use crate::authentication::{Sender, authenticate};
use crate::body::RequestBody;
use crate::error::{Code, Error, Result};
use crate::form::{Fields, Form};
use crate::head::Head;
use crate::health;
use crate::hosts::{Addressing, Hosts};
use crate::limits::BODY_IDLE_TIMEOUT;
use crate::operations::cors::{VARY, cors_headers, forbidden, preflight};
use crate::operations::{self, Call};
use crate::payload::{Payload, Workers};
use crate::reply::Reply;
use crate::response::Response;
use crate::route::{Operation, check_support};
use crate::signature::SignatureChain;
use http::header::{self, CONNECTION, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use synod_access::{Access, Live};
use synod_files_server::Files;
use synod_frontend::accounting::{HttpThrottle, Object, WAIT_MAX};
use synod_frontend::grpc::address_of;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, ProtocolCounters, RequestId, channel_of};
use tonic::body::Body;

/// The name in metrics of requests that select no supported operation.
const UNSUPPORTED: &str = "Unsupported";

/// What the requests of all ports share.
pub(crate) struct Service {
    frontend: Frontend,
    files: Files,
    hosts: Live<Hosts>,
    counters: Arc<ProtocolCounters>,
    workers: Workers,
    /// Begins at a random number, so that the ids of different nodes and runs differ.
    next_request_id: AtomicU64,
}

/// The user of one request.
struct User<'a> {
    /// `None` until the signature is verified.
    access: Option<Access>,
    throttle: HttpThrottle<'a>,
}

impl User<'_> {
    /// Notes who it is, and holds the request and its body to the user's limits.
    async fn await_turn(
        &mut self,
        operation: Operation,
        access: &Access,
        body: &mut RequestBody,
    ) -> Result<()> {
        self.access = Some(access.clone());
        // Terraform and others use an object as their lock.
        if matches!(operation, Operation::DeleteObject | Operation::AbortMultipartUpload) {
            self.throttle.admit_release(access).await;
            return Ok(());
        }
        let admitted = self.throttle.admit(access, 0, WAIT_MAX).await;
        admitted.map_err(|reason| Code::SlowDown.because(reason.to_string()))?;
        body.pace(&self.throttle);
        Ok(())
    }
}

impl Service {
    pub(crate) fn boxed(
        frontend: Frontend,
        files: Files,
        hosts: Live<Hosts>,
        counters: Arc<ProtocolCounters>,
    ) -> Services {
        let next_request_id = RandomState::new().hash_one(()).into();
        let workers = Workers::new();
        let service = Arc::new(Self { frontend, files, hosts, counters, workers, next_request_id });
        Services::new(tower::service_fn(move |request| {
            let service = Arc::clone(&service);
            async move { Ok(service.serve(request).await) }
        }))
    }

    async fn serve(&self, request: Request<Body>) -> http::Response<Body> {
        let (parts, body) = request.into_parts();
        let addressing = self.hosts.with(|hosts| hosts.addressing(&parts.headers));
        let path = match &addressing {
            Addressing::Host(bucket) => format!("/{bucket}{}", parts.uri.path()),
            Addressing::Path | Addressing::UnknownHost(_) => parts.uri.path().to_owned(),
        };
        let head = Head::parse(&parts, addressing);
        if let Ok(head) = &head
            && let Some(probe) = health::probe_of(head)
        {
            return Box::pin(health::respond(&self.frontend, head, probe)).await;
        }
        let routed = head.and_then(|head| Ok((Operation::of(&head)?, head)));
        let mut reply = self.reply(
            &parts,
            path,
            routed.as_ref().map_or(UNSUPPORTED, |(operation, _)| operation.name()),
        );
        if let Ok((_, head)) = &routed {
            reply.running.entry.whole.object = Object::bucket(&head.bucket);
        }
        let throttle = HttpThrottle::new(&self.frontend, &parts, &reply.running);
        let (body, mut user) = (reply.running.receive(body), User { access: None, throttle });
        let mut body = RequestBody::new(body, &parts.headers, BODY_IDLE_TIMEOUT);
        let mut cors = HeaderMap::new();
        let work = Box::pin(async {
            match routed {
                Ok((Operation::Preflight, head)) => preflight(&self.files, &head).await,
                Ok((operation, head)) => {
                    self.run(operation, &parts, head, &mut body, &mut cors, &mut user).await
                }
                Err(error) => Err(error),
            }
        });
        let result = reply.running.measure(work).await;
        if result.as_ref().is_err_and(Error::is_unsupported) {
            body.discard().await;
        }
        user.access.inspect(|access| reply.running.entry.set_user(access));
        user.throttle.report_to(&mut reply.running);
        let mut response = reply.send(result);
        user.throttle.pace(response.body_mut());
        response.headers_mut().extend(cors);
        response.headers_mut().insert(header::VARY, VARY);
        if !body.keeps_connection() || self.files.require_able().is_err() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    fn reply(&self, parts: &Parts, path: String, operation: &'static str) -> Reply {
        let id = RequestId::Number(self.next_request_id.fetch_add(1, Ordering::Relaxed));
        Reply {
            request_id: id.text(),
            path,
            running: self.counters.begin(operation).named(id, address_of(&parts.extensions)),
        }
    }

    /// Sets `cors` first, so that a web page can read errors too, and the access of `user` once it is known.
    async fn run(
        &self,
        operation: Operation,
        parts: &Parts,
        mut head: Head,
        body: &mut RequestBody,
        cors: &mut HeaderMap,
        user: &mut User<'_>,
    ) -> Result<Response> {
        *cors = cors_headers(&self.files, &head).await?;
        if operation != Operation::PostObject {
            let (call, chain) = self.admit(operation, parts, head, None, cors).await?;
            user.await_turn(operation, &call.access, body).await?;
            let payload = Payload::new(&call.head, body, chain, &self.workers)?;
            return operations::run(operation, &call, payload).await;
        }
        let mut form = Form::read(&head, body).await?;
        form.apply_to(&mut head)?;
        let (call, _) = self.admit(operation, parts, head, Some(&form.fields), cors).await?;
        user.await_turn(operation, &call.access, form.body()).await?;
        operations::post::object(&call, form).await
    }

    /// Refuses what no operation needs to look at, and finds the sender.
    async fn admit(
        &self,
        operation: Operation,
        parts: &Parts,
        head: Head,
        form: Option<&Fields>,
        cors: &HeaderMap,
    ) -> Result<(Call, Option<SignatureChain>)> {
        check_support(operation, &head)?;
        self.files.require_able()?;
        let Sender { access, has_signed, chain } =
            authenticate(&self.frontend, parts, &head, operation, form).await?;
        let access = access.over(channel_of(&parts.extensions));
        // Any page could otherwise write with its visitor's certificate, or to a node without authentication that the visitor can
        // reach. Browsers skip the preflight request for forms, and after DNS rebinding.
        let is_foreign_page = head.headers.contains_key(ORIGIN) && cors.is_empty();
        let has_own_rights =
            if access.user().is_some() { has_signed } else { access.checks_rights() };
        if is_foreign_page && !head.method.is_safe() && !has_own_rights {
            return Err(forbidden());
        }
        ambiguity::check(&self.files, &access, &head).await?;
        let (files, closing) = (self.files.clone(), self.frontend.closing.clone());
        Ok((Call { files, access, has_signed, head, closing }, chain))
    }
}
