//! The format of the identity file. Without IO; see `docs/format/identity.md`.

use crate::bootstrap::BootstrapRecord;
use crate::bootstrap::{consensus_of_tag, consensus_tag};
use crate::cluster_version::ClusterVersion;
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer, checksum};
use synod_consensus::{Protocol, StoreId};
use synod_transport::limits::STARTS_MAX;

/// The newest format version that this release reads and writes. Version 2 adds the version of the
/// cluster. Version 1 is used until the cluster is upgraded.
pub const IDENTITY_FORMAT_VERSION: u32 = 2;

/// The format version of directories whose cluster was never upgraded.
const FIRST_FORMAT_VERSION: u32 = 1;

/// The first bytes of the file.
const MAGIC: &[u8; 8] = b"SYNODIDN";

/// Magic, version, length, checksum.
const HEADER_BYTES: usize = 8 + 4 + 4 + 4;

/// The identity of a data directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// The store's id, drawn at random when the directory was first used.
    pub store: StoreId,
    /// The number of times that the store was started, this time included.
    pub incarnation: u64,
    /// The consensus protocol of its groups.
    pub consensus: Protocol,
    /// The node's name.
    pub name: String,
    /// The bootstrap record of its cluster; `None` before the bootstrap.
    pub bootstrap: Option<BootstrapRecord>,
    /// Whether the log has had the groups' first records. If it lacks them then, it was lost.
    pub installed: bool,
    /// The cluster's version, as far as the node has adopted it.
    pub cluster_version: ClusterVersion,
    /// The random numbers of the last starts, at most [`STARTS_MAX`], the newest first. They tell two
    /// copies of a directory apart that were started equally often. Format version 1 has none.
    pub starts: Vec<u64>,
}

/// Why bytes are not an identity.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum IdentityFormatError {
    /// The file does not begin like an identity file.
    #[error("it is not an identity file")]
    Magic,
    /// The file has another format version.
    #[error(
        "it has format version {0}, this release reads versions up to {IDENTITY_FORMAT_VERSION}"
    )]
    Version(u32),
    /// The cluster has a version that this release does not know.
    #[error(
        "the cluster has version {0}, this release supports versions up to {newest}",
        newest = ClusterVersion::NEWEST.number()
    )]
    ClusterVersion(u32),
    /// The checksum does not match: the file is damaged.
    #[error("its checksum does not match")]
    Checksum,
    /// The checksum matches, but the content is invalid.
    #[error("{0}")]
    Content(DecodeError),
}

impl From<DecodeError> for IdentityFormatError {
    fn from(error: DecodeError) -> Self {
        Self::Content(error)
    }
}

impl Identity {
    /// Encodes the file's content.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let body = self.encode_body();
        let mut out = Writer::with_capacity(HEADER_BYTES + body.len());
        let length = u32::try_from(body.len()).expect("names and records are bounded");
        out.raw(MAGIC).u32(self.format_version()).u32(length);
        out.u32(checksum(body.as_slice())).raw(body.as_slice());
        out.into_bytes()
    }

    fn format_version(&self) -> u32 {
        match self.cluster_version {
            ClusterVersion::V1 => FIRST_FORMAT_VERSION,
            _ => IDENTITY_FORMAT_VERSION,
        }
    }

    fn encode_body(&self) -> Writer {
        let mut body = Writer::new();
        body.u64(self.store.0).u64(self.incarnation).u8(consensus_tag(self.consensus));
        body.string(&self.name).bool(self.installed).bool(self.bootstrap.is_some());
        if let Some(record) = &self.bootstrap {
            body.bytes(&record.encode());
        }
        if self.format_version() > FIRST_FORMAT_VERSION {
            body.u32(self.cluster_version.number()).varint(self.starts.len() as u64);
            self.starts.iter().for_each(|start| {
                body.u64(*start);
            });
        }
        body
    }

    /// Decodes what [`Identity::encode`] returns.
    ///
    /// # Errors
    /// The bytes are not an identity that this release can read.
    pub fn decode(bytes: Bytes) -> Result<Self, IdentityFormatError> {
        let mut reader = Reader::new(bytes);
        if reader.take(MAGIC.len()).map_err(|_| IdentityFormatError::Magic)? != MAGIC[..] {
            return Err(IdentityFormatError::Magic);
        }
        let version = reader.u32()?;
        if !(FIRST_FORMAT_VERSION..=IDENTITY_FORMAT_VERSION).contains(&version) {
            return Err(IdentityFormatError::Version(version));
        }
        let length = usize::try_from(reader.u32()?).expect("usize has at least 32 bits here");
        let sum = reader.u32()?;
        let body = reader.take(length)?;
        if checksum(&body) != sum {
            return Err(IdentityFormatError::Checksum);
        }
        reader.finish()?;
        Self::decode_body(Reader::new(body), version)
    }

    fn decode_body(mut body: Reader, version: u32) -> Result<Self, IdentityFormatError> {
        let store = StoreId(body.u64()?);
        let incarnation = body.u64()?;
        let consensus = consensus_of_tag(body.u8()?)?;
        let name = body.string()?;
        let installed = body.bool()?;
        let bootstrapped = body.bool()?;
        let bootstrap =
            if bootstrapped { Some(BootstrapRecord::decode(body.bytes()?)?) } else { None };
        let number = if version > FIRST_FORMAT_VERSION { body.u32()? } else { 1 };
        let cluster_version =
            ClusterVersion::of_number(number).ok_or(IdentityFormatError::ClusterVersion(number))?;
        let starts =
            if version > FIRST_FORMAT_VERSION { read_starts(&mut body)? } else { Vec::new() };
        body.finish()?;
        if store == StoreId::NONE {
            return Err(DecodeError::Invalid("the store id is zero").into());
        }
        Ok(Self {
            store,
            incarnation,
            consensus,
            name,
            bootstrap,
            installed,
            cluster_version,
            starts,
        })
    }
}

