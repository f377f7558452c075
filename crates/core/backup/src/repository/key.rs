//! The recovery key, and the encryption of everything in a store.

use crate::chunk::bytes_of;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce};
use ring::hkdf::{HKDF_SHA256, Salt};
use ring::hmac;
use ring::rand::{SystemRandom, generate};
use std::fmt;
use std::io::Read;

/// The first byte of every object. Manifests in directories have the other numbers.
const FORMAT: u8 = 8;

/// The format, the id of the key, and the salt.
const HEADER_BYTES: usize = 1 + 8 + 32;

/// The most that is decompressed of a point and of a chunk, in bytes. Anyone can seal an object with the public key. A point has
/// some KiB, and the longest chunks list those of a run, with about 200 MB for a terabyte.
const POINT_BYTES_MAX: u64 = 256 << 20;
const CHUNK_BYTES_MAX: usize = 2 << 30;

/// zstd's fastest regular level, which passes over incompressible data quickly.
const COMPRESSION_LEVEL: i32 = 1;

/// The secret that backups are encrypted with.
#[derive(Clone, PartialEq, Eq)]
pub struct RecoveryKey(pub [u8; 32]);

/// Why an object cannot be decrypted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Unreadable {
    OtherFormat,
    OtherKey(u64),
    Changed,
}

impl fmt::Debug for RecoveryKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RecoveryKey({:016x})", self.id())
    }
}

pub(crate) fn random() -> [u8; 32] {
    generate(&SystemRandom::new()).expect("the operating system has random numbers").expose()
}

impl RecoveryKey {
    /// Seals a backup that is not encrypted, and that therefore has no secrets.
    pub(crate) const PUBLIC: Self = Self([0; 32]);

    /// Draws a new key.
    #[must_use]
    pub fn generate() -> Self {
        Self(random())
    }

    /// Reads 64 hexadecimal digits. Dashes and white space between them mean nothing.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits: String = text.chars().filter(|it| *it != '-' && !it.is_whitespace()).collect();
        bytes_of(&digits).filter(|_| digits.len() == 64).map(Self)
    }

    /// The key as people keep it.
    #[must_use]
    pub fn reveal(&self) -> String {
        self.0.chunks(4).map(hex::encode).collect::<Vec<_>>().join("-")
    }

    /// Tells keys apart, and is no secret.
    #[must_use]
    pub fn id(&self) -> u64 {
        u64::from_be_bytes(self.mac(b"synod backup key id", &[]))
    }

    /// A hash with which the store cannot confirm a guess of the content.
    pub(super) fn digest(&self, content: &[u8]) -> [u8; 24] {
        self.mac(b"synod backup digest", content)
    }

    fn mac<const N: usize>(&self, purpose: &[u8], content: &[u8]) -> [u8; N] {
        let (secret, info) = (Salt::new(HKDF_SHA256, &[]).extract(&self.0), [purpose]);
        let key = secret.expand(&info, hmac::HMAC_SHA256).expect("a key is short");
        *hmac::sign(&key.into(), content).as_ref().first_chunk().expect("SHA-256 has 32 bytes")
    }

    /// Each salt gives a key that encrypts once, so the nonce can be constant.
    fn cipher(&self, header: &[u8]) -> (LessSafeKey, Nonce) {
        let secret = Salt::new(HKDF_SHA256, header).extract(&self.0);
        let key = secret.expand(&[b"synod backup object"], &AES_256_GCM).expect("a key is short");
        (LessSafeKey::new(key.into()), Nonce::assume_unique_for_key([0; 12]))
    }

    /// Compresses and encrypts. The result opens only under the same name.
    pub(super) fn seal(&self, name: &str, content: &[u8]) -> Vec<u8> {
        let header = [&[FORMAT][..], &self.id().to_be_bytes(), &random()].concat();
        let mut body =
            zstd::bulk::compress(content, COMPRESSION_LEVEL).expect("the level is valid");
        let (key, nonce) = self.cipher(&header);
        let tag = key.seal_in_place_separate_tag(nonce, Aad::from(name), &mut body);
        [&header, &body, tag.expect("an object is far below 64 GiB").as_ref()].concat()
    }

    pub(super) fn open(&self, name: &str, mut sealed: Vec<u8>) -> Result<Vec<u8>, Unreadable> {
        let decoder = zstd::Decoder::with_buffer(self.decrypt(name, &mut sealed)?);
        let mut content = Vec::new();
        let read = decoder.and_then(|it| it.take(POINT_BYTES_MAX).read_to_end(&mut content));
        read.map(|_| content).map_err(|_| Unreadable::Changed)
    }

    /// Opens an object whose content must have a known length. That saves the decoder's window and the copies of a growing
    /// buffer, which together are larger than the content.
    pub(super) fn open_exact(
        &self,
        name: &str,
        mut sealed: Vec<u8>,
        length: usize,
    ) -> Result<Vec<u8>, Unreadable> {
        if length > CHUNK_BYTES_MAX {
            return Err(Unreadable::Changed);
        }
        let content = zstd::bulk::decompress(self.decrypt(name, &mut sealed)?, length).ok();
        content.filter(|content| content.len() == length).ok_or(Unreadable::Changed)
    }

    /// Decrypts in place, and returns the compressed content.
    fn decrypt<'a>(&self, name: &str, sealed: &'a mut [u8]) -> Result<&'a [u8], Unreadable> {
        let (header, body) =
            sealed.split_at_mut_checked(HEADER_BYTES).ok_or(Unreadable::Changed)?;
        let id = u64::from_be_bytes(*header[1..].first_chunk().expect("the header is longer"));
        if header[0] != FORMAT {
            return Err(Unreadable::OtherFormat);
        }
        if id != self.id() {
            return Err(Unreadable::OtherKey(id));
        }
        let (key, nonce) = self.cipher(header);
        let body =
            key.open_in_place(nonce, Aad::from(name), body).map_err(|_| Unreadable::Changed)?;
        Ok(body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_of_another_length_than_expected_does_not_open() {
        let key = RecoveryKey([1; 32]);
        let open = |length| key.open_exact("a", key.seal("a", b"content"), length);
        assert_eq!(open(7).unwrap(), b"content");
        assert_eq!([open(6), open(8)], [Err(Unreadable::Changed), Err(Unreadable::Changed)]);
    }

    #[test]
    fn an_object_opens_only_unchanged_with_its_key_and_name() {
        let key = RecoveryKey([1; 32]);
        let sealed = key.seal("a", b"content");
        assert_eq!(key.open("a", sealed.clone()).unwrap(), b"content");
        assert_eq!(key.open("b", sealed.clone()), Err(Unreadable::Changed));
        assert_eq!(
            RecoveryKey([2; 32]).open("a", sealed.clone()),
            Err(Unreadable::OtherKey(key.id()))
        );
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert!(
                key.open("a", changed).is_err() && key.open("a", sealed[..at].to_vec()).is_err()
            );
        }
    }

    #[test]
    fn a_key_is_read_as_people_copy_it() {
        let key = RecoveryKey([0xab; 32]);
        let text = key.reveal();
        for copy in [
            text.to_uppercase(),
            text.replace('-', ""),
            format!(" {}\r\n", text.replace('-', "\n")),
        ] {
            assert_eq!(RecoveryKey::parse(&copy), Some(key.clone()));
        }
        for wrong in [&text[1..], &format!("{text}0"), &"é".repeat(32), ""] {
            assert_eq!(RecoveryKey::parse(wrong), None);
        }
    }
}
