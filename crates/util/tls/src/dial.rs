//! Opens a TCP connection to a host with several addresses, as in RFC 8305 ("Happy Eyeballs").
//!
//! `TcpStream::connect` tries one address after the other. If the first one is silent, the caller's timeout ends before
//! the second one is tried.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

/// How long an attempt runs alone before the next one begins. The value of RFC 8305.
const ATTEMPT_DELAY_MAX: Duration = Duration::from_millis(250);

/// The same for hosts with many addresses: enough for a round trip within a region.
const ATTEMPT_DELAY_MIN: Duration = Duration::from_millis(50);

/// The time in which attempts should have begun for all addresses: half of the shortest timeout of a caller.
const SPREAD: Duration = Duration::from_millis(500);

/// How many attempts run at a time, each with a file descriptor. The oldest one gives way.
const ATTEMPTS_MAX: usize = 8;

/// Connects to `host:port`, at whichever of its addresses accepts first. The caller sets the timeout.
///
/// # Errors
/// The name cannot be resolved, or every address has failed.
pub async fn dial(address: &str) -> io::Result<TcpStream> {
    dial_any(&lookup_host(address).await?.collect::<Vec<_>>()).await
}

/// Like [`dial`], for addresses in the order of preference.
///
/// # Errors
/// Returns the last error once every address has failed.
pub async fn dial_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    if addresses.len() <= 1 {
        return TcpStream::connect(addresses).await;
    }
    let delay = SPREAD.div_f64(addresses.len() as f64).clamp(ATTEMPT_DELAY_MIN, ATTEMPT_DELAY_MAX);
    let (mut waiting, mut attempts) = (addresses.iter(), JoinSet::new());
    let mut running = VecDeque::<AbortHandle>::new();
    let mut failure = io::ErrorKind::TimedOut.into();
    loop {
        if let Some(&address) = waiting.next() {
            running.retain(|attempt| !attempt.is_finished());
            if running.len() == ATTEMPTS_MAX {
                running.pop_front().iter().for_each(AbortHandle::abort);
            }
            running.push_back(attempts.spawn(TcpStream::connect(address)));
        }
        let pause = sleep(delay);
        tokio::pin!(pause);
        loop {
            tokio::select! {
                ended = attempts.join_next() => match ended {
                    Some(Ok(Ok(socket))) => return Ok(socket),
                    Some(Ok(Err(error))) => break failure = error,
                    // It has given way to a later attempt.
                    Some(Err(_)) => {}
                    None => return Err(failure),
                },
                () = &mut pause, if waiting.len() > 0 => break,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::{TcpListener, TcpSocket};
    use tokio::time::timeout;

    fn bound() -> TcpSocket {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket
    }

    #[tokio::test]
    #[ignore = "slow set: real sockets wait for real time"]
    async fn silent_and_refusing_addresses_do_not_hide_one_that_accepts() {
        // With a full backlog, the kernel responds to no further connection.
        let (listener, closed) = (bound().listen(0).unwrap(), bound());
        let (silent, refusing) = (listener.local_addr().unwrap(), closed.local_addr().unwrap());
        let _filler = TcpStream::connect(silent).await.unwrap();
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let accepting = server.local_addr().unwrap();
        for before in [vec![silent], vec![refusing, silent], vec![silent; 2 * ATTEMPTS_MAX]] {
            let addresses = [&before[..], &[accepting]].concat();
            // The kernel gives a silent address two minutes.
            let socket = timeout(Duration::from_secs(60), dial_any(&addresses)).await;
            assert_eq!(socket.unwrap().unwrap().peer_addr().unwrap(), accepting);
        }
        let error = dial_any(&[refusing, refusing]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(dial_any(&[]).await.is_err());
    }
}
