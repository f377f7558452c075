//! Small messages for listeners on all members of a Synod cluster.

use crate::client::describe;
use crate::options::RETRY_PAUSE;
use crate::{Call, Client, Error, Kind};
use bytes::Bytes;
use std::collections::VecDeque;
use synod_api::synod::broadcast::v1 as pb;
use synod_api::synod::broadcast::v1::broadcasts_client::BroadcastsClient;
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Code, Status, Streaming};

/// How a message travels between the members.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Route {
    /// Each member passes it to some random others.
    #[default]
    Gossip,
    /// Each member passes it to the next one.
    Ring,
    /// One member sends it to all others.
    Star,
}

/// Receives the messages of a topic. Dropping it ends that.
#[derive(Debug)]
pub struct Listener {
    messages: Streaming<pb::ListenResponse>,
    waiting: VecDeque<Bytes>,
    is_open: bool,
}

impl Client {
    /// Sends a message to everybody who listens to `topic`, at whatever member. Nothing is stored: who begins to listen later does not
    /// get it. With the topic, it has at most 1,000 bytes.
    ///
    /// # Errors
    /// [`Error::Unknown`] if it may have been sent. The cluster refuses messages that are too long.
    pub async fn broadcast(
        &self,
        topic: &str,
        content: impl Into<Bytes>,
        route: Route,
    ) -> Result<(), Error> {
        let route = match route {
            Route::Gossip => pb::Route::Gossip,
            Route::Ring => pb::Route::Ring,
            Route::Star => pb::Route::Star,
        };
        let message = pb::SendRequest {
            topic: topic.to_owned(),
            content: content.into(),
            route: route.into(),
        };
        let send = |call: Call| {
            let message = message.clone();
            async move { BroadcastsClient::new(call.user_channel()).send(message).await }
        };
        self.call(Kind::Once, send).await.map(|_| ())
    }

    /// Receives the messages of `topic` that are sent after this returns, each at least once.
    ///
    /// # Errors
    /// No member could be reached in time, or the cluster refused.
    pub async fn listen(&self, topic: &str) -> Result<Listener, Error> {
        let deadline = Instant::now() + self.options().timeout;
        loop {
            match timeout_at(deadline, self.listen_once(topic)).await {
                Ok(Err(Error::Unavailable(_))) if Instant::now() + RETRY_PAUSE < deadline => {
                    sleep(RETRY_PAUSE).await;
                }
                Ok(result) => return result,
                Err(_) => return Err(Error::Unavailable("no answer in time".into())),
            }
        }
    }

    /// Asks the next member.
    async fn listen_once(&self, topic: &str) -> Result<Listener, Error> {
        let request = pb::ListenRequest { topic: topic.to_owned() };
        let listen = |call: Call| async move {
            BroadcastsClient::new(call.user_channel()).listen(request).await
        };
        let messages = self.open_stream(listen).await?;
        let mut listener = Listener { messages, waiting: VecDeque::new(), is_open: true };
        // The first response says that the member listens.
        listener.receive().await?;
        Ok(listener)
    }
}

impl Listener {
    /// Waits for the next message. Cancel-safe.
    ///
    /// # Errors
    /// Messages may have been missed: the member was lost or a long partition has ended ([`Error::Unavailable`]), or they came faster
    /// than they were read. [`Self::is_open`] says whether further messages follow.
    pub async fn next(&mut self) -> Result<Bytes, Error> {
        loop {
            if let Some(message) = self.waiting.pop_front() {
                return Ok(message);
            }
            self.receive().await.inspect_err(|_| self.is_open = false)?;
            if self.waiting.is_empty() {
                let reason = "members were out of contact for longer than they keep messages";
                return Err(Error::Unavailable(reason.into()));
            }
        }
    }

    /// Whether [`Self::next`] can return further messages, as it does after a partition. Otherwise, call [`Client::listen`] again.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        self.is_open
    }

    async fn receive(&mut self) -> Result<(), Error> {
        let lost = |status: &Status| match status.code() {
            Code::DataLoss | Code::PermissionDenied => Error::refused(status),
            _ => Error::Unavailable(format!("the member ended the messages: {}", describe(status))),
        };
        let response = self.messages.message().await.map_err(|status| lost(&status))?;
        let ended = || Error::Unavailable("the member stops".into());
        let messages = response.ok_or_else(ended)?.messages;
        self.waiting.extend(messages.into_iter().map(|message| message.content));
        Ok(())
    }
}
