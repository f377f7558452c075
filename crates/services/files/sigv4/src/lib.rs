//! The parts of AWS Signature Version 4 that clients and servers share: encodings, the key, and the signed text.
//!
//! # Tests
//! Those of `synod-s3-server` verify signatures of other implementations with these functions.

mod claim;

pub use claim::{CLOCK_SKEW_SECONDS_MAX, Claim, HeaderFault, parse_credential, parse_time};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::cell::RefCell;

/// The name of the algorithm.
pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// The header that says how a body is signed and framed.
pub const CONTENT_SHA256: &str = "x-amz-content-sha256";

/// Its value for a body that the signature does not cover.
pub const UNSIGNED_PAYLOAD: &str = "UNSIGNED-PAYLOAD";

/// All but the unreserved characters of RFC 3986.
const COMPONENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const PATH: &AsciiSet = &COMPONENT.remove(b'/');

/// Encodes a name or value of a query.
#[must_use]
pub fn encode_component(text: &str) -> String {
    utf8_percent_encode(text, COMPONENT).to_string()
}

/// Encodes a path or a key: slashes stay.
#[must_use]
pub fn encode_path(text: &str) -> String {
    utf8_percent_encode(text, PATH).to_string()
}

/// Derives the key from the parts of the scope: date, region, service and a fixed end.
#[must_use]
pub fn signing_key(secret: &str, scope: &str) -> hmac::Key {
    thread_local! {
        /// A key costs more than a signature, and changes once a day.
        static LAST: RefCell<Option<(String, String, hmac::Key)>> = const { RefCell::new(None) };
    }
    let derive = || {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let first = key(format!("AWS4{secret}").as_bytes());
        scope.split('/').fold(first, |last, part| key(hmac::sign(&last, part.as_bytes()).as_ref()))
    };
    LAST.with_borrow_mut(|last| {
        last.take_if(|it| it.0 != secret || it.1 != scope);
        last.get_or_insert_with(|| (secret.into(), scope.into(), derive())).2.clone()
    })
}

/// The text that the key signs. `time_and_scope` has these two in one line each.
#[must_use]
pub fn string_to_sign(time_and_scope: &str, canonical_request: &[u8]) -> String {
    format!(
        "{ALGORITHM}\n{time_and_scope}\n{}",
        hex::encode(digest(&SHA256, canonical_request).as_ref())
    )
}

/// Reads exactly `N` bytes from hexadecimal digits.
#[must_use]
pub fn from_hex<const N: usize>(text: &str) -> Option<[u8; N]> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).ok()?;
    Some(bytes)
}
