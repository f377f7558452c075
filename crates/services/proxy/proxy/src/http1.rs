//! Turns a client's request into one for a server of HTTP/1.1, and the server's response into one for the client.

use crate::address::number;
use crate::answer::{Answer, own};
use crate::client_stream::ClientStream;
use crate::headers::{
    expects_continue, has_other_coding, prepare_request, prepare_response, requested_upgrade,
};
use crate::limits::HALF_CLOSED_PAUSE_MAX;
use crate::pool::Pool;
use crate::screening::screen;
use crate::service::Service;
use crate::settings::KeySource;
use crate::upload::{Late, Sent, Upload};
use crate::upstream::{Upstream, invalid_response, is_failure};
use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Method, Request, Response, StatusCode, Version, request};
use http_body::Body;
use hyper::body::Incoming;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::io::copy_bidirectional;
use tokio::task::JoinHandle;

/// Answers the requests of one client.
#[derive(Clone)]
pub(crate) struct Http {
    pub(crate) service: Arc<Service>,
    /// Shared by the clients of a thread.
    pub(crate) pool: Pool,
    pub(crate) client: IpAddr,
    pub(crate) stream: ClientStream,
    /// What the connection is used for after it has changed to another protocol.
    pub(crate) tunnel: Tunnel,
}

/// See [`Http::tunnel`].
#[derive(Clone, Default)]
pub(crate) struct Tunnel(Arc<Mutex<Option<JoinHandle<()>>>>);

impl Tunnel {
    fn set(&self, task: JoinHandle<()>) {
        *self.0.lock() = Some(task);
    }

    /// Waits until it is not used any more.
    pub(crate) async fn ended(&self) {
        let task = self.0.lock().take();
        if let Some(task) = task {
            // It ends when the client or the server does.
            let _ = task.await;
        }
    }
}

impl Http {
    /// Answers a request. Failures are responses, too; an error means that the client is gone.
    pub(crate) async fn answer(self, request: Request<Incoming>) -> io::Result<Response<Answer>> {
        let is_head = request.method() == Method::HEAD;
        let sent = Sent::default();
        let running = self.service.counters.begin(&sent);
        let mut response = match screen(&request) {
            Some(response) => response,
            None => self.admit(request, &sent).await?,
        };
        running.end(&response);
        if is_head && let Answer::Own(content) = response.body_mut() {
            // With HTTP/2, it would be sent.
            *content = None;
        }
        Ok(response)
    }

    async fn admit(&self, request: Request<Incoming>, sent: &Sent) -> io::Result<Response<Answer>> {
        let Some(mut admitted) = self.service.admit(sent) else {
            return Ok(own(StatusCode::SERVICE_UNAVAILABLE, "too many requests, try again later"));
        };
        // A client of HTTP/2 that leaves resets its stream, and `hyper` drops this future.
        let is_http1 = request.version() < Version::HTTP_2;
        let may_cancel = is_http1 && request.method().is_safe() && request.body().is_end_stream();
        let settings = &self.service.settings;
        let mut response = tokio::select! {
            biased;
            response = self.pass(request, sent) => response,
            late = sent.wait(settings.deadline, settings.upload_pause_max) => match late {
                Late::Server => own(StatusCode::GATEWAY_TIMEOUT, "no server answered in time"),
                Late::Client => own(StatusCode::REQUEST_TIMEOUT, "the rest of the request did not come"),
            },
            () = self.stream.gone(), if may_cancel => return Err(io::ErrorKind::ConnectionAborted.into()),
        };
        admitted.has_failed = is_failure(response.status());
        if is_http1 && !sent.is_complete() && response.status() != StatusCode::SWITCHING_PROTOCOLS {
            // The client may never send the rest of the body, so the next request could not be found.
            response.headers_mut().append(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }

    async fn pass(&self, mut request: Request<Incoming>, sent: &Sent) -> Response<Answer> {
        let (version, settings) = (request.version(), &self.service.settings);
        let protocols = requested_upgrade(version, request.headers());
        let switching = protocols.is_some().then(|| hyper::upgrade::on(&mut request));
        let (mut head, body) = request.into_parts();
        let awaits_continue = expects_continue(&head, &body);
        prepare_request(&mut head, &body, protocols, self.client, self.service.tls.is_some());
        let upstream =
            Upstream { service: &self.service, pool: &self.pool, key: self.key(&head), sent };
        let may_retry = head.method.is_idempotent() && body.is_end_stream() && switching.is_none();
        let mut request = Request::from_parts(head, Upload::new(body, sent.clone()));
        if awaits_continue {
            Upload::await_continue(&mut request, settings.continue_timeout);
        }
        let response = if may_retry {
            upstream.send_with_retries(&request.into_parts().0).await
        } else {
            upstream.send_once(request).await
        };
        self.for_client(response, version, switching)
    }

    /// Adapts a response to the client's connection, which has `version`.
    fn for_client(
        &self,
        mut response: Response<Answer>,
        version: Version,
        switching: Option<OnUpgrade>,
    ) -> Response<Answer> {
        let switches = response.status() == StatusCode::SWITCHING_PROTOCOLS;
        let is_invalid = if switches {
            switching.is_none() || !response.headers().contains_key(UPGRADE)
        } else {
            has_other_coding(response.headers()) && !response.body().is_end_stream()
        };
        if is_invalid {
            response.body_mut().fail();
            return invalid_response();
        }
        prepare_response(&mut response, version);
        if let Some(client) = switching.filter(|_| switches) {
            self.connect_both(client, &mut response);
        } else if version < Version::HTTP_2 {
            // A body of known length has an end that is worth waiting for.
            let has_length = response.body().size_hint().exact().is_some();
            let pause_max =
                if has_length { self.service.settings.deadline } else { HALF_CLOSED_PAUSE_MAX };
            response.body_mut().watch(self.stream.clone(), version, pause_max);
        }
        response
    }

    fn key(&self, request: &request::Parts) -> u64 {
        match &self.service.settings.key {
            _ if self.service.settings.policy != synod_balance::Policy::Key => 0,
            KeySource::Path => number(request.uri.to_string().as_bytes()),
            KeySource::Client => number(self.client.to_canonical().to_string().as_bytes()),
            KeySource::Header(name) => {
                number(request.headers.get(name).map_or(&b""[..], |value| value.as_bytes()))
            }
        }
    }

    /// Connects a client and a server that speak another protocol from now on.
    fn connect_both(&self, client: OnUpgrade, response: &mut Response<Answer>) {
        let server = hyper::upgrade::on(&mut *response);
        let Some(mut source) = response.body_mut().take_source() else { return };
        source.attempt.succeeded();
        self.tunnel.set(tokio::spawn(async move {
            // The server has something to do until then.
            let _source = source;
            if let (Ok(client), Ok(server)) = tokio::join!(client, server) {
                let (mut client, mut server) = (TokioIo::new(client), TokioIo::new(server));
                // Either side may end the connection in any way.
                let _ = copy_bidirectional(&mut client, &mut server).await;
            }
        }));
    }
}
