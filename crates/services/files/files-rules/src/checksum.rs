//! The hashes and checksums of objects and parts.

use bytes::Bytes;
use crc_fast::CrcAlgorithm;
use md5::{Digest as _, Md5};
use ring::digest;
use std::fmt;

/// An algorithm that a client may choose.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Algorithm {
    /// CRC-32 as in zlib.
    Crc32 = 1,
    /// CRC-32C.
    Crc32c = 2,
    /// CRC-64/NVME. Every object has one.
    Crc64Nvme = 3,
    /// SHA-1.
    Sha1 = 4,
    /// SHA-256.
    Sha256 = 5,
}

impl Algorithm {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::Crc32, Self::Crc32c, Self::Crc64Nvme, Self::Sha1, Self::Sha256];

    /// The size of a checksum.
    #[must_use]
    pub const fn bytes(self) -> usize {
        match self {
            Self::Crc32 | Self::Crc32c => 4,
            Self::Crc64Nvme => 8,
            Self::Sha1 => 20,
            Self::Sha256 => 32,
        }
    }

    /// Whether the checksums of parts can be combined into that of the whole.
    #[must_use]
    pub const fn is_crc(self) -> bool {
        self.crc().is_some()
    }

    const fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Self::Crc32 => Some(CrcAlgorithm::Crc32IsoHdlc),
            Self::Crc32c => Some(CrcAlgorithm::Crc32Iscsi),
            Self::Crc64Nvme => Some(CrcAlgorithm::Crc64Nvme),
            Self::Sha1 | Self::Sha256 => None,
        }
    }
}

/// The result of an algorithm.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Checksum {
    /// The algorithm.
    pub algorithm: Algorithm,
    /// [`Algorithm::bytes`] bytes; a CRC is big-endian.
    pub value: Bytes,
}

impl Checksum {
    /// The checksum of some bytes.
    #[must_use]
    pub fn of(algorithm: Algorithm, bytes: &[u8]) -> Self {
        let mut hasher = ChecksumHasher::new(algorithm);
        hasher.update(bytes);
        hasher.finish()
    }

    /// A CRC as a checksum.
    #[must_use]
    pub fn of_crc(algorithm: Algorithm, crc: u64) -> Self {
        let bytes = crc.to_be_bytes();
        let value = Bytes::copy_from_slice(&bytes[bytes.len().saturating_sub(algorithm.bytes())..]);
        Self { algorithm, value }
    }

    /// The value of a CRC.
    #[must_use]
    pub fn crc(&self) -> u64 {
        self.value.iter().fold(0, |crc, byte| crc << 8 | u64::from(*byte))
    }

    /// The CRC of an object, from those of its parts and their sizes; `None` for other algorithms.
    pub(crate) fn combined(algorithm: Algorithm, parts: &[(Self, u64)]) -> Option<Self> {
        let (kind, ((first, _), rest)) = (algorithm.crc()?, parts.split_first()?);
        let join = |crc, (part, size): &(Self, u64)| {
            crc_fast::checksum_combine(kind, crc, part.crc(), *size)
        };
        Some(Self::of_crc(
            algorithm,
            rest.iter().filter(|(_, size)| *size > 0).fold(first.crc(), join),
        ))
    }
}

/// What the checksum of a multipart upload covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChecksumType {
    /// The object's bytes. For several parts, only CRCs can.
    FullObject = 1,
    /// The checksums of the parts.
    Composite = 2,
}

/// Computes one checksum.
#[derive(Clone)]
pub struct ChecksumHasher(Algorithm, Engine);

#[derive(Clone)]
enum Engine {
    Crc(Box<crc_fast::Digest>),
    Sha(Box<digest::Context>),
}

impl fmt::Debug for ChecksumHasher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ChecksumHasher({:?})", self.0)
    }
}

impl ChecksumHasher {
    /// A hasher that has seen nothing.
    #[must_use]
    pub fn new(algorithm: Algorithm) -> Self {
        let sha = match algorithm {
            Algorithm::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            _ => &digest::SHA256,
        };
        let engine = match algorithm.crc() {
            Some(crc) => Engine::Crc(Box::new(crc_fast::Digest::new(crc))),
            None => Engine::Sha(Box::new(digest::Context::new(sha))),
        };
        Self(algorithm, engine)
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        match &mut self.1 {
            Engine::Crc(crc) => crc.update(bytes),
            Engine::Sha(sha) => sha.update(bytes),
        }
    }

