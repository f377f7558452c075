//! Encrypts the bytes of objects with AES-256-GCM, in blocks, so that a range needs only its own.
//!
//! Each object has a key of its own, which HKDF-SHA-256 derives from a master key or a customer's key and a random salt. A sealed
//! block is its nonce, its ciphertext and its tag, and fills one block of a chunk. Its part and position are authenticated.

use crate::{Decision, Entry, Error, Object, Refusal, Settings, State, keys};
use bytes::Bytes;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, MAX_TAG_LEN, NONCE_LEN, Nonce, UnboundKey};
use ring::{hkdf, hmac};
use std::fmt;
use std::ops::Range;
use synod_chunk_store::BLOCK_BYTES;

const OVERHEAD_BYTES: usize = NONCE_LEN + MAX_TAG_LEN;

/// The number of a client's bytes in a sealed block.
pub const PLAIN_BLOCK_BYTES: usize = BLOCK_BYTES - OVERHEAD_BYTES;

/// A master key, or a customer's key.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(pub [u8; 32]);

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key")
    }
}

/// How a client wants its object encrypted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Encryption {
    /// As the bucket says.
    #[default]
    Default,
    /// With the master key.
    Master,
    /// With this key, which is not stored.
    Customer(Key),
}

/// What is stored to derive an object's key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Envelope {
    /// Whether a client must bring the key.
    pub is_of_customer: bool,
    /// The [id](Key::id) of a master key. For a customer's key, a value that verifies it for this object alone.
    pub key_id: u64,
    pub(crate) salt: [u8; 16],
}

impl Envelope {
    /// The id of the master key that it needs.
    pub(crate) fn master_key_id(self) -> Option<u64> {
        (!self.is_of_customer).then_some(self.key_id)
    }
}

impl Key {
    /// Identifies a master key, and does not reveal it.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id_with(&[])
    }

    fn id_with(&self, salt: &[u8]) -> u64 {
        u64::from_be_bytes(
            *self.derive(salt, b"synod key id").first_chunk().expect("it has 32 bytes"),
        )
    }

    fn derive(&self, salt: &[u8], purpose: &[u8]) -> [u8; 32] {
        let (secret, mut derived) =
            (hkdf::Salt::new(hkdf::HKDF_SHA256, salt).extract(&self.0), [0; 32]);
        let filled =
            secret.expand(&[purpose], hkdf::HKDF_SHA256).and_then(|it| it.fill(&mut derived));
        filled.expect("the length is that of the hash");
        derived
    }

    /// The envelope of a new object. `salt` is random.
    #[must_use]
    pub fn envelope(&self, is_of_customer: bool, salt: [u8; 16]) -> Envelope {
        let key_id = if is_of_customer { self.id_with(&salt) } else { self.id() };
        Envelope { is_of_customer, key_id, salt }
    }

    /// The cipher of an object; `None` if its envelope is that of another key.
    #[must_use]
    pub fn cipher(&self, envelope: &Envelope) -> Option<Cipher> {
        (self.envelope(envelope.is_of_customer, envelope.salt) == *envelope).then(|| {
            let key =
                UnboundKey::new(&AES_256_GCM, &self.derive(&envelope.salt, b"synod object key"));
            let etag_key = || {
                hmac::Key::new(hmac::HMAC_SHA256, &self.derive(&envelope.salt, b"synod etag key"))
            };
            Cipher {
                key: Box::new(LessSafeKey::new(key.expect("the length is that of AES-256"))),
                etag_key: envelope.is_of_customer.then(|| Box::new(etag_key())),
            }
        })
    }
}

/// Seals and opens the blocks of one object.
#[derive(Clone, Debug)]
pub struct Cipher {
    key: Box<LessSafeKey>,
    etag_key: Option<Box<hmac::Key>>,
}

/// The place of a block, which its tag covers.
fn place(part: u16, index: u32) -> Aad<[u8; 6]> {
    let ([a, b], [c, d, e, f]) = (part.to_be_bytes(), index.to_be_bytes());
    Aad::from([a, b, c, d, e, f])
}

impl Cipher {
    /// Seals the bytes of a piece from the start of the block `first` on. `attempt` is random, and the same for the whole piece:
    /// a part can be uploaded again, and no nonce may be used twice.
    pub fn seal(
        &self,
        (part, first): (u16, u32),
        attempt: [u8; 8],
        plain: &[u8],
        mut write: impl FnMut(&[u8]),
    ) {
        let mut block = Vec::with_capacity(plain.len().min(PLAIN_BLOCK_BYTES));
        for (index, bytes) in (first..).zip(plain.chunks(PLAIN_BLOCK_BYTES)) {
            let mut nonce = [0; NONCE_LEN];
            nonce[..8].copy_from_slice(&attempt);
            nonce[8..].copy_from_slice(&index.to_be_bytes());
            block.clear();
            block.extend_from_slice(bytes);
            let unique = Nonce::assume_unique_for_key(nonce);
            let tag = self.key.seal_in_place_separate_tag(unique, place(part, index), &mut block);
            [&nonce, &block[..], tag.expect("a block is short").as_ref()]
                .into_iter()
                .for_each(&mut write);
        }
    }

