//! The reply stream of one request, which ends with an error unless the answer is complete.
//!
//! A closed channel does not show whether its sender had finished. Without this check, a client
//! could take a partial answer for a complete one.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures::Stream;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// The stream of replies to one request.
pub struct ReplyStream<R> {
    replies: mpsc::Receiver<Result<R, Status>>,
    /// Receives a message when the answer is complete. `None` after the end of the stream.
    complete: Option<oneshot::Receiver<()>>,
}

impl<R> ReplyStream<R> {
    /// Creates a stream of `replies`. It ends without an error if `complete` received a message
    /// before all senders were dropped, and with `Unavailable` otherwise.
    pub(crate) fn new(
        replies: mpsc::Receiver<Result<R, Status>>,
        complete: oneshot::Receiver<()>,
    ) -> Self {
        Self { replies, complete: Some(complete) }
    }

    fn end(&mut self) -> Option<Result<R, Status>> {
        let is_complete = self.complete.take()?.try_recv().is_ok();
        let incomplete =
            || Err(Status::unavailable("the node stopped before the answer was complete"));
        (!is_complete).then(incomplete)
    }
}

impl<R> Stream for ReplyStream<R> {
    type Item = Result<R, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.replies.poll_recv(context) {
            Poll::Ready(None) => Poll::Ready(self.end()),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use tonic::Code;

    use super::*;

    fn answer() -> (mpsc::Sender<Result<u32, Status>>, oneshot::Sender<()>, ReplyStream<u32>) {
        let (replies, from) = mpsc::channel(4);
        let (done, complete) = oneshot::channel();
        (replies, done, ReplyStream::new(from, complete))
    }

    #[tokio::test]
    async fn a_complete_answer_ends_well() {
        let (replies, done, answer) = answer();
        replies.send(Ok(1)).await.unwrap();
        done.send(()).unwrap();
        drop(replies);
        let all: Vec<_> = answer.map(Result::unwrap).collect().await;
        assert_eq!(all, [1]);
    }

    #[tokio::test]
    async fn an_answer_that_was_cut_short_says_so() {
        let (replies, done, answer) = answer();
        replies.send(Ok(1)).await.unwrap();
        drop((replies, done));
        let all: Vec<_> = answer.collect().await;
        assert_eq!(all.len(), 2);
        assert_eq!(all[1].as_ref().unwrap_err().code(), Code::Unavailable);
    }
}
