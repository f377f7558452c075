//! What each node says of itself. A change travels with the packets of the protocol.

use crate::codec::{put_varint, varint};
use bytes::{Buf, BufMut, Bytes};
use foca::{BroadcastHandler, Invalidates};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_codec::DecodeError;

use crate::Peer;

/// The maximum length of a node's facts, in bytes: a packet has room for those of one node beside its own content.
pub const FACTS_BYTES_MAX: usize = 1024;

/// Facts are longer than [`FACTS_BYTES_MAX`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("facts about a node have at most {FACTS_BYTES_MAX} bytes")]
pub struct TooLarge;

/// The facts of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Facts {
    pub(crate) node: u64,
    /// Only the node itself counts it up.
    pub(crate) version: u64,
    pub(crate) content: Bytes,
}

impl Facts {
    pub(crate) fn encode(&self, buf: &mut impl BufMut) {
        buf.put_u64_le(self.node);
        put_varint(buf, self.version);
        put_varint(buf, self.content.len() as u64);
        buf.put_slice(&self.content);
    }

    pub(crate) fn decode(buf: &mut impl Buf) -> Result<Self, DecodeError> {
        let short = || DecodeError::Invalid("facts that end early");
        let node = buf.try_get_u64_le().map_err(|_| short())?;
        let (version, length) = (varint(buf)?, varint(buf)?);
        let length = usize::try_from(length).ok().filter(|it| *it <= FACTS_BYTES_MAX);
        let length = length.ok_or(DecodeError::Invalid("facts that are too long"))?;
        if buf.remaining() < length {
            return Err(short());
        }
        Ok(Self { node, version, content: buf.copy_to_bytes(length) })
    }
}

/// The facts of all nodes.
#[derive(Debug)]
pub(crate) struct AllFacts {
    own: u64,
    pub(crate) known: BTreeMap<u64, Facts>,
}

impl AllFacts {
    /// Takes facts of another node if they are newer. Returns whether they were.
    pub(crate) fn learn(&mut self, facts: Facts) -> bool {
        let is_newer = self.known.get(&facts.node).is_none_or(|old| old.version < facts.version);
        let is_news = is_newer && facts.node != self.own;
        if is_news {
            self.known.insert(facts.node, facts);
        }
        is_news
    }
}

/// `foca` owns one of the handles, and gives no access to it.
#[derive(Clone, Debug)]
pub(crate) struct SharedFacts(Arc<Mutex<AllFacts>>);

impl SharedFacts {
    pub(crate) fn new(own: u64) -> Self {
        Self(Arc::new(Mutex::new(AllFacts { own, known: BTreeMap::new() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, AllFacts> {
        self.0.lock()
    }
}

/// Which facts a packet spreads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FactsKey {
    node: u64,
    version: u64,
}

impl Invalidates for FactsKey {
    fn invalidates(&self, other: &Self) -> bool {
        self.node == other.node && self.version >= other.version
    }
}

impl BroadcastHandler<Peer> for SharedFacts {
    type Key = FactsKey;
    type Error = DecodeError;

    fn receive_item(
        &mut self,
        mut data: &[u8],
        sender: Option<&Peer>,
    ) -> Result<Option<FactsKey>, DecodeError> {
        let facts = Facts::decode(&mut data)?;
        let key = FactsKey { node: facts.node, version: facts.version };
        // Without a sender, they are this node's own.
        let is_news = sender.is_none() || self.lock().learn(facts);
        Ok(is_news.then_some(key))
    }
}
