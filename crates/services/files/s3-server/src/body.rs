//! The bytes of a request's body as HTTP delivers them.

use crate::error::{Code, Result};
use crate::limits::{BODY_IDLE_GRACE, DISCARD_TIMEOUT, DISCARDED_BYTES_MAX};
use bytes::Bytes;
use http::HeaderMap;
use http::header::EXPECT;
use http_body::Body as _;
use http_body_util::BodyExt;
use std::time::Duration;
use synod_frontend::accounting::HttpThrottle;
use tokio::time::timeout;
use tonic::body::Body;

/// A body that knows whether its connection can carry another request.
#[derive(Debug)]
pub(crate) struct RequestBody {
    body: Body,
    idle_timeout: Duration,
    /// Whether the client waits for a `100 Continue` that it will not get: `hyper` sends none for an empty body. boto3 1.26
    /// would then misread the next response on the connection.
    misses_continue: bool,
    has_ended: bool,
}

impl RequestBody {
    pub(crate) fn new(body: Body, headers: &HeaderMap, idle_timeout: Duration) -> Self {
        let has_ended = body.is_end_stream();
        Self {
            body,
            idle_timeout,
            misses_continue: has_ended && headers.contains_key(EXPECT),
            has_ended,
        }
    }

    /// The next bytes. The first call sends `100 Continue` to a client that waits for it.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        let mut frame = timeout(self.idle_timeout, self.body.frame()).await;
        if frame.is_err() {
            frame = timeout(BODY_IDLE_GRACE.min(self.idle_timeout), self.body.frame()).await;
        }
        let frame = frame.map_err(|_| {
            let seconds = self.idle_timeout.as_secs();
            Code::RequestTimeout.because(format!(
                "No byte of the body arrived for {seconds} s. Send the request again."
            ))
        })?;
        match frame.map(|frame| frame.map(http_body::Frame::into_data)) {
            None => {
                self.has_ended = true;
                Ok(None)
            }
            Some(Ok(Ok(data))) => Ok(Some(data)),
            Some(Ok(Err(_))) => Err(Code::InvalidRequest
                .because("Synod does not support HTTP trailers. Use aws-chunked.")),
            Some(Err(_)) => Err(Code::IncompleteBody
                .because("The body ended early, or its HTTP framing is malformed.")),
        }
    }

    /// Reads a small rest, so that the connection stays usable after a refusal.
    pub(crate) async fn discard(&mut self) {
        let is_small =
            self.body.size_hint().upper().is_some_and(|rest| rest <= DISCARDED_BYTES_MAX);
        if is_small && !self.has_ended {
            let to_end = async { while let Ok(Some(_)) = self.next().await {} };
            _ = timeout(DISCARD_TIMEOUT, to_end).await;
        }
    }

    /// Slows the rest down to the limit of its user.
    pub(crate) fn pace(&mut self, throttle: &HttpThrottle<'_>) {
        throttle.pace(&mut self.body);
    }

    /// Whether the connection is usable after the response.
    pub(crate) fn keeps_connection(&self) -> bool {
        self.has_ended && !self.misses_continue
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use std::convert::Infallible;

    #[tokio::test]
    async fn a_silent_body_is_ended() {
        let silent =
            StreamBody::new(futures::stream::pending::<Result<Frame<Bytes>, Infallible>>());
        let mut body =
            RequestBody::new(Body::new(silent), &HeaderMap::new(), Duration::from_millis(1));
        assert_eq!(body.next().await.unwrap_err().code, Code::RequestTimeout);
        assert!(!body.keeps_connection());
    }
}
