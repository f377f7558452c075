//! A step: one request, or another action, for both servers.

use super::method::Method;
use bytes::Bytes;
use std::fmt::{Display, Formatter, Result};

/// How many watch streams a session may have open.
pub const STREAMS: usize = 3;

/// The stream of the watches that begin in the future, with none that begins in the past: etcd 3.4
/// tells progress while a watch has yet to begin, newer ones and Synod do not.
pub const FUTURE_STREAM: usize = 2;

/// How many calls may wait for locks and elections at a time, and how many may observe elections.
pub const SEATS: usize = 5;
pub const OBSERVERS: usize = 2;

#[derive(Clone, PartialEq, Debug)]
pub enum Step {
    /// A message to a method with one answer.
    Call { method: Method, message: Bytes },
    /// A message to a method that there may not be.
    Stray { path: &'static str, message: Bytes },
    /// A lease whose id the server draws, revoked at once.
    GrantDrawn { ttl: i64 },
    /// A stream of renewals, answered to its end.
    KeepAlive { messages: Vec<Bytes> },
    /// A message on a watch stream, which is opened if need be.
    Watch { stream: usize, message: Bytes },
    /// The end of a watch stream.
    Close { stream: usize },
    /// Waits until all watches have told all they have to tell.
    Settle,
    /// A call that answers once it holds a lock or an election; others are asked meanwhile.
    Contend { seat: usize, method: Method, message: Bytes },
    /// The client of one that waits goes away.
    GiveUp { seat: usize },
    /// A stream of who leads.
    Observe { seat: usize, message: Bytes },
    /// The end of such a stream.
    LookAway { seat: usize },
}

impl Step {
    /// The one message of a step that has one, and where it goes.
    pub fn message(&self) -> Option<(Method, &Bytes)> {
        match self {
            Self::Call { method, message } | Self::Contend { method, message, .. } => {
                Some((*method, message))
            }
            Self::Observe { message, .. } => Some((Method::Observe, message)),
            _ => None,
        }
    }
}

/// More bytes than that of a message that no decoder takes are not printed.
const SHOWN_BYTES: usize = 200;

fn show(method: Method, message: &[u8]) -> String {
    let readable = method.request(message).filter(|_| message.len() <= 16 * SHOWN_BYTES);
    readable.unwrap_or_else(|| {
        let shown = &message[..message.len().min(SHOWN_BYTES)];
        format!("{} bytes: {}", message.len(), shown.escape_ascii())
    })
}

impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Call { method, message } => write!(f, "{method:?} {}", show(*method, message)),
            Self::Stray { path, message } => write!(f, "{path} {}", message.escape_ascii()),
            Self::GrantDrawn { ttl } => write!(f, "grant for {ttl} s, id drawn, and revoke"),
            Self::KeepAlive { messages } => {
                let shown: Vec<_> =
                    messages.iter().map(|message| show(Method::LeaseKeepAlive, message)).collect();
                write!(f, "keep alive {}", shown.join(", "))
            }
            Self::Watch { stream, message } => {
                write!(f, "watch stream {stream}: {}", show(Method::Watch, message))
            }
            Self::Close { stream } => write!(f, "watch stream {stream}: close"),
            Self::Settle => write!(f, "settle the watches"),
            Self::Contend { seat, method, message } => {
                write!(f, "caller {seat}: {method:?} {}", show(*method, message))
            }
            Self::GiveUp { seat } => write!(f, "caller {seat}: give up"),
            Self::Observe { seat, message } => {
                write!(f, "observer {seat}: {}", show(Method::Observe, message))
            }
            Self::LookAway { seat } => write!(f, "observer {seat}: look away"),
        }
    }
}
