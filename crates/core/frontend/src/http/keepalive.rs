//! Detects that the other end of a connection is gone, although the connection was never closed.

use h2::{Ping, PingPong};
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Whether anything has arrived since this was last queried. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Activity(Arc<AtomicBool>);

impl Activity {
    pub(super) fn note(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// Returns once there was no activity for `interval`, and a ping was then not answered within
/// `time_limit`. A ping waits behind the data that a slow client has yet to read, so further
/// activity extends that limit.
pub(super) async fn until_unresponsive(
    mut pings: PingPong,
    activity: Activity,
    interval: Duration,
    time_limit: Duration,
) {
    loop {
        sleep(interval).await;
        if activity.take() {
            continue;
        }
        if pings.send_ping(Ping::opaque()).is_err() {
            return;
        }
        let mut wait_max = time_limit;
        loop {
            match timeout(wait_max, poll_fn(|context| pings.poll_pong(context))).await {
                Ok(Ok(_)) => break,
                Err(_) if activity.take() => wait_max = interval + time_limit,
                Ok(Err(_)) | Err(_) => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use h2::client::SendRequest;
    use tokio::io::{DuplexStream, duplex};

    const MOMENT: Duration = Duration::from_millis(1);
    const FOR_EVER: Duration = Duration::from_secs(3600);

    type Server = h2::server::Connection<DuplexStream, Bytes>;
    type Client = h2::client::Connection<DuplexStream, Bytes>;

    /// The client closes once its first part is dropped.
    async fn connected() -> (Server, (SendRequest<Bytes>, Client)) {
        let (one, other) = duplex(1024);
        let (server, client) =
            tokio::join!(h2::server::handshake(one), h2::client::handshake(other));
        (server.unwrap(), client.unwrap())
    }

    #[tokio::test(start_paused = true)]
    async fn who_does_not_answer_a_ping_is_gone() {
        let (mut server, client) = connected().await;
        let silent =
            until_unresponsive(server.ping_pong().unwrap(), Activity::default(), MOMENT, MOMENT);
        tokio::select! {
            () = silent => {}
            _ = poll_fn(|context| server.poll_closed(context)) => panic!("nobody closed it"),
        }
        drop(client);
    }

    #[tokio::test(start_paused = true)]
    async fn who_answers_or_says_anything_is_there() {
        let (mut server, (_open, client)) = connected().await;
        tokio::spawn(client);
        let silent =
            until_unresponsive(server.ping_pong().unwrap(), Activity::default(), MOMENT, FOR_EVER);
        tokio::select! {
            () = silent => panic!("it answers"),
            _ = poll_fn(|context| server.poll_closed(context)) => panic!("nobody closed it"),
            () = sleep(50 * MOMENT) => {}
        }
        let activity = Activity::default();
        activity.note();
        assert!(activity.clone().take(), "clones share it");
        assert!(!activity.take(), "it was asked for");
    }
}
