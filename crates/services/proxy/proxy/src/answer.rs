//! Answers to clients: those of servers, passed on as they arrive, and the proxy's own.

use crate::client_stream::ClientStream;
use crate::pool::Pool;
use crate::sender::Sender;
use crate::service::Attempt;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderValue, Response, StatusCode, Version};
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::time::{Sleep, sleep};

/// The body of an answer. The request is over when it is dropped.
pub(crate) enum Answer {
    /// The proxy's own.
    Own(Option<Bytes>),
    /// A server's.
    Passed(Box<Passed>),
}

/// The body of a server's response.
pub(crate) struct Passed {
    body: Incoming,
    has_ended: bool,
    source: Option<Source>,
    receiver: Option<Receiver>,
}

/// Where an answer comes from.
pub(crate) struct Source {
    pub(crate) sender: Sender,
    /// Where the connection goes afterwards, if it can be reused.
    pub(crate) pool: Option<Pool>,
    pub(crate) attempt: Attempt,
    /// The server's idle timeout begins no earlier. It may begin long before a slow client has read the body.
    pub(crate) responded_at: Instant,
}

/// A client of HTTP/1.
struct Receiver {
    stream: ClientStream,
    version: Version,
    /// How long the body may pause once the client has closed its side.
    pause_max: Duration,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Answer {
    pub(crate) fn passed(body: Incoming, source: Source) -> Self {
        let has_ended = body.is_end_stream();
        Self::Passed(Box::new(Passed { has_ended, body, source: Some(source), receiver: None }))
    }

    /// Ends the body if it pauses for `pause_max` after the client has closed its side: nothing else would show that it is gone.
    pub(crate) fn watch(&mut self, stream: ClientStream, version: Version, pause_max: Duration) {
        if let Self::Passed(passed) = self {
            passed.receiver = Some(Receiver { stream, version, pause_max, pause: None });
        }
    }

    /// Takes the connection to the server, which is then not reused.
    pub(crate) fn take_source(&mut self) -> Option<Source> {
        match self {
            Self::Own(_) => None,
            Self::Passed(passed) => passed.source.take(),
        }
    }

    /// Records that the server's response is invalid, and closes its connection.
    pub(crate) fn fail(&mut self) {
        if let Some(mut source) = self.take_source() {
            source.attempt.cut_off();
        }
    }
}

impl Passed {
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            let Some(receiver) = &mut self.receiver else { return Poll::Pending };
            ready!(receiver.poll_gone(context));
            return Poll::Ready(Some(Err(io::ErrorKind::ConnectionAborted.into())));
        };
        let is_cut_off = matches!(frame, Some(Err(_)));
        self.has_ended |= match &frame {
            Some(Ok(frame)) => frame.is_trailers() || self.body.is_end_stream(),
            Some(Err(_)) => false,
            None => true,
        };
        if let Some(Source { attempt, .. }) = &mut self.source {
            if is_cut_off { attempt.cut_off() } else { attempt.progressed() }
        }
        if let Some(receiver) = &mut self.receiver {
            receiver.pause = None;
            if is_cut_off && receiver.version == Version::HTTP_10 {
                receiver.stream.reset_on_close();
            }
        }
        Poll::Ready(frame.map(|frame| frame.map_err(io::Error::other)))
    }
}

impl Receiver {
    fn poll_gone(&mut self, context: &mut Context<'_>) -> Poll<()> {
        ready!(self.stream.poll_end(context));
        let pause = self.pause.get_or_insert_with(|| Box::pin(sleep(self.pause_max)));
        ready!(pause.as_mut().poll(context));
        if self.version == Version::HTTP_10 {
            self.stream.reset_on_close();
        }
        Poll::Ready(())
    }
}

/// An answer of the proxy itself.
pub(crate) fn own(status: StatusCode, text: &str) -> Response<Answer> {
    let mut response = Response::new(Answer::Own(Some(Bytes::from(format!("{text}\n")))));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    if status == StatusCode::SERVICE_UNAVAILABLE {
        headers.insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    response
}

impl Body for Answer {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match self.get_mut() {
            Self::Own(content) => Poll::Ready(content.take().map(|it| Ok(Frame::data(it)))),
            Self::Passed(passed) => passed.poll_frame(context),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Own(content) => content.is_none(),
            Self::Passed(passed) => passed.body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Own(content) => {
                SizeHint::with_exact(content.as_ref().map_or(0, Bytes::len) as u64)
            }
            Self::Passed(passed) => passed.body.size_hint(),
        }
    }
}

impl Drop for Passed {
    fn drop(&mut self) {
        // A connection that still delivers a body would mix up responses, and is closed instead.
        if self.has_ended
            && let Some(Source { sender, pool: Some(pool), attempt, responded_at }) =
                self.source.take()
        {
            pool.put(attempt.server, sender, responded_at);
        }
    }
}
