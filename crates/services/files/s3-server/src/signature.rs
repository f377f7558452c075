//! AWS Signature Version 4, in the `Authorization` header or in a presigned URL. `plain.rs` has the other signatures.
//!
//! # Invariants
//! - A signature covers `host` and every `x-amz-` header of its request, so the holder of a presigned URL cannot change what
//!   it does.
//! - Signatures are compared in constant time.

mod canonical;
mod chain;
mod claim;
mod plain;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use chain::SignatureChain;
pub(crate) use plain::PlainSignature;
pub(crate) use synod_sigv4::{CONTENT_SHA256, UNSIGNED_PAYLOAD};

use crate::error::{Code, Result};
use crate::head::Head;
use crate::limits::CLOCK_SKEW_SECONDS_MAX;
use http::request::Parts;
use jiff::Timestamp;
use ring::hmac;
use synod_sigv4::{ALGORITHM, Claim, signing_key, string_to_sign};

/// The signature of a request. It is well-formed and current, but not yet verified.
#[derive(Debug)]
pub(crate) struct Signature {
    claim: Claim,
    /// What the client may have signed: clients differ in how they encode the path.
    strings_to_sign: Vec<String>,
}

impl Signature {
    /// `None` if the request is not signed.
    pub(crate) fn of(parts: &Parts, head: &Head, now: Timestamp) -> Result<Option<Self>> {
        let Some(claim) = claim::of(head)? else { return Ok(None) };
        check_time(&claim, now)?;
        let text = |request: &Vec<u8>| string_to_sign(&claim.time_and_scope(), request);
        let strings_to_sign = canonical::requests(parts, head, &claim)?.iter().map(text).collect();
        Ok(Some(Self { claim, strings_to_sign }))
    }

    /// The id of the access key.
    pub(crate) fn key_id(&self) -> &str {
        &self.claim.key_id
    }

    /// The names of the signed headers, separated by semicolons.
    pub(crate) fn signed_headers(&self) -> &str {
        &self.claim.signed_headers
    }

    /// Returns what verifies the chunks of the body, if the request was signed with this secret.
    pub(crate) fn verify(&self, secret: &str) -> Option<SignatureChain> {
        let key = signing_key(secret, &self.claim.scope);
        let signature = self.claim.signature;
        let matches = |text: &String| hmac::verify(&key, text.as_bytes(), &signature).is_ok();
        let is_valid = self.strings_to_sign.iter().any(matches);
        is_valid.then(|| SignatureChain::new(key, self.claim.time_and_scope(), signature))
    }
}

fn check_time(claim: &Claim, now: Timestamp) -> Result<()> {
    let age_seconds = now.as_second() - claim.time.as_second();
    let is_early = age_seconds < -CLOCK_SKEW_SECONDS_MAX;
    match claim.expires_seconds {
        // Clients look for this text.
        Some(expires) if age_seconds > expires => Err(Code::AccessDenied.because("Request has expired")),
        Some(_) if is_early => Err(Code::AccessDenied.because("Request is not valid yet")),
        None if is_early || age_seconds > CLOCK_SKEW_SECONDS_MAX => {
            Err(Code::RequestTimeTooSkewed.because(format!(
                "The request was signed at {}, but the cluster's clock shows {now:.0}. They may differ by {} minutes: \
                 correct the clock that is wrong.",
                claim.time,
                CLOCK_SKEW_SECONDS_MAX / 60
            )))
        }
        Some(_) | None => Ok(()),
    }
}