    /// The checksum of all bytes.
    #[must_use]
    pub fn finish(self) -> Checksum {
        match self.1 {
            Engine::Crc(crc) => Checksum::of_crc(self.0, crc_fast::Digest::finalize(&crc)),
            Engine::Sha(sha) => {
                Checksum { algorithm: self.0, value: Bytes::copy_from_slice(sha.finish().as_ref()) }
            }
        }
    }
}

/// What is known of the bytes of a put or a part.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Digests {
    /// Their number.
    pub size: u64,
    /// Their MD5, which is the ETag.
    pub md5: [u8; 16],
    /// CRC-64/NVME first, then those that were asked for.
    pub checksums: Vec<Checksum>,
    /// If the bytes are stored encrypted: the CRC-64/NVME of what is stored.
    pub sealed_crc64: Option<u64>,
}

impl Digests {
    /// The checksum of an algorithm, if it was computed.
    #[must_use]
    pub fn checksum(&self, algorithm: Algorithm) -> Option<&Checksum> {
        self.checksums.iter().find(|it| it.algorithm == algorithm)
    }

    /// The CRC-64/NVME.
    #[must_use]
    pub fn crc64(&self) -> u64 {
        self.checksum(Algorithm::Crc64Nvme).map_or(0, Checksum::crc)
    }

    /// The number of bytes that are stored.
    #[must_use]
    pub fn stored_size(&self) -> u64 {
        if self.sealed_crc64.is_some() { crate::sealed_size(self.size) } else { self.size }
    }

    /// Their CRC-64/NVME.
    #[must_use]
    pub fn stored_crc64(&self) -> u64 {
        self.sealed_crc64.unwrap_or_else(|| self.crc64())
    }
}

/// Computes [`Digests`].
#[derive(Clone, Debug)]
pub struct Hasher {
    size: u64,
    md5: Md5,
    checksums: Vec<ChecksumHasher>,
}

impl Hasher {
    /// Computes MD5, CRC-64/NVME and these algorithms, each once.
    #[must_use]
    pub fn new(algorithms: impl IntoIterator<Item = Algorithm>) -> Self {
        let mut checksums = vec![ChecksumHasher::new(Algorithm::Crc64Nvme)];
        for algorithm in algorithms {
            if checksums.iter().all(|it| it.0 != algorithm) {
                checksums.push(ChecksumHasher::new(algorithm));
            }
        }
        Self { size: 0, md5: Md5::new(), checksums }
    }

    /// Adds the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        self.md5.update(bytes);
        self.checksums.iter_mut().for_each(|it| it.update(bytes));
    }

    /// The digests of all bytes.
    #[must_use]
    pub fn finish(self) -> Digests {
        let checksums = self.checksums.into_iter().map(ChecksumHasher::finish).collect();
        Digests { size: self.size, md5: self.md5.finalize().into(), checksums, sealed_crc64: None }
    }
}

/// The MD5 of some bytes.
#[must_use]
pub fn md5(bytes: &[u8]) -> [u8; 16] {
    Md5::digest(bytes).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_crcs_have_their_published_check_values() {
        let check = |algorithm| Checksum::of(algorithm, b"123456789").crc();
        assert_eq!(check(Algorithm::Crc32), 0xcbf4_3926);
        assert_eq!(check(Algorithm::Crc32c), 0xe306_9283);
        assert_eq!(check(Algorithm::Crc64Nvme), 0xae8b_1486_0a79_9888);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn the_crcs_of_parts_combine_to_that_of_the_whole(parts in prop::collection::vec(any::<Vec<u8>>(), 1..4)) {
            for algorithm in Algorithm::ALL {
                let of = |part: &Vec<u8>| (Checksum::of(algorithm, part), part.len() as u64);
                let combined = Checksum::combined(algorithm, &parts.iter().map(of).collect::<Vec<_>>());
                let whole = algorithm.is_crc().then(|| Checksum::of(algorithm, &parts.concat()));
                prop_assert_eq!(combined, whole);
            }
        }
    }
}
