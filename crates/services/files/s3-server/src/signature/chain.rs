//! The signatures of a body's chunks and trailer. Each covers the one before it, beginning with that of the head.

use super::ALGORITHM;
use crate::error::{Code, Result};
use ring::digest::{Digest, SHA256, digest};
use ring::hmac;

/// Verifies the signatures of one body in order.
#[derive(Clone, Debug)]
pub(crate) struct SignatureChain {
    key: hmac::Key,
    time_and_scope: String,
    previous: [u8; 32],
}

impl SignatureChain {
    pub(super) fn new(key: hmac::Key, time_and_scope: String, seed: [u8; 32]) -> Self {
        Self { key, time_and_scope, previous: seed }
    }

    /// Verifies the next chunk by the SHA-256 of its data.
    pub(crate) fn verify_chunk(&mut self, data: &Digest, signature: [u8; 32]) -> Result<()> {
        let hashes = format!(
            "{}\n{}",
            hex::encode(digest(&SHA256, b"").as_ref()),
            hex::encode(data.as_ref())
        );
        self.verify("PAYLOAD", &hashes, signature)
    }

    /// Verifies the trailer, given as `name:value\n`.
    pub(crate) fn verify_trailer(&mut self, line: &str, signature: [u8; 32]) -> Result<()> {
        self.verify("TRAILER", &hex::encode(digest(&SHA256, line.as_bytes()).as_ref()), signature)
    }

    fn verify(&mut self, kind: &str, hashes: &str, signature: [u8; 32]) -> Result<()> {
        let text = format!(
            "{ALGORITHM}-{kind}\n{}\n{}\n{hashes}",
            self.time_and_scope,
            hex::encode(self.previous)
        );
        hmac::verify(&self.key, text.as_bytes(), &signature).map_err(|_| {
            let message = "A signature within the body does not match: the body was changed after it was signed.";
            Code::SignatureDoesNotMatch.because(message)
        })?;
        self.previous = signature;
        Ok(())
    }
}
