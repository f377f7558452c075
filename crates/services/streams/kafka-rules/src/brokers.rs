//! The members as Kafka's clients know them: by a small number and an address.

use crate::service_keys::{RECORD_VERSION, counted, decode, get, list, put, version};
use bytes::Bytes;
use std::collections::BTreeMap;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;
use synod_mvcc::{Command, ReadError, Reader};

const PREFIX: &str = "b/";

/// Written with every change of a broker.
const COUNTER: Bytes = Bytes::from_static(b"v/brokers");

/// Where clients reach a member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Address {
    /// A name or an address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
    /// Whether it has TLS.
    pub is_encrypted: bool,
}

/// The listener that a client has come through. The client is sent to the same listener of every member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Listener {
    /// Whether it has TLS.
    pub is_encrypted: bool,
    /// Its position among a member's addresses with TLS, or among those without.
    pub position: usize,
}

/// What a member has published.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokerRecord {
    /// Its number, from 1.
    pub id: i32,
    /// In the order of its listeners. Empty if it has no port for Kafka's clients.
    pub addresses: Vec<Address>,
}

/// A member as one client sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broker {
    /// Its number.
    pub id: i32,
    /// A name or an address.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// The records of all members, also of those that were removed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Brokers {
    version: i64,
    /// By member.
    pub records: BTreeMap<StoreId, BrokerRecord>,
}

impl Brokers {
    /// The brokers in a state of the service group; `None` if they are still these.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn changed(&self, state: &Reader) -> Result<Option<Self>, ReadError> {
        let version = version(get(state, COUNTER)?.as_ref());
        if version == self.version {
            return Ok(None);
        }
        let found = list(state, PREFIX)?;
        let records = found.iter().map(|it| decode(it, read_record)).collect::<Result<_, _>>()?;
        Ok(Some(Self { version, records }))
    }

    /// A member for the clients of a listener. One with fewer addresses gives its first one. `None` if it has no port with TLS
    /// for a client that uses TLS, or none without for one that does not.
    #[must_use]
    pub fn broker(&self, store: StoreId, listener: Listener) -> Option<Broker> {
        let record = self.records.get(&store)?;
        let fitting =
            || record.addresses.iter().filter(|it| it.is_encrypted == listener.is_encrypted);
        let address = fitting().nth(listener.position).or_else(|| fitting().next())?;
        Some(Broker { id: record.id, host: address.host.clone(), port: address.port })
    }

    /// Whether a member has any port for Kafka's clients.
    #[must_use]
    pub fn listens(&self, store: StoreId) -> bool {
        self.records.get(&store).is_some_and(|record| !record.addresses.is_empty())
    }

    /// The command that publishes a member's addresses; `None` if they are published.
    #[must_use]
    pub fn publish(&self, store: StoreId, addresses: &[Address]) -> Option<Command> {
        let known = self.records.get(&store);
        if known.is_some_and(|known| known.addresses == addresses) {
            return None;
        }
        let next = self.records.values().map(|record| record.id).max().unwrap_or(0) + 1;
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).u64(store.0).u32(known.map_or(next, |it| it.id).cast_unsigned());
        out.varint(addresses.len() as u64);
        for Address { host, port, is_encrypted } in addresses {
            out.string(host).u16(*port).bool(*is_encrypted);
        }
        let record = put(format!("{PREFIX}{:016x}", store.0).into(), out.into_bytes());
        Some(counted(COUNTER, self.version, Bytes::new(), [record]))
    }
}

fn read_record(input: &mut Fields) -> Result<(StoreId, BrokerRecord), DecodeError> {
    let (store, id) = (StoreId(input.u64()?), input.u32()?.cast_signed());
    let mut addresses = Vec::new();
    for _ in 0..input.count("addresses")? {
        let (host, port) = (input.string()?, input.u16()?);
        addresses.push(Address { host, port, is_encrypted: input.bool()? });
    }
    Ok((store, BrokerRecord { id, addresses }))
}
