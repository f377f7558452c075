//! Encrypts the chosen secret of an access key with the cluster's [`MasterSecret`].
//!
//! Backups have the records of keys, but not the master secret. So a chosen secret leaves the cluster no more than a derived
//! one does.

use crate::records::read_array;
use crate::{KeySecret, MasterSecret};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use std::fmt;
use synod_codec::{DecodeError, Reader, Writer};
use synod_contract::access_key::CHOSEN_BYTES_MAX;

/// Poly1305's tag.
const TAG_BYTES: usize = 16;
/// A secret is padded with zero bytes, which hides its length.
const CIPHERTEXT_BYTES: usize = CHOSEN_BYTES_MAX + TAG_BYTES;

/// See the module's documentation.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct SealedSecret {
    nonce: [u8; NONCE_LEN],
    ciphertext: [u8; CIPHERTEXT_BYTES],
}

impl fmt::Debug for SealedSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SealedSecret(..)")
    }
}

impl SealedSecret {
    /// Encrypts a secret that has passed `check_chosen_secret`.
    pub(crate) fn seal(master: &MasterSecret, id: &str, secret: &KeySecret) -> Self {
        // An id may get another secret later, which must not get the same nonce.
        let nonce = master.derive(&format!("nonce of {id} {}", secret.reveal()));
        let mut buffer = secret.reveal().as_bytes().to_vec();
        assert!(buffer.len() <= CHOSEN_BYTES_MAX, "the secret was checked");
        buffer.resize(CHOSEN_BYTES_MAX, 0);
        cipher(master, id)
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::empty(),
                &mut buffer,
            )
            .expect("only gigabytes are too long");
        Self { nonce, ciphertext: buffer.try_into().expect("sealing adds only the tag") }
    }

    /// Decrypts the secret; `None` if it was sealed with another master secret, or for another id.
    pub(crate) fn open(&self, master: &MasterSecret, id: &str) -> Option<KeySecret> {
        let nonce = Nonce::assume_unique_for_key(self.nonce);
        let mut buffer = self.ciphertext;
        let padded = cipher(master, id).open_in_place(nonce, Aad::empty(), &mut buffer).ok()?;
        let secret = str::from_utf8(padded).ok()?.trim_end_matches('\0');
        Some(KeySecret::new(secret.to_owned()))
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.raw(&self.nonce).raw(&self.ciphertext);
    }

    pub(crate) fn read(fields: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Self { nonce: read_array(fields)?, ciphertext: read_array(fields)? })
    }
}

/// No id has a space, so this key is no access key's secret.
fn cipher(master: &MasterSecret, id: &str) -> LessSafeKey {
    let key: [u8; 32] = master.derive(&format!("sealing key of {id}"));
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &key).expect("ChaCha20 takes 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::digest::{SHA256, digest};

    const MASTER: MasterSecret = MasterSecret([7; 32]);

    fn seal(secret: &str) -> SealedSecret {
        SealedSecret::seal(&MASTER, "minioadmin", &KeySecret::new(secret.to_owned()))
    }

    #[test]
    fn a_secret_opens_only_with_its_master_secret_and_id() {
        for secret in ["x", "päß wörd/+", &"x".repeat(CHOSEN_BYTES_MAX)] {
            let sealed = seal(secret);
            assert_eq!(sealed.open(&MASTER, "minioadmin").unwrap().reveal(), secret);
            assert_eq!(sealed.open(&MASTER, "other"), None);
            assert_eq!(sealed.open(&MasterSecret([8; 32]), "minioadmin"), None);
        }
        assert_ne!(seal("one").nonce, seal("two").nonce);
    }

    /// Stored keys stop working if this changes. The value is from Python's `cryptography`.
    #[test]
    fn a_sealed_secret_keeps_its_format() {
        let mut out = Writer::new();
        seal("secret").write(&mut out);
        let checksum = digest(&SHA256, &out.into_vec());
        assert_eq!(checksum.as_ref()[..8], [199, 222, 137, 139, 113, 9, 61, 166]);
    }
}
