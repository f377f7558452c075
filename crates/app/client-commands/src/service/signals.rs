//! What `synod service register` does with signals.

use rustix::process::Signal;
use std::future::poll_fn;
use std::io::{self, IsTerminal};
use std::task::Poll;
use tokio::signal::unix::{Signal as Receiver, SignalKind, signal};

/// These end the server, so it is drained first.
const STOPS: [Signal; 2] = [Signal::TERM, Signal::INT];
/// Servers use these to reload, reopen logs, upgrade or dump their threads.
const CONTROLS: [Signal; 4] = [Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];
/// Servers use these to change their workers. But a terminal sends them, too, and Apache would stop when its window is resized.
const CONTROLS_WITHOUT_TERMINAL: [Signal; 3] = [Signal::WINCH, Signal::TTIN, Signal::TTOU];

/// What a signal asks for.
pub(super) enum Request {
    /// Drain the server, then signal its process group.
    Stop(Signal),
    /// Signal the server's main process, and keep it registered. Its workers might not survive the signal.
    Control(Signal),
}

/// Receives the signals that concern a server.
pub(super) struct ServerSignals(Vec<(Signal, Receiver)>);

impl ServerSignals {
    pub(super) fn listen() -> io::Result<Self> {
        let has_terminal =
            io::stdin().is_terminal() || io::stdout().is_terminal() || io::stderr().is_terminal();
        let more = CONTROLS_WITHOUT_TERMINAL.into_iter().filter(|_| !has_terminal);
        let all = STOPS.into_iter().chain(CONTROLS).chain(more);
        let listen = |kind: Signal| Ok((kind, signal(SignalKind::from_raw(kind.as_raw()))?));
        all.map(listen).collect::<io::Result<_>>().map(Self)
    }

    /// Waits for the next signal. Cancel-safe.
    pub(super) async fn next(&mut self) -> Request {
        let kind = poll_fn(|context| {
            let mut all = self.0.iter_mut();
            let received =
                all.find_map(|(kind, it)| it.poll_recv(context).is_ready().then_some(*kind));
            received.map_or(Poll::Pending, Poll::Ready)
        });
        match kind.await {
            kind if STOPS.contains(&kind) => Request::Stop(kind),
            kind => Request::Control(kind),
        }
    }
}
