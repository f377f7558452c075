//! The password of a saga token, which is derived from the secret of an access key and does not reveal it.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;

const PURPOSE: &[u8] = b"synod sagas";

fn key(secret: &str) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())
}

/// The password of the token for the access key with this secret. A URL can have it as it is.
#[must_use]
pub fn password_of(secret: &str) -> String {
    URL_SAFE_NO_PAD.encode(hmac::sign(&key(secret), PURPOSE))
}

/// Returns whether `decoded` is the password for this secret, without its base64. Every wrong password takes the same time.
#[must_use]
pub fn is_password_of(secret: &str, decoded: &[u8]) -> bool {
    hmac::verify(&key(secret), PURPOSE, decoded).is_ok()
}