fn read_starts(body: &mut Reader) -> Result<Vec<u64>, DecodeError> {
    let count = body.count_up_to("starts", STARTS_MAX)?;
    (0..count).map(|_| body.u64()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bootstrap::{BootstrapMember, RestoredFrom};
    use proptest::prelude::*;
    use synod_transport::ClusterId;

    pub(super) fn example(bootstrapped: bool) -> Identity {
        let member = BootstrapMember {
            name: "a".to_owned(),
            store: StoreId(7),
            peer_url: "http://127.0.0.1:2380".to_owned(),
        };
        let consensus = Protocol::Paxos;
        let record = BootstrapRecord {
            cluster: ClusterId(3),
            consensus,
            members: vec![member],
            cluster_version: ClusterVersion::V1,
            continues: ClusterId::NONE,
            absent: Vec::new(),
            restored_from: None,
            kind: synod_access::ClusterKind::Upgraded,
        };
        Identity {
            store: StoreId(7),
            incarnation: 4,
            consensus,
            name: "a".to_owned(),
            bootstrap: bootstrapped.then_some(record),
            installed: bootstrapped,
            cluster_version: ClusterVersion::V1,
            starts: Vec::new(),
        }
    }

    fn upgraded() -> Identity {
        Identity { cluster_version: ClusterVersion::V2, starts: vec![9, 8], ..example(true) }
    }

    /// Of a cluster that began with version 2, continues another one, and lacks a node.
    fn founded_with_version_2() -> Identity {
        let mut identity = upgraded();
        let record = identity.bootstrap.as_mut().unwrap();
        (record.cluster_version, record.continues) = (ClusterVersion::V2, ClusterId(5));
        record.absent = vec!["b".to_owned()];
        identity
    }

    /// Golden samples. They change only together with the format version.
    #[test]
    fn each_format_version_keeps_its_bytes() {
        let first = "53594e4f4449444e01000000410000004a97bcfb07000000000000000400000000000000010161\
                     01012b01030000000000000001010161070000000000000015687474703a2f2f3132372e302e30\
                     2e313a32333830";
        let second = "53594e4f4449444e0200000056000000bef7f52207000000000000000400000000000000010161\
                      01012b01030000000000000001010161070000000000000015687474703a2f2f3132372e302e30\
                      2e313a32333830020000000209000000000000000800000000000000";
        assert_eq!(hex::encode(example(true).encode()), first);
        assert_eq!(hex::encode(upgraded().encode()), second);
        let record = founded_with_version_2().bootstrap.unwrap().encode();
        let second_record = "020300000000000000010101610700000000000000\
                             15687474703a2f2f3132372e302e302e313a32333830020000000500000000000000010162";
        assert_eq!(hex::encode(record), second_record);
        let restored = BootstrapRecord {
            cluster_version: ClusterVersion::V3,
            restored_from: Some(RestoredFrom { backup: 0xb0, cluster: ClusterId(2) }),
            ..example(true).bootstrap.unwrap()
        };
        let third_record = "030300000000000000010101610700000000000000\
                            15687474703a2f2f3132372e302e302e313a3233383003000000000000000000000000\
                            01b0000000000000000200000000000000";
        assert_eq!(hex::encode(restored.encode()), third_record);
        let for_tests = BootstrapRecord {
            cluster_version: ClusterVersion::V4,
            kind: synod_access::ClusterKind::Test,
            ..example(true).bootstrap.unwrap()
        };
        let fourth_record = "040300000000000000010101610700000000000000\
                             15687474703a2f2f3132372e302e302e313a32333830040000000000000000000000000002";
        assert_eq!(hex::encode(for_tests.encode()), fourth_record);
    }

    #[test]
    fn a_cluster_version_of_a_later_release_is_named() {
        let mut body = upgraded().encode_body().into_bytes().to_vec();
        let version_at = body.len() - (4 + 1 + 2 * 8);
        body[version_at] = 9;
        let decoded = Identity::decode_body(Reader::new(Bytes::from(body)), 2);
        assert_eq!(decoded, Err(IdentityFormatError::ClusterVersion(9)));
    }

    #[test]
    fn an_identity_survives_a_round_trip() {
        for identity in [example(false), example(true), upgraded(), founded_with_version_2()] {
            assert_eq!(Identity::decode(identity.encode()), Ok(identity));
        }
    }

    #[test]
    fn every_changed_or_missing_byte_is_noticed() {
        for raw in [example(true), upgraded()].map(|identity| identity.encode().to_vec()) {
            for at in 0..raw.len() {
                for bit in 0..8 {
                    let mut changed = raw.clone();
                    changed[at] ^= 1 << bit;
                    assert!(Identity::decode(Bytes::from(changed)).is_err(), "byte {at} bit {bit}");
                }
                assert!(Identity::decode(Bytes::from(raw[..at].to_vec())).is_err(), "cut at {at}");
            }
        }
    }

    #[test]
    fn another_version_is_named() {
        let mut raw = example(false).encode().to_vec();
        raw[8] = 9;
        let error = Identity::decode(Bytes::from(raw)).unwrap_err();
        assert_eq!(error, IdentityFormatError::Version(9));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(raw: Vec<u8>) {
            let _ = Identity::decode(Bytes::from(raw));
        }
    }
}
