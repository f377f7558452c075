//! The record that each node publishes in group 0, under `node/<store id>`. Pure.

use super::keys::{read_urls, store_key, write_urls};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::StoreId;

/// The format version of a [`NodeRecord`].
const RECORD_VERSION: u8 = 1;

/// The prefix of a record's key.
pub(crate) const PREFIX: &str = "node/";

/// The record that a node publishes in group 0.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NodeRecord {
    /// The node's name.
    pub name: String,
    /// Where other nodes reach it.
    pub peer_urls: Vec<String>,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
    /// The release that it runs.
    pub release: String,
}

impl NodeRecord {
    /// The key of the record of `store`.
    pub(crate) fn key(store: StoreId) -> Bytes {
        store_key(PREFIX, store)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).string(&self.name).string(&self.release);
        write_urls(&mut out, &self.peer_urls);
        write_urls(&mut out, &self.client_urls);
        out.into_bytes()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut fields = Fields::new(bytes);
        match fields.u8()? {
            RECORD_VERSION => {}
            other => return Err(DecodeError::UnknownTag("node record version", u64::from(other))),
        }
        let (name, release) = (fields.string()?, fields.string()?);
        let (peer_urls, client_urls) = (read_urls(&mut fields)?, read_urls(&mut fields)?);
        fields.finish()?;
        Ok(Self { name, peer_urls, client_urls, release })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn a_record_survives_a_round_trip(
            name in ".{0,20}", peer_urls: Vec<String>, client_urls: Vec<String>, release in ".{0,9}",
        ) {
            let record = NodeRecord { name, peer_urls, client_urls, release };
            prop_assert_eq!(NodeRecord::decode(record.encode()), Ok(record));
        }

        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = NodeRecord::decode(Bytes::from(raw));
        }
    }
}