    /// Opens whole blocks from `first` on; `None` if one was changed or moved.
    #[must_use]
    pub fn open(&self, (part, first): (u16, u32), sealed: &[u8]) -> Option<Bytes> {
        let mut plain = Vec::with_capacity(sealed.len());
        for (index, block) in (first..).zip(sealed.chunks(BLOCK_BYTES)) {
            let ((nonce, rest), start) = (block.split_first_chunk()?, plain.len());
            plain.extend_from_slice(rest);
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let length =
                self.key.open_in_place(nonce, place(part, index), &mut plain[start..]).ok()?.len();
            plain.truncate(start + length);
        }
        Some(plain.into())
    }

    /// What the ETag shows of an MD5. As in S3, listings do not reveal that of an object with a customer's key.
    #[must_use]
    pub fn shown_md5(&self, md5: [u8; 16]) -> [u8; 16] {
        self.etag_key.as_ref().map_or(md5, |key| crate::md5(hmac::sign(key, &md5).as_ref()))
    }
}

/// The size of a piece once it is sealed.
#[must_use]
pub fn sealed_size(size: u64) -> u64 {
    size.saturating_add(size.div_ceil(PLAIN_BLOCK_BYTES as u64) * OVERHEAD_BYTES as u64)
}

/// The sealed blocks that have a range of a piece of this size.
#[must_use]
pub fn sealed_range(range: &Range<u64>, size: u64) -> Range<u64> {
    let (plain, sealed) = (PLAIN_BLOCK_BYTES as u64, BLOCK_BYTES as u64);
    range.start / plain * sealed..(range.end.div_ceil(plain) * sealed).min(sealed_size(size))
}

impl Settings {
    /// Refuses bytes that are not encrypted, if the bucket encrypts by default.
    pub(crate) fn check_encrypted(&self, object: &Object) -> Result<(), Refusal> {
        let is_plain = object.size > 0 && object.properties.envelope.is_none();
        if self.encrypts && is_plain { Err(Refusal::NotEncrypted) } else { Ok(()) }
    }
}

impl State {
    /// The id of the master key that new objects last got.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn master_key_id(&self) -> Result<Option<u64>, Error> {
        let found = self.find(Bytes::from_static(keys::MASTER_KEY))?;
        Ok(found.and_then(|it| it.value.first_chunk().copied()).map(u64::from_le_bytes))
    }

    /// Records the master key that new objects get. `may_replace` decides on the id of another one.
    ///
    /// # Errors
    /// [`Refusal::OtherMasterKey`].
    pub fn use_master_key(
        &self,
        id: u64,
        may_replace: impl Fn(u64) -> bool,
    ) -> Result<Decision<()>, Error> {
        match self.master_key_id()? {
            Some(old) if old == id => Ok(Decision::Done(())),
            Some(old) if !may_replace(old) => Err(Refusal::OtherMasterKey(old).into()),
            _ => {
                let value = Bytes::copy_from_slice(&id.to_le_bytes());
                Ok(Decision::Propose(
                    Entry::putting(self, Bytes::from_static(keys::MASTER_KEY), value),
                    (),
                ))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sealed(cipher: &Cipher, plain: &[u8]) -> Vec<u8> {
        let mut sealed = Vec::new();
        cipher.seal((1, 0), [9; 8], plain, |bytes| sealed.extend_from_slice(bytes));
        sealed
    }

    #[test]
    fn only_the_key_of_an_envelope_opens_it() {
        for is_of_customer in [false, true] {
            let envelope = Key([1; 32]).envelope(is_of_customer, [2; 16]);
            assert!(
                Key([1; 32]).cipher(&envelope).is_some()
                    && Key([3; 32]).cipher(&envelope).is_none()
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn a_range_opens_only_unchanged_and_in_its_place(
            size in 1..3 * BLOCK_BYTES, ends: [prop::sample::Index; 2], flipped: prop::sample::Index,
        ) {
            let cipher = Key([1; 32]).cipher(&Key([1; 32]).envelope(false, [2; 16])).unwrap();
            let plain: Vec<u8> = (0..size).map(|it| (it % 251) as u8).collect();
            let all = sealed(&cipher, &plain);
            prop_assert_eq!(all.len() as u64, sealed_size(size as u64));
            let start = ends[0].index(size);
            let end = start + 1 + ends[1].index(size - start);
            let range = sealed_range(&(start as u64..end as u64), size as u64);
            let (mut blocks, first) = (all[range.start as usize..range.end as usize].to_vec(), start / PLAIN_BLOCK_BYTES);
            let opened = cipher.open((1, first as u32), &blocks).unwrap();
            prop_assert_eq!(&opened[start % PLAIN_BLOCK_BYTES..][..end - start], &plain[start..end]);
            prop_assert_eq!((cipher.open((2, first as u32), &blocks), cipher.open((1, first as u32 + 1), &blocks)), (None, None));
            *flipped.get_mut(&mut blocks) ^= 1;
            prop_assert_eq!(cipher.open((1, first as u32), &blocks), None);
        }
    }
}
