//! dtm's HTTP API, below `/api/dtmsvr` on the client port.

mod body;
mod receive;
mod reply;

use crate::limits::REQUESTS_BYTES_MAX;
use crate::token::Token;
use crate::{AllowList, Error, Sagas};
use body::{Operation, Parsed};
use http::header::{AUTHORIZATION, ORIGIN};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use percent_encoding::percent_decode_str;
use receive::receive;
use reply::Reply;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use synod_access::{Access, AuditedRequest, Credentials, draw};
use synod_frontend::accounting::{HttpThrottle, WAIT_MAX};
use synod_frontend::grpc::address_of;
use synod_frontend::http::Services;
use synod_frontend::reply::skip;
use synod_frontend::{Frontend, ProtocolCounters, RequestId, RunningRequest};
use synod_saga_rules::{Status, Transaction};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tonic::body::Body;
use tower::{ServiceExt, service_fn};

const ROOT: &str = "/api/dtmsvr/";

/// Where dtm serves its other protocols.
const JSON_RPC_PATH: &str = "/api/json-rpc";
const GRPC_SERVICE: &str = "/dtmgimp.Dtm/";

/// The protocol's name in metrics and in the audit log.
const PROTOCOL: &str = "sagas";

#[derive(Clone, Copy)]
enum Route {
    NewGid,
    Query,
    Change(Operation),
}

const ROUTES: [(&str, Route); 8] = [
    ("newGid", Route::NewGid),
    ("query", Route::Query),
    ("prepare", Route::Change(Operation::Prepare)),
    ("submit", Route::Change(Operation::Submit)),
    ("abort", Route::Change(Operation::Abort)),
    ("registerBranch", Route::Change(Operation::Register)),
    ("registerTccBranch", Route::Change(Operation::Register)),
    ("registerXaBranch", Route::Change(Operation::Register)),
];

/// What the ports of a node share.
struct Api {
    frontend: Frontend,
    sagas: Sagas,
    bytes: Semaphore,
}

/// Puts the API in front of `others`.
#[must_use]
pub fn before(sagas: Sagas, frontend: &Frontend, others: Services) -> Services {
    let api = Arc::new(Api {
        frontend: frontend.clone(),
        sagas,
        bytes: Semaphore::new(REQUESTS_BYTES_MAX),
    });
    let own = Services::new(service_fn(move |request| {
        let api = Arc::clone(&api);
        async move { Ok(api.serve(request).await) }
    }));
    Services::new(service_fn(move |request: Request<Body>| {
        let is_own = [ROOT, JSON_RPC_PATH, GRPC_SERVICE]
            .iter()
            .any(|start| request.uri().path().starts_with(start));
        if is_own { own.clone() } else { others.clone() }.oneshot(request)
    }))
}

/// Whether a body is a valid request of any kind. For fuzz targets.
#[must_use]
pub fn parses(body: &[u8], allowed: &AllowList) -> bool {
    let is_valid = |operation| {
        let Ok(parsed) = body::parse(operation, body, allowed, 0) else { return false };
        !matches!(parsed.request.decide(None, 0), Err(synod_saga_rules::Refusal::Invalid(_)))
    };
    let _ = Token::parse(body);
    [Operation::Prepare, Operation::Submit, Operation::Register].map(is_valid).contains(&true)
}

/// The counters exist from the first request on, so that clusters without sagas show no such protocol.
#[derive(Default)]
pub(crate) struct RequestCounters(OnceLock<Arc<ProtocolCounters>>);

impl Api {
    async fn serve(&self, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let Some(wanted) = parts.uri.path().strip_prefix(ROOT) else {
            skip(body).await;
            return reply::other_protocol(parts.uri.path().starts_with(GRPC_SERVICE));
        };
        // Base URLs often end with a slash.
        let wanted = wanted.trim_start_matches('/');
        let Some((name, route)) = ROUTES.into_iter().find(|(name, _)| *name == wanted) else {
            skip(body).await;
            return Reply::unsupported(wanted).into();
        };
        let method = if matches!(route, Route::Change(_)) { Method::POST } else { Method::GET };
        if parts.method != method {
            skip(body).await;
            return Reply::error(
                StatusCode::METHOD_NOT_ALLOWED,
                format!("`{name}` needs {method}"),
            )
            .into();
        }
        // Any page could otherwise make a node that its user can reach call services.
        if parts.headers.contains_key(ORIGIN) {
            return Reply::error(
                StatusCode::FORBIDDEN,
                "web pages cannot use this API: call it from a service",
            )
            .into();
        }
        let counters =
            self.sagas.0.requests.0.get_or_init(|| self.frontend.metrics.add_protocol(PROTOCOL));
        let mut running = counters
            .begin(name)
            .named(RequestId::of(&parts.headers), address_of(&parts.extensions));
        let throttle = HttpThrottle::new(&self.frontend, &parts, &running);
        let result = self.run(name, route, &parts, body, &throttle, &mut running).await;
        throttle.report_to(&mut running);
        let outcome =
            result.as_ref().map_or_else(reply::outcome_of, |_| synod_frontend::Outcome::Done);
        running.entry.whole.error = result.as_ref().err().map(reply::accounted);
        let mut response: Response<Body> = result.unwrap_or_else(Reply::from).into();
        running.entry.whole.sent_bytes = tonic::codegen::Body::size_hint(response.body()).lower();
        running.end(outcome);
        throttle.pace(response.body_mut());
        response
    }

