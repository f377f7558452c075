//! Brings clients of a key space from a member that does not store it to one that does, over a byte stream between the
//! nodes. `docs/format/peer-services.md` has its first bytes.
//!
//! # Invariants
//! - A connection of a client belongs to one host. If it breaks, or the host cannot be reached any more, the connection ends,
//!   and the client decides what to repeat.
//! - Only members introduce clients. What they say of a client was verified by them.

use crate::handle::NodeHandle;
use crate::limits::{ANSWER_TIMEOUT, INTRODUCTION_BYTES_MAX, STREAMS_WAITING_MAX};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use synod_access::{Peers, Service};
use synod_balance::{Balancer, Server};
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::{GroupId, StoreId};
use synod_tls::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use tracing::debug;

/// The format version of an [`Introduction`].
const VERSION: u8 = 1;

/// The answer to an introduction if the host takes the client. Any other one is a refusal.
const TAKEN: u8 = 1;

/// A key space whose clients this node passes on.
#[derive(Clone, Debug)]
pub struct KeySpaceRelay {
    node: NodeHandle,
    name: Arc<str>,
    group: GroupId,
    port: u16,
    hosts: BTreeSet<StoreId>,
    balance: Arc<Balance>,
}

/// Spreads clients over the hosts.
#[derive(Debug)]
struct Balance {
    begun: Instant,
    balancer: Mutex<Balancer>,
}

impl Balance {
    fn lock(&self) -> MutexGuard<'_, Balancer> {
        self.balancer.lock()
    }
}

/// A host has a client as long as this lives.
#[derive(Debug)]
struct HostInUse {
    balance: Arc<Balance>,
    host: StoreId,
}

impl Drop for HostInUse {
    fn drop(&mut self) {
        self.balance.lock().finished(self.host.0);
    }
}

/// What a node says of a client that it passes on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Introduction {
    /// The group that stores the key space.
    pub group: GroupId,
    /// Where the client connected from.
    pub address: Option<IpAddr>,
    /// The common name of the client's certificate, which the node verified.
    pub certified_name: Option<String>,
}

impl KeySpaceRelay {
    pub(super) fn new(
        node: NodeHandle,
        name: &str,
        (group, port): (GroupId, u16),
        hosts: BTreeSet<StoreId>,
    ) -> Self {
        let server = |host: &StoreId| Server { id: host.0, weight: 1 };
        let servers: Vec<Server> = hosts.iter().map(server).collect();
        let policy = node.shared.relay_policy;
        let balancer = Mutex::new(Balancer::new(policy, &servers, node.store().0));
        let balance = Arc::new(Balance { begun: Instant::now(), balancer });
        Self { node, name: name.into(), group, port, hosts, balance }
    }

    /// The name of the key space.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The group that stores it, which no other key space ever has.
    #[must_use]
    pub fn group(&self) -> GroupId {
        self.group
    }

    /// The port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The members that store it.
    #[must_use]
    pub fn hosts(&self) -> &BTreeSet<StoreId> {
        &self.hosts
    }

