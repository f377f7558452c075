//! Messages of clients to listeners on all members.

use super::proxies::Proxies;
use crate::handle::NodeHandle;
use crate::limits::{BROADCASTS_HEARD_MAX, BROADCASTS_WAITING_MAX};
use bytes::Bytes;
use parking_lot::Mutex;
use std::time::Duration;
use synod_access::{
    BROADCAST_BYTES_MAX, BroadcastMessage, BroadcastRefusal, Failure, Refused, Route,
};
use synod_codec::{DecodeError, Reader, Writer};
use synod_gossip::{Broadcast, NotSent};
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::Instant;

/// A message that a client sends.
pub(super) struct Outgoing {
    content: Bytes,
    route: Route,
    sent: oneshot::Sender<Result<(), NotSent>>,
}

/// What connects clients with the gossip task.
#[derive(Debug)]
pub(crate) struct Broadcasts {
    outgoing: mpsc::Sender<Outgoing>,
    /// The other end, until the task takes it.
    waiting: Mutex<Option<mpsc::Receiver<Outgoing>>>,
    heard: broadcast::Sender<BroadcastMessage>,
    pub(super) proxies: Proxies,
}

impl Default for Broadcasts {
    fn default() -> Self {
        let (outgoing, waiting) = mpsc::channel(BROADCASTS_WAITING_MAX);
        Self {
            outgoing,
            waiting: Mutex::new(Some(waiting)),
            heard: broadcast::Sender::new(BROADCASTS_HEARD_MAX),
            proxies: Proxies::default(),
        }
    }
}

impl Broadcasts {
    /// Begins to take messages.
    pub(super) fn take(&self) -> mpsc::Receiver<Outgoing> {
        let mut waiting = self.waiting.lock();
        waiting.take().expect("a node has one gossip task")
    }

    /// Tells all listeners that they may have missed messages.
    pub(super) fn report_gap(&self) {
        // It fails if there is no listener.
        let _ = self.heard.send(BroadcastMessage::gap());
    }

    /// Passes on messages that have arrived.
    pub(super) fn hear(&self, messages: Vec<Bytes>) {
        for message in messages {
            if let Ok(message) = decode(message)
                && !message.is_gap()
            {
                self.proxies.hear(Instant::now(), &message);
                // It fails if there is no listener.
                let _ = self.heard.send(message);
            }
        }
    }
}

impl Outgoing {
    pub(super) fn send(self, broadcast: &mut Broadcast, now: Duration) {
        // The client may have given up.
        let _ = self.sent.send(broadcast.send(now, self.route, self.content));
    }
}

fn encode(message: &BroadcastMessage) -> Bytes {
    let mut out = Writer::new();
    out.string(&message.topic).raw(&message.content);
    out.into_bytes()
}

pub(crate) fn decode(message: Bytes) -> Result<BroadcastMessage, DecodeError> {
    let mut fields = Reader::new(message);
    Ok(BroadcastMessage { topic: fields.string()?, content: fields.rest() })
}

fn refused(reason: BroadcastRefusal) -> Failure {
    Failure::Refused(Refused::Broadcast(reason))
}

impl NodeHandle {
    /// See [`synod_access::Administration::broadcast`].
    pub(crate) async fn send_broadcast(
        self,
        message: BroadcastMessage,
        route: Route,
    ) -> Result<(), Failure> {
        if message.topic.len() + message.content.len() > BROADCAST_BYTES_MAX {
            return Err(refused(BroadcastRefusal::TooLarge));
        }
        let outgoing = &self.shared.broadcasts.outgoing;
        let (sent, is_sent) = oneshot::channel();
        let message = Outgoing { content: encode(&message), route, sent };
        outgoing.try_send(message).map_err(|_| refused(BroadcastRefusal::TooMany))?;
        match is_sent.await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(NotSent::TooLarge)) => Err(refused(BroadcastRefusal::TooLarge)),
            Ok(Err(NotSent::TooMany)) => Err(refused(BroadcastRefusal::TooMany)),
            Err(_) => Err(Failure::Refused(Refused::Stopped)),
        }
    }

    /// See [`synod_access::Administration::listen`].
    pub(crate) fn listen_to_broadcasts(&self) -> broadcast::Receiver<BroadcastMessage> {
        self.shared.broadcasts.heard.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_message_fits() {
        let topic = "x".repeat(BROADCAST_BYTES_MAX);
        let message = BroadcastMessage { topic, content: Bytes::new() };
        assert!(encode(&message).len() <= synod_gossip::MESSAGE_BYTES_MAX);
        assert_eq!(decode(encode(&message)), Ok(message));
    }
}