    async fn run(
        &self,
        name: &str,
        route: Route,
        parts: &Parts,
        mut body: Body,
        throttle: &HttpThrottle<'_>,
        running: &mut RunningRequest,
    ) -> Result<Reply, Error> {
        let access = self.authenticate(name, parts).await?;
        running.entry.set_user(&access);
        if matches!(route, Route::Change(Operation::Abort)) {
            throttle.admit_release(&access).await;
        } else {
            throttle.admit(&access, 0, WAIT_MAX).await.map_err(Error::Throttled)?;
            throttle.pace(&mut body);
        }
        let about = |gid: &str| access.about(format!("gid={}", gid.as_bytes().escape_ascii()));
        match route {
            Route::NewGid => Ok(Reply::gid(u128::from_le_bytes(draw()?))),
            Route::Query => {
                let gid = gid_in(parts.uri.query().unwrap_or_default());
                Ok(Reply::found(&gid, self.sagas.read(&about(&gid), &gid).await?.as_ref()))
            }
            Route::Change(operation) => {
                if !self.sagas.0.is_enabled() && operation != Operation::Abort {
                    return Err(Error::Disabled);
                }
                let (began, (body, _memory)) = (Instant::now(), receive(body, &self.bytes).await?);
                running.entry.whole.received_bytes = body.len() as u64;
                let now_ms = access.environment().clock.stamp_ms().await;
                let Parsed { gid, mut request, waits } =
                    body::parse(operation, &body, &self.sagas.0.options.allowed.get(), now_ms)?;
                if let synod_saga_rules::Request::Prepare(it)
                | synod_saga_rules::Request::Submit(it) = &mut request
                {
                    it.user = access.user().unwrap_or_default().to_owned();
                }
                // The time of the services is not the cluster's latency.
                let changed = running
                    .measure(Box::pin(self.sagas.request(&about(&gid), &gid, &request)))
                    .await?;
                match (waits, operation) {
                    (true, Operation::Submit) => {
                        Ok(self.result(&gid, changed, began, Status::Succeed).await)
                    }
                    (true, Operation::Abort) => {
                        Ok(self.result(&gid, changed, began, Status::Failed).await)
                    }
                    _ => Ok(Reply::success()),
                }
            }
        }
    }

    /// Only a token for sagas names a user: logins and certificates have more rights than services should get.
    async fn authenticate(&self, name: &str, parts: &Parts) -> Result<Access, Error> {
        let audited = AuditedRequest::new(
            address_of(&parts.extensions),
            format!("{PROTOCOL}/{name}"),
            String::new(),
        );
        let (control, context) = (&self.frontend.access_control, self.frontend.context.clone());
        let access = match parts.headers.get(AUTHORIZATION) {
            Some(header) => {
                let token = Token::parse(header.as_bytes()).unwrap_or_default();
                let id = if token.key_id.is_empty() { "(invalid)" } else { &token.key_id };
                control.admit_key(context, id, |secret| token.is_of(secret), audited).await?
            }
            None => control.admit(context, Credentials::default()).for_request(audited),
        };
        access.require_login().await?;
        Ok(access)
    }

    /// dtm's clients give up after the transaction's `request_timeout`, so this responds a little earlier.
    async fn result(
        &self,
        gid: &str,
        changed: Transaction,
        began: Instant,
        wanted: Status,
    ) -> Reply {
        let time_limit =
            Duration::from_millis(900) * changed.definition.options.request_timeout_seconds();
        let progress = tokio::select! {
            last = self.sagas.wait(gid, changed.clone(), began + time_limit) => last.progress,
            () = self.frontend.closing.clone().signal() => changed.progress,
        };
        match (progress.status, wanted) {
            (status, _) if status == wanted => Reply::success(),
            (Status::Aborting | Status::Failed, Status::Succeed) => {
                Error::from(synod_saga_rules::Refusal::TooLate(progress.status, progress.reason))
                    .into()
            }
            _ => Reply::ongoing(),
        }
    }
}

/// The parameter `gid` of a query string; empty without one.
fn gid_in(query: &str) -> String {
    let encoded = query.split('&').find_map(|pair| pair.strip_prefix("gid=")).unwrap_or_default();
    percent_decode_str(&encoded.replace('+', " ")).decode_utf8_lossy().into_owned()
}
