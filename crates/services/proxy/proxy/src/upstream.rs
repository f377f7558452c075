//! Sends a request to servers: the choice of a connection, retries and hedging.

use crate::answer::{Answer, Source, own};
use crate::limits::{ATTEMPTS_MAX, IDLE_TIMEOUT, IDLE_TIMEOUT_WITHOUT_RETRY};
use crate::pool::Pool;
use crate::sender::Sender;
use crate::service::{Attempt, Service};
use crate::upload::{Sent, Upload};
use http::header::HOST;
use http::{HeaderValue, Request, Response, StatusCode, request};
use hyper::body::Incoming;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tracing::debug;

/// One request on its way to the servers.
pub(crate) struct Upstream<'a> {
    pub(crate) service: &'a Arc<Service>,
    pub(crate) pool: &'a Pool,
    pub(crate) key: u64,
    pub(crate) sent: &'a Sent,
}

/// Why a server gave no response.
enum Failure {
    /// It has not seen the request, which can be sent to another one.
    NotSent(Box<Request<Upload>>),
    /// It may have done it.
    Lost,
    /// Its response cannot be forwarded. Another server's would be the same.
    InvalidResponse,
    /// The client did not send what it had announced.
    BrokenRequest,
}

type Outcome = Result<Response<Answer>, Failure>;

impl Failure {
    fn response(&self) -> Response<Answer> {
        match self {
            Self::NotSent(_) => unreachable_servers(),
            Self::Lost => own(StatusCode::BAD_GATEWAY, "the server closed the connection"),
            Self::InvalidResponse => invalid_response(),
            Self::BrokenRequest => {
                own(StatusCode::BAD_REQUEST, "the body of the request is incomplete")
            }
        }
    }
}

