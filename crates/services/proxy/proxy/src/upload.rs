//! The body of a request, on its way from a client to a server.

use bytes::Bytes;
use http::{Request, StatusCode};
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// Tells when a request has been sent. What a client takes to send its body is not the server's time.
#[derive(Clone, Default)]
pub(crate) struct Sent(Arc<State>);

#[derive(Default)]
struct State {
    at: OnceLock<Instant>,
    /// Whenever a part is passed on, and at the end.
    progress: Notify,
    /// Whether the next part has yet to come from the client. Otherwise, the server does not take it.
    awaits_client: AtomicBool,
    /// Whether it was given up because the server did not take it.
    is_refused: AtomicBool,
    /// Whether the client did not send what it had announced.
    is_broken: AtomicBool,
}

/// Why a request cannot wait any longer.
pub(crate) enum Late {
    /// The client does not send the rest.
    Client,
    /// The server does not take the rest, or does not answer.
    Server,
}

impl Sent {
    /// Whether nothing more will be sent.
    pub(crate) fn is_complete(&self) -> bool {
        self.0.at.get().is_some()
    }

    /// Whether the client did not send what it had announced.
    pub(crate) fn is_broken(&self) -> bool {
        self.0.is_broken.load(Relaxed)
    }

    /// How long ago that was; zero before.
    pub(crate) fn elapsed(&self) -> Duration {
        self.0.at.get().map_or(Duration::ZERO, Instant::elapsed)
    }

    /// Waits until so long afterwards, or until nothing was passed on for `pause_max`.
    pub(crate) async fn wait(&self, time: Duration, pause_max: Duration) -> Late {
        while self.0.at.get().is_none() {
            if timeout(pause_max, self.0.progress.notified()).await.is_err() {
                let is_client = self.0.awaits_client.load(Relaxed);
                self.0.is_refused.store(!is_client, Relaxed);
                return if is_client { Late::Client } else { Late::Server };
            }
        }
        sleep(time.saturating_sub(self.elapsed())).await;
        Late::Server
    }

    /// Whether the server did not take the request in time.
    pub(crate) fn is_refused(&self) -> bool {
        self.0.is_refused.load(Relaxed)
    }

    fn set(&self) {
        if self.0.at.set(Instant::now()).is_ok() {
            self.0.progress.notify_one();
        }
    }
}

/// A request's body. One that has none can be sent again.
pub(crate) struct Upload {
    body: Option<Incoming>,
    sent: Sent,
    /// Completes when the body may be read.
    permission: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, sent: Sent) -> Self {
        let body = Some(body).filter(|body| !body.is_end_stream());
        if body.is_none() {
            sent.set();
        }
        Self { body, sent, permission: None }
    }

    /// Holds the body back until the server says `100 Continue`, or has not for `wait_max`. `hyper` sends the client its own
    /// `100 Continue` when the body is first read, so a server can refuse an upload before it begins.
    pub(crate) fn await_continue(request: &mut Request<Self>, wait_max: Duration) {
        let continues = Arc::new(Notify::new());
        let notify = Arc::clone(&continues);
        hyper::ext::on_informational(request, move |response| {
            if response.status() == StatusCode::CONTINUE {
                notify.notify_one();
            }
        });
        request.body_mut().permission = Some(Box::pin(async move {
            let _ = timeout(wait_max, continues.notified()).await;
        }));
    }

    pub(crate) fn none() -> Self {
        Self { body: None, sent: Sent::default(), permission: None }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Self { body, sent, permission } = self.get_mut();
        if let Some(waiting) = permission {
            ready!(waiting.as_mut().poll(context));
            *permission = None;
        }
        let Some(body) = body else { return Poll::Ready(None) };
        let polled = Pin::new(&mut *body).poll_frame(context);
        sent.0.awaits_client.store(polled.is_pending(), Relaxed);
        if matches!(polled, Poll::Ready(Some(Err(_)))) {
            sent.0.is_broken.store(true, Relaxed);
        }
        if polled.is_ready() {
            sent.0.progress.notify_one();
        }
        if matches!(polled, Poll::Ready(None)) || body.is_end_stream() {
            sent.set();
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or(SizeHint::with_exact(0), Body::size_hint)
    }
}

impl Drop for Upload {
    /// `hyper` may not ask for the end of a body whose length it knows.
    fn drop(&mut self) {
        self.sent.set();
    }
}
