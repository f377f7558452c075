//! Starts the timeout for a client's next request only once its last response is written.
//!
//! `hyper` starts it when the end of the response is in its own buffer, and drops that buffer when the time is up. A slow
//! reader would lose the end of its download.

use crate::client_stream::ClientStream;
use hyper::rt::{Sleep, Timer};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

/// The timer of one HTTP/1 connection.
pub(crate) struct HeaderTimer(pub(crate) ClientStream);

impl Timer for HeaderTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        let sleep = Box::pin(tokio::time::sleep(duration));
        Box::pin(AfterFlush { stream: self.0.clone(), duration, sleep })
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}

struct AfterFlush {
    stream: ClientStream,
    duration: Duration,
    sleep: Pin<Box<tokio::time::Sleep>>,
}

impl Sleep for AfterFlush {}

impl Future for AfterFlush {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.stream.is_flushed() {
            let deadline = tokio::time::Instant::now() + self.duration;
            self.sleep.as_mut().reset(deadline);
        }
        self.sleep.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn the_timeout_waits_for_the_last_response() {
        const TIMEOUT: Duration = Duration::from_millis(200);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut stream = ClientStream::new(socket.into());
        stream.write_all(b"response").await.unwrap();
        let mut sleep = HeaderTimer(stream.clone()).sleep(TIMEOUT);
        assert!(timeout(3 * TIMEOUT, &mut sleep).await.is_err());
        stream.flush().await.unwrap();
        sleep.await;
    }
}
