//! Requests to stop the process: SIGTERM, SIGINT and, with `--exit-with-stdin`, a closed stdin.

use std::io::{self, Read};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// Receives requests to stop.
#[derive(Debug)]
pub struct StopRequests {
    interrupt: Signal,
    terminate: Signal,
    stdin_closed: Option<oneshot::Receiver<()>>,
}

impl StopRequests {
    /// Starts to listen.
    ///
    /// # Errors
    /// Returns an error if a signal handler cannot be installed.
    pub fn listen(with_stdin: bool) -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            stdin_closed: with_stdin.then(watch_stdin),
        })
    }

    /// Takes the end of `stop` for a request, in place of the end of stdin.
    #[must_use]
    pub fn or(self, stop: oneshot::Receiver<()>) -> Self {
        Self { stdin_closed: Some(stop), ..self }
    }

    /// Waits for the next request.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            () = closed(&mut self.stdin_closed) => {}
        }
    }

    /// Waits for the next signal. A closed stdin does not count as a second request, because a
    /// parent that sent a signal may close stdin, too.
    pub async fn next_signal(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

async fn closed(stdin: &mut Option<oneshot::Receiver<()>>) {
    match stdin {
        Some(receiver) => {
            // An error means that the reader has ended, too.
            let _ = receiver.await;
            *stdin = None;
        }
        None => std::future::pending().await,
    }
}

/// Reads stdin to its end, in a thread that the process does not wait for: the read cannot be
/// interrupted.
fn watch_stdin() -> oneshot::Receiver<()> {
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || {
        let mut dropped = [0u8; 64];
        while io::stdin().read(&mut dropped).is_ok_and(|length| length > 0) {}
        let _ = sender.send(());
    });
    receiver
}
