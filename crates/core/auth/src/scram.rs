//! The keys with which a server checks a login by SCRAM (RFC 5802), for SHA-256 and SHA-512.

use bytes::Bytes;
use ring::{digest, hmac, pbkdf2};
use std::fmt;
use std::num::NonZeroU32;
use synod_codec::{DecodeError, Reader, Writer};

/// Takes a few milliseconds, which a node can afford for each login that it does not remember.
pub(crate) const ITERATIONS: u32 = 16_384;
/// What a guess must cost at least.
const ITERATIONS_MIN: u32 = 4096;
const ITERATIONS_MAX: u32 = 10_000_000;

/// The hash function of a mechanism of SCRAM.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScramHash {
    /// That of SCRAM-SHA-256.
    Sha256,
    /// That of SCRAM-SHA-512.
    Sha512,
}

impl ScramHash {
    fn hmac(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn pbkdf2(self) -> pbkdf2::Algorithm {
        match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        }
    }

    fn output_bytes(self) -> usize {
        self.hmac().digest_algorithm().output_len()
    }

    fn digest(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.hmac().digest_algorithm(), bytes).as_ref().to_vec()
    }

    fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac(), key), message).as_ref().to_vec()
    }

    /// The `SaltedPassword` of RFC 5802.
    fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let iterations = NonZeroU32::new(iterations).expect("it is checked when it is read");
        let mut salted = vec![0; self.output_bytes()];
        pbkdf2::derive(self.pbkdf2(), iterations, salt, password.as_bytes(), &mut salted);
        salted
    }
}

/// The keys of one password for one hash function.
#[derive(Clone, PartialEq, Eq)]
pub struct Scram {
    hash: ScramHash,
    iterations: u32,
    salt: Bytes,
    stored_key: Bytes,
    server_key: Bytes,
}

impl fmt::Debug for Scram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Scram(..)")
    }
}

impl Scram {
    /// How often the client must hash its password.
    #[must_use]
    pub fn iterations(&self) -> u32 {
        self.iterations
    }

    /// The salt of that hash.
    #[must_use]
    pub fn salt(&self) -> &[u8] {
        &self.salt
    }

    /// Checks a client's proof of `signed`, the `AuthMessage` of RFC 5802. If it is right, returns the server's signature.
    #[must_use]
    pub fn check_proof(&self, signed: &[u8], proof: &[u8]) -> Option<Vec<u8>> {
        if proof.len() != self.hash.output_bytes() {
            return None;
        }
        let signature = self.hash.sign(&self.stored_key, signed);
        let client_key: Vec<u8> =
            proof.iter().zip(signature).map(|(one, other)| one ^ other).collect();
        // The client cannot choose the bytes of this hash, so the time of the comparison tells it nothing.
        let is_right = self.stored_key == self.hash.digest(&client_key);
        is_right.then(|| self.hash.sign(&self.server_key, signed))
    }

    /// Keys that no password matches.
    pub(crate) fn of_nobody(hash: ScramHash, salt: &[u8]) -> Self {
        let salt = Bytes::copy_from_slice(salt);
        let zeros = Bytes::from(vec![0; hash.output_bytes()]);
        Self { hash, iterations: ITERATIONS, salt, stored_key: zeros.clone(), server_key: zeros }
    }

    pub(crate) fn of(hash: ScramHash, password: &str, salt: &[u8], iterations: u32) -> Self {
        let salted = hash.salted(password, salt, iterations);
        let stored_key = hash.digest(&hash.sign(&salted, b"Client Key")).into();
        let server_key = hash.sign(&salted, b"Server Key").into();
        Self { hash, iterations, salt: Bytes::copy_from_slice(salt), stored_key, server_key }
    }

    pub(crate) fn verify(&self, password: &str) -> bool {
        let salted = self.hash.salted(password, &self.salt, self.iterations);
        let salted = hmac::Key::new(self.hash.hmac(), &salted);
        hmac::verify(&salted, b"Server Key", &self.server_key).is_ok()
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.varint(u64::from(self.iterations)).bytes(&self.salt);
        out.raw(&self.stored_key).raw(&self.server_key);
    }

    pub(crate) fn read(hash: ScramHash, fields: &mut Reader) -> Result<Self, DecodeError> {
        let iterations = fields.varint()?;
        let known = u32::try_from(iterations).ok();
        let known = known.filter(|count| (ITERATIONS_MIN..=ITERATIONS_MAX).contains(count));
        Ok(Self {
            hash,
            iterations: known.ok_or(DecodeError::OverLimit("iterations", iterations))?,
            salt: fields.bytes()?,
            stored_key: fields.take(hash.output_bytes())?,
            server_key: fields.take(hash.output_bytes())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    /// The exchange in RFC 7677.
    const SIGNED: &str = "n=user,r=rOprNGfwEbeRWgbNEkqO,\
                          r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                          s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,\
                          r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

    fn check_exchange(hash: ScramHash, proof: &str, signature: &str) {
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap();
        let scram = Scram::of(hash, "pencil", &salt, 4096);
        let proof = STANDARD.decode(proof).unwrap();
        let signed = SIGNED.as_bytes();
        assert_eq!(STANDARD.encode(scram.check_proof(signed, &proof).unwrap()), signature);
        assert_eq!(scram.check_proof(&signed[1..], &proof), None);
        assert_eq!(scram.check_proof(signed, &[&proof[..], &[0]].concat()), None);
    }

    #[test]
    fn the_keys_for_sha256_are_those_of_rfc_7677() {
        check_exchange(
            ScramHash::Sha256,
            "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
            "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
        );
    }

    /// The values are from Python's `hashlib` and `hmac`.
    #[test]
    fn the_keys_for_sha512_follow_the_same_rules() {
        check_exchange(
            ScramHash::Sha512,
            "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
            "ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==",
        );
    }
}
