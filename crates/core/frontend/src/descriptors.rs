//! Leaves file descriptors to the node, which stops if it cannot open its next file: clients may
//! use only the lowest ones.
//!
//! The system gives a new connection the lowest free descriptor. So a connection with the number
//! `n` means that at least `n` files are open, whatever opened them.

use crate::limits::{DESCRIPTORS_WARNING_INTERVAL, PAGE_DESCRIPTORS};
use parking_lot::{Mutex, MutexGuard};
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::pin::Pin;
use std::sync::atomic::{AtomicI32, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tonic::transport::server::TcpIncoming;
use tracing::warn;

/// How long a refused connection counts as a shortage: longer than most clients wait before they try again.
const SHORTAGE_LASTS: Duration = Duration::from_secs(10);

const USED_UP: &str = "clients use all file descriptors that they may";

/// The lowest limit of any port. It is static, as is the next one, because descriptors belong to the process.
static LOWEST_END: AtomicI32 = AtomicI32::new(RawFd::MAX);

/// When a port last refused a connection, and why.
static LAST_REFUSAL: Mutex<Option<(Instant, String)>> = Mutex::new(None);

/// When a refusal was last logged.
static LAST_WARNING: Mutex<Option<Instant>> = Mutex::new(None);

/// Notes a refused connection for [`connection_shortage`], and warns now and then.
pub(crate) fn note_refusal(cause: &str, remedy: &str) {
    *last_refusal() = Some((Instant::now(), cause.to_owned()));
    let mut warned_at = LAST_WARNING.lock();
    if warned_at.is_none_or(|at| at.elapsed() > DESCRIPTORS_WARNING_INTERVAL) {
        *warned_at = Some(Instant::now());
        warn!("new connections are refused, because {cause}: close idle connections, or {remedy}");
    }
}

/// Why this process would refuse a new connection of a client, or has just refused one.
#[must_use]
pub fn connection_shortage() -> Option<String> {
    match File::open("/") {
        Ok(next) if next.as_raw_fd() >= LOWEST_END.load(Ordering::Relaxed) => Some(USED_UP.into()),
        Err(error) if is_shortage(&error) => Some(error.to_string()),
        Ok(_) | Err(_) => {
            last_refusal().clone().filter(|(at, _)| at.elapsed() < SHORTAGE_LASTS).map(|it| it.1)
        }
    }
}

/// Whether the process or the system has run out of descriptors or memory.
fn is_shortage(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    error.kind() == io::ErrorKind::OutOfMemory
        || matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

fn last_refusal() -> MutexGuard<'static, Option<(Instant, String)>> {
    LAST_REFUSAL.lock()
}

/// The file descriptors that the clients of a port may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DescriptorLimit {
    /// The first descriptor that they may not use.
    end: RawFd,
}

/// What a new connection may do, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Admission {
    /// Nothing: it is closed.
    Refused,
    /// One request over HTTP/1.1, soon. So health and metrics remain available.
    OnePage,
    /// Everything.
    Full,
}

impl DescriptorLimit {
    /// Clients may use all descriptors.
    pub const NONE: Self = Self { end: RawFd::MAX - 2 * PAGE_DESCRIPTORS };

    /// Clients may use the descriptors before `end`. Requests for pages may use a few more.
    #[must_use]
    pub fn before(end: usize) -> Self {
        let end = RawFd::try_from(end).unwrap_or(RawFd::MAX);
        Self { end: end.min(Self::NONE.end) }
    }

    /// The limit of a port for monitoring: the clients of other ports cannot use up its
    /// descriptors.
    #[must_use]
    pub fn for_monitoring(self) -> Self {
        Self { end: (self.end + PAGE_DESCRIPTORS).min(Self::NONE.end) }
    }

    /// Whether a connection that this node has opened for its clients may stay.
    #[must_use]
    pub fn allows(self, socket: &TcpStream) -> bool {
        self.admit(socket) == Admission::Full
    }

    pub(crate) fn admit(self, socket: &TcpStream) -> Admission {
        let descriptor = socket.as_raw_fd();
        if descriptor < self.end {
            Admission::Full
        } else if descriptor < self.end + PAGE_DESCRIPTORS {
            Admission::OnePage
        } else {
            Admission::Refused
        }
    }
}

/// Accepts sockets, and closes those that are refused.
pub(crate) struct Sockets {
    incoming: TcpIncoming,
    limit: DescriptorLimit,
    /// The least that is of use to the protocol of the port.
    least: Admission,
    /// Whether closing a socket resets it.
    resets: bool,
}

impl Sockets {
    pub(crate) fn new(incoming: TcpIncoming, limit: DescriptorLimit, least: Admission) -> Self {
        LOWEST_END.fetch_min(limit.end, Ordering::Relaxed);
        Self { incoming, limit, least, resets: false }
    }

    /// Gives each socket a linger time of zero, so that a refusal, a stop and a crash all reset it.
    pub(crate) fn resetting(self) -> Self {
        Self { resets: true, ..self }
    }
}

impl tokio_stream::Stream for Sockets {
    type Item = io::Result<TcpStream>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        loop {
            let accepted = ready!(Pin::new(&mut self.incoming).poll_next(context));
            if let Some(Err(error)) = &accepted
                && is_shortage(error)
            {
                *last_refusal() = Some((Instant::now(), error.to_string()));
            }
            let Some(Ok(socket)) = accepted else { return Poll::Ready(accepted) };
            if self.resets {
                // It fails only if the client is gone.
                let _ = socket.set_zero_linger();
            }
            let admission = self.limit.admit(&socket);
            if admission != Admission::Full {
                note_refusal(USED_UP, "raise the limit of open files of this process");
            }
            if admission >= self.least {
                return Poll::Ready(Some(Ok(socket)));
            }
        }
    }
}
