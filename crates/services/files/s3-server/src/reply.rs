//! Turns the result of an operation into HTTP, and counts the request once its response is complete.

use crate::error::{Code, Error, Result};
use crate::response::{Content, Response};
use crate::xml::{DECLARATION, Document};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use http::HeaderValue;
use http::header::CONTENT_TYPE;
use http_body::Frame;
use http_body_util::StreamBody;
use serde_json::json;
use std::io;
use std::time::Duration;
use synod_frontend::{Outcome, RunningRequest};
use tokio::time::timeout;
use tonic::body::Body;
use tracing::{debug, warn};

/// The way back to the client of one request.
pub(crate) struct Reply {
    pub(crate) request_id: String,
    /// The path as it was received, after the bucket if that was in the host name.
    pub(crate) path: String,
    pub(crate) running: RunningRequest,
}

impl Reply {
    pub(crate) fn send(mut self, result: Result<Response>) -> http::Response<Body> {
        let error = result.as_ref().err().cloned();
        let response = result.unwrap_or_else(|error| {
            let document = error.document(&self.path, &self.request_id);
            // The response to `HEAD` has no body, so MinIO's clients look for the message in a header.
            let message =
                error.is_unsupported().then(|| ("x-minio-error-desc", error.message.clone()));
            Response::empty(error.code.status())
                .with_headers(message)
                .with_headers(error.headers)
                .with_content(Content::Xml(document))
        });
        let Response { status, mut headers, content } =
            response.with_header("x-amz-request-id", &self.request_id);
        if matches!(content, Content::Xml(_) | Content::Later(..)) {
            headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        }
        let body = match content {
            Content::Empty => {
                self.end(None);
                Body::empty()
            }
            Content::Xml(document) => {
                let text = document.with_declaration();
                self.running.entry.whole.sent_bytes = text.len() as u64;
                self.end(error.as_ref());
                Body::new(text)
            }
            Content::Data(length, data) => streamed(self.download(length, data)),
            Content::Later(interval, work) => streamed(self.keep_waiting(interval, work)),
            Content::Events { lines, names_error } => streamed(self.listen(lines, names_error)),
        };
        let mut response = http::Response::new(body);
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        response
    }

    /// Counts the request at its last bytes: `hyper` does not poll a body beyond its length.
    fn download(
        self,
        length: u64,
        data: BoxStream<'static, Result<Bytes>>,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        let (mut reply, mut sent_bytes) = (Some(self), 0);
        data.map(move |block| {
            sent_bytes += block.as_ref().map_or(0, |block| block.len() as u64);
            reply.iter_mut().for_each(|it| it.running.entry.whole.sent_bytes = sent_bytes);
            if let Some(reply) = reply.take_if(|_| block.is_err() || sent_bytes == length) {
                reply.end(block.as_ref().err());
            }
            block.map_err(|error| io::Error::other(error.message))
        })
    }

    /// Spaces come after the declaration, because XML allows nothing before it.
    fn keep_waiting(
        self,
        interval: Duration,
        work: BoxFuture<'static, Result<Document>>,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        let rest = stream::unfold(Some((self, work)), move |state| async move {
            let (reply, mut work) = state?;
            let Ok(result) = timeout(interval, &mut work).await else {
                return Some((Bytes::from_static(b" "), Some((reply, work))));
            };
            let error = result.as_ref().err().cloned();
            let document =
                result.unwrap_or_else(|error| error.document(&reply.path, &reply.request_id));
            reply.end(error.as_ref());
            Some((document.without_declaration().into(), None))
        });
        stream::iter([Bytes::from_static(DECLARATION.as_bytes())]).chain(rest).map(Ok)
    }

    fn listen(
        self,
        lines: BoxStream<'static, Result<Bytes>>,
        names_error: bool,
    ) -> impl Stream<Item = io::Result<Bytes>> {
        let mut listening = Listening { reply: Some(self), error: None };
        let lines = lines.map(move |line| {
            let line = line.unwrap_or_else(|error| {
                let reason = format!("{}: {}", error.code.name(), error.message);
                listening.error = Some(error);
                let line = json!({ "Records": null, "Err": reason });
                if names_error { format!("{line}\n").into() } else { Bytes::new() }
            });
            listening.count(line.len());
            Ok(line)
        });
        lines.chain(stream::once(async {
            // `hyper` drops what it has buffered when a body fails, and flushes when the body makes it wait.
            tokio::task::yield_now().await;
            Err(io::Error::other("the events have ended"))
        }))
    }

    fn end(self, error: Option<&Error>) {
        let Self { request_id, path, mut running } = self;
        let Some(error) = error else { return running.end(Outcome::Done) };
        let (code, reason) = (error.code.name(), &error.message);
        if error.code == Code::InternalError {
            warn!(request_id, path, reason, "an S3 request failed");
        } else {
            debug!(request_id, path, code, reason, "an S3 request was refused");
        }
        running.entry.whole.error = error.code.cause().map(|it| it.named(code));
        running.end(match error.code {
            _ if error.is_outcome_unknown() => Outcome::Unknown,
            Code::InternalError | Code::ServiceUnavailable | Code::SlowDown => Outcome::Failed,
            _ => Outcome::Refused,
        });
    }
}

/// Counts a listener's request when its response is dropped. A client that leaves is its regular end.
struct Listening {
    reply: Option<Reply>,
    error: Option<Error>,
}

impl Listening {
    fn count(&mut self, bytes: usize) {
        if let Some(reply) = &mut self.reply {
            reply.running.entry.whole.sent_bytes += bytes as u64;
        }
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take() {
            reply.end(self.error.as_ref());
        }
    }
}

fn streamed(bytes: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> Body {
    Body::new(StreamBody::new(bytes.map_ok(Frame::data)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;
    use synod_frontend::Metrics;

    fn body(content: Content) -> Body {
        let running = Metrics::default().add_protocol("s3").begin("Test");
        let reply = Reply { request_id: "1".into(), path: "/b/k".into(), running };
        reply.send(Ok(Response::ok().with_content(content))).into_body()
    }

    #[tokio::test]
    async fn a_slow_copy_sends_spaces_between_declaration_and_result() {
        let (finish, finished) = tokio::sync::oneshot::channel();
        let work = Box::pin(async { finished.await.unwrap() });
        let mut frames = body(Content::Later(Duration::from_millis(1), work)).into_data_stream();
        for expected in [DECLARATION, " ", " "] {
            assert_eq!(frames.next().await.unwrap().unwrap(), expected);
        }
        finish.send(Err(Code::SlowDown.because("Later."))).unwrap();
        assert!(frames.next().await.unwrap().unwrap().starts_with(b"<Error><Code>SlowDown"));
        assert!(frames.next().await.is_none());
    }

    #[tokio::test]
    async fn an_error_within_a_download_breaks_its_body() {
        let blocks = [Ok(Bytes::from("a")), Err(Code::InternalError.because("Lost."))];
        assert!(body(Content::Data(2, stream::iter(blocks).boxed())).collect().await.is_err());
    }
}
