//! Streams responses as lines of JSON: `{"result":...}` for each message, and `{"error":...}` if
//! the call fails.
//!
//! A line is made when the socket can take it. So a slow client costs one line and what gRPC
//! buffers.

use super::encode;
use super::frames::Frames;
use super::refusal;
use bytes::Bytes;
use http_body::Frame;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::codegen::Body as HttpBody;
use tonic::{Status, body::Body};

/// The body of such a response.
pub(super) struct JsonLines {
    answers: Body,
    frames: Frames,
    message: MessageDescriptor,
    ended: bool,
}

impl JsonLines {
    /// `answers` is the body of a gRPC response with messages of type `message`.
    pub(super) fn new(answers: Body, message: MessageDescriptor) -> Self {
        Self { answers, frames: Frames::default(), message, ended: false }
    }

    fn line(&self, raw: &[u8]) -> String {
        let decoded = DynamicMessage::decode(self.message.clone(), raw)
            .expect("the services encode what the definitions say");
        let mut line = String::from("{\"result\":");
        encode::message(&mut line, &decoded);
        line.push_str("}\n");
        line
    }

    /// Ends the stream; a failure adds a line with the error.
    fn end(&mut self, how: Result<(), Status>) -> Option<String> {
        self.ended = true;
        how.err().map(|status| refusal::line(&status) + "\n")
    }

    fn poll_line(&mut self, context: &mut Context<'_>) -> Poll<Option<String>> {
        while !self.ended {
            if let Some(raw) = self.frames.next() {
                return Poll::Ready(Some(self.line(&raw)));
            }
            match ready!(Pin::new(&mut self.answers).poll_frame(context)) {
                Some(Ok(frame)) => match frame.into_data() {
                    Ok(data) => self.frames.push(&data),
                    Err(frame) => {
                        let how = frame.trailers_ref().map_or(Ok(()), refusal::status_of);
                        return Poll::Ready(self.end(how));
                    }
                },
                Some(Err(status)) => return Poll::Ready(self.end(Err(status))),
                None => self.ended = true,
            }
        }
        Poll::Ready(None)
    }
}

impl HttpBody for JsonLines {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let line = ready!(self.poll_line(context));
        Poll::Ready(line.map(|line| Ok(Frame::data(line.into()))))
    }
}