    /// Connects a client with a member that stores the key space. The second value is to be kept as long as the connection,
    /// and completes if that member is lost.
    ///
    /// # Errors
    /// No such member can be reached.
    pub async fn connect(
        &self,
        address: Option<IpAddr>,
        certified_name: Option<String>,
    ) -> io::Result<(Stream, impl Future<Output = ()> + Send + use<>)> {
        let introduction = Introduction { group: self.group, address, certified_name }.encode();
        let mut tried = Vec::new();
        let mut last_error = io::Error::from(io::ErrorKind::NotConnected);
        // The client has sent nothing yet, so any host will do.
        while tried.len() < self.hosts.len() {
            let begun = self.balance.begun.elapsed();
            let chosen = self.balance.lock().choose(begun, 0, &tried);
            let Some(host) = chosen.map(StoreId) else { break };
            tried.push(host.0);
            let in_use = HostInUse { balance: Arc::clone(&self.balance), host };
            let connected = self.open(host, &introduction).await;
            let now = self.balance.begun.elapsed();
            self.balance.lock().answered(now, host.0, now - begun, connected.is_ok());
            match connected {
                Ok(stream) => return Ok((stream, self.until_lost(in_use))),
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    fn until_lost(&self, in_use: HostInUse) -> impl Future<Output = ()> + Send + use<> {
        let lost = self.node.shared.transport.lost(in_use.host);
        async move {
            lost.await;
            drop(in_use);
        }
    }

    async fn open(&self, host: StoreId, introduction: &[u8]) -> io::Result<Stream> {
        let mut stream = self.node.open_stream(host, Service::KEY_SPACE).await?;
        match timeout(ANSWER_TIMEOUT, introduce(&mut stream, introduction)).await {
            Ok(Ok(true)) => Ok(stream),
            Ok(Ok(false)) => Err(io::ErrorKind::NotConnected.into()),
            Ok(Err(error)) => Err(error),
            Err(_) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

/// Introduces a client. Returns whether the host takes it: only while its replica has all data, and follows the group.
async fn introduce(stream: &mut Stream, introduction: &[u8]) -> io::Result<bool> {
    stream.write_all(introduction).await?;
    stream.flush().await?;
    Ok(stream.read_u8().await? == TAKEN)
}

impl Introduction {
    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION).u64(self.group.0);
        out.string(&self.address.map(|address| address.to_string()).unwrap_or_default());
        out.bool(self.certified_name.is_some());
        out.string(self.certified_name.as_deref().unwrap_or_default());
        let body = out.into_bytes();
        let length = u32::try_from(body.len()).expect("a name and an address are short");
        [&length.to_le_bytes()[..], &body].concat().into()
    }

    pub(crate) fn decode(body: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(body);
        match fields.u8()? {
            VERSION => {}
            other => return Err(DecodeError::UnknownTag("introduction version", other.into())),
        }
        let (group, address) = (GroupId(fields.u64()?), fields.string()?);
        let (is_certified, name) = (fields.bool()?, fields.string()?);
        fields.finish()?;
        Ok(Self {
            group,
            address: address.parse().ok(),
            certified_name: is_certified.then_some(name),
        })
    }

    async fn read(stream: &mut Stream) -> io::Result<Self> {
        let length = usize::try_from(stream.read_u32_le().await?).unwrap_or(usize::MAX);
        if length > INTRODUCTION_BYTES_MAX {
            return Err(io::Error::other("the introduction of a client is too long"));
        }
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await?;
        Self::decode(body.into()).map_err(io::Error::other)
    }
}

impl NodeHandle {
    /// Reads the introduction of a client, and takes the client if this node serves the key space.
    async fn meet(&self, stream: &mut Stream) -> io::Result<Introduction> {
        let introduction = Introduction::read(stream).await?;
        let group = self.host().status().group(introduction.group);
        let is_left_behind =
            self.shared.environment.availability.is_left_behind(introduction.group);
        let is_taken = group.is_some_and(|group| group.serves()) && !is_left_behind;
        stream.write_u8(if is_taken { TAKEN } else { 0 }).await?;
        stream.flush().await?;
        let refused = || io::Error::other("this node does not serve the key space");
        is_taken.then_some(introduction).ok_or_else(refused)
    }

    /// The clients that other nodes pass on to this one. Ends with the node.
    #[must_use]
    pub fn relayed_clients(&self) -> mpsc::Receiver<(Introduction, Stream)> {
        let (sender, receiver) = mpsc::channel(STREAMS_WAITING_MAX);
        let mut streams = self.take_streams(Service::KEY_SPACE);
        let node = self.clone();
        tokio::spawn(async move {
            while let Some((from, stream)) = streams.recv().await {
                let (sender, node) = (sender.clone(), node.clone());
                tokio::spawn(async move {
                    // The port of the key space bounds the number of its clients.
                    let mut stream = stream.into_stream();
                    match timeout(ANSWER_TIMEOUT, node.meet(&mut stream)).await {
                        // Without a receiver, the node is stopping.
                        Ok(Ok(introduction)) => drop(sender.send((introduction, stream)).await),
                        Ok(Err(error)) => debug!(%from, "a client was not introduced: {error}"),
                        Err(_) => debug!(%from, "a client was not introduced in time"),
                    }
                });
            }
        });
        receiver
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The bytes of the format's description.
    #[test]
    fn an_introduction_keeps_its_format() {
        let introduction = Introduction {
            group: GroupId(17),
            address: Some([127, 0, 0, 1].into()),
            certified_name: Some("ann".into()),
        };
        let bytes = b"\x18\0\0\0\x01\x11\0\0\0\0\0\0\0\x09127.0.0.1\x01\x03ann";
        assert_eq!(introduction.encode(), bytes.as_slice());
        assert_eq!(Introduction::decode(Bytes::from_static(&bytes[4..])), Ok(introduction));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Introduction::decode(Bytes::from(raw));
        }
    }
}