impl Upstream<'_> {
    /// Sends a request to one server after the other, as long as none of them has seen it.
    pub(crate) async fn send_once(&self, mut request: Request<Upload>) -> Response<Answer> {
        let mut tried = Vec::new();
        while let Some(attempt) = self.next(&mut tried) {
            match self.send(attempt, request, None).await {
                Ok(response) => return response,
                Err(Failure::NotSent(back)) => request = *back,
                Err(failure) => return failure.response(),
            }
        }
        unreachable_servers()
    }

    /// Sends an idempotent request without a body.
    pub(crate) async fn send_with_retries(&self, head: &request::Parts) -> Response<Answer> {
        let (mut tried, mut last, mut seen) = (Vec::new(), None, 0);
        let hedges = self.service.settings.hedges && head.method.is_safe();
        while let Some(attempt) = self.next(&mut tried) {
            let outcome = match hedges.then(|| self.service.hedge_delay()).flatten() {
                Some(hedge_delay) => self.send_hedged(attempt, head, &mut tried, hedge_delay).await,
                None => self.send(attempt, without_body(head), Some(head)).await,
            };
            match outcome {
                Ok(response) if is_unavailable(response.status()) => last = Some(response),
                Ok(response) => return response,
                Err(Failure::NotSent(_)) => continue,
                Err(Failure::Lost) => last = last.or_else(|| Some(Failure::Lost.response())),
                Err(failure) => return failure.response(),
            }
            seen += 1;
            if seen == ATTEMPTS_MAX || !self.service.may_repeat() {
                break;
            }
        }
        last.unwrap_or_else(unreachable_servers)
    }

    /// Sends a request to a second server, too, if the first one takes longer than usual. The first response counts, but an error
    /// never overtakes a success.
    async fn send_hedged(
        &self,
        attempt: Attempt,
        head: &request::Parts,
        tried: &mut Vec<u64>,
        hedge_delay: Duration,
    ) -> Outcome {
        let send = |attempt| self.send(attempt, without_body(head), Some(head));
        let mut first = std::pin::pin!(send(attempt));
        tokio::select! {
            outcome = &mut first => return outcome,
            () = sleep(hedge_delay) => {}
        }
        let second = if self.service.may_repeat() { self.choose(tried) } else { None };
        let Some(second) = second else { return first.await };
        self.service.counters.count_hedge();
        let mut second = std::pin::pin!(send(second));
        let (earlier, other) = tokio::select! {
            outcome = &mut first => (outcome, second),
            outcome = &mut second => (outcome, first),
        };
        if severity(&earlier) == 0 {
            return earlier;
        }
        std::cmp::min_by_key(earlier, other.await, severity)
    }

    /// The first server to ask, or the one for a retry.
    fn next(&self, tried: &mut Vec<u64>) -> Option<Attempt> {
        self.choose(tried).inspect(|_| self.service.counters.count_retry(tried))
    }

    fn choose(&self, tried: &mut Vec<u64>) -> Option<Attempt> {
        self.service.choose(self.key, tried, Some(self.sent))
    }

    /// Sends a request to one server. `replay` is the request again, if it may be sent twice.
    async fn send(
        &self,
        mut attempt: Attempt,
        mut request: Request<Upload>,
        replay: Option<&request::Parts>,
    ) -> Outcome {
        let idle_max = if replay.is_some() { IDLE_TIMEOUT } else { IDLE_TIMEOUT_WITHOUT_RETRY };
        let mut idle = self.pool.take(attempt.server, idle_max);
        loop {
            let is_reused = idle.is_some();
            let mut sender = match idle.take() {
                Some(sender) => sender,
                None => match Sender::open(&attempt.address).await {
                    Ok(sender) => sender,
                    Err(error) => {
                        attempt.not_reached(&error);
                        return Err(Failure::NotSent(Box::new(request)));
                    }
                },
            };
            if !request.headers().contains_key(HOST) {
                // Clients of HTTP/1.0 need not name one.
                let own = HeaderValue::from_str(&attempt.address);
                request.headers_mut().insert(HOST, own.unwrap_or(HeaderValue::from_static("")));
            }
            let sent = tokio::select! {
                biased;
                sent = sender.send(request) => sent,
                () = attempt.until_abandoned() => {
                    attempt.failed();
                    return Err(Failure::Lost);
                }
            };
            let mut failed = match sent {
                Ok(response) => return Ok(self.accept(response, sender, attempt)),
                Err(failed) => failed,
            };
            let (unsent, error) = (failed.take_message(), failed.into_error());
            let failure = match (unsent, replay) {
                (None, _) if error.is_user() => return Err(Failure::BrokenRequest),
                (None, _) if error.is_parse() => Failure::InvalidResponse,
                // The server has closed an idle connection, which is no failure.
                (Some(unsent), _) if is_reused => {
                    request = unsent;
                    continue;
                }
                (None, Some(head)) if is_reused => {
                    request = without_body(head);
                    continue;
                }
                (Some(unsent), _) => Failure::NotSent(Box::new(unsent)),
                (None, _) => Failure::Lost,
            };
            debug!(server = %attempt.address, "no response: {error}");
            attempt.failed();
            return Err(failure);
        }
    }

    /// Records what a response says about its server.
    fn accept(
        &self,
        response: Response<Incoming>,
        sender: Sender,
        mut attempt: Attempt,
    ) -> Response<Answer> {
        let status = response.status();
        if is_failure(status) {
            attempt.failed();
        } else if is_error(status) {
            attempt.rejected();
        } else {
            attempt.responded();
        }
        // A server that refuses a request does not want the rest of its body (RFC 9112, section 9.5).
        let is_reusable = self.sent.is_complete() || status.is_success();
        let pool = is_reusable.then(|| self.pool.clone());
        let source = Source { sender, pool, attempt, responded_at: Instant::now() };
        response.map(|body| Answer::passed(body, source))
    }
}

fn without_body(head: &request::Parts) -> Request<Upload> {
    Request::from_parts(head.clone(), Upload::none())
}

/// Whether the server is at fault. It is not if it lacks a method or a version of HTTP that a client asks for.
pub(crate) fn is_failure(status: StatusCode) -> bool {
    let unsupported = [StatusCode::NOT_IMPLEMENTED, StatusCode::HTTP_VERSION_NOT_SUPPORTED];
    status.is_server_error() && !unsupported.contains(&status)
}

fn is_error(status: StatusCode) -> bool {
    status.is_client_error() || status.is_server_error()
}

/// Whether another server may do better.
fn is_unavailable(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT
    )
}

/// Orders outcomes from the best, 0, to the worst.
fn severity(outcome: &Outcome) -> u8 {
    match outcome {
        Ok(response) => {
            u8::from(is_error(response.status())) + u8::from(is_failure(response.status()))
        }
        Err(Failure::NotSent(_)) => 4,
        Err(_) => 3,
    }
}

pub(crate) fn invalid_response() -> Response<Answer> {
    own(StatusCode::BAD_GATEWAY, "the server sent an invalid response")
}

fn unreachable_servers() -> Response<Answer> {
    own(StatusCode::BAD_GATEWAY, "no server can be reached")
}
