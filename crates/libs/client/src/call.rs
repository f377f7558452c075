//! One attempt of a request, and the number of attempts that are safe.

use crate::login::{AddToken, Token};
use std::time::Duration;
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_api::etcdserverpb::lease_client::LeaseClient;
use synod_api::etcdserverpb::watch_client::WatchClient;
use tonic::Request;
use tonic::metadata::MetadataValue;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

/// How often a request may be sent.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kind {
    /// It changes nothing, so it may be sent again to any member.
    Read,
    /// It is idempotent, so it may be sent again to any member.
    Repeatable,
    /// It may be sent again only if it was certainly not carried out.
    Once,
}

/// One attempt of a request: a connection, a timeout, and a token if the client has logged in.
#[derive(Clone, Debug)]
pub struct Call {
    channel: Channel,
    timeout: Option<Duration>,
    token: AddToken,
}

/// A connection that adds the token of the client's user to every request.
pub type UserChannel = InterceptedService<Channel, AddToken>;

impl Call {
    pub(crate) fn new(channel: &Channel, timeout: Option<Duration>, token: Option<Token>) -> Self {
        Self { channel: channel.clone(), timeout, token: AddToken(token) }
    }

    /// The connection. Requests on it have no user, unless [`Call::request`] made them.
    #[must_use]
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// The connection, for requests with the rights of the client's user.
    #[must_use]
    pub fn user_channel(&self) -> UserChannel {
        InterceptedService::new(self.channel(), self.token.clone())
    }

    /// Makes a request of a message. It ends with this attempt, and a member that knows no leader refuses
    /// it at once.
    pub fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        if let Some(timeout) = self.timeout {
            request.set_timeout(timeout);
        }
        self.token.add_to(&mut request);
        request
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn lease(&self) -> LeaseClient<Channel> {
        LeaseClient::new(self.channel()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn watch(&self) -> WatchClient<Channel> {
        WatchClient::new(self.channel()).max_decoding_message_size(usize::MAX)
    }
}
