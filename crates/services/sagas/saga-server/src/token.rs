//! Tokens that are valid only for sagas, because dtm's Go client passes its base URL on to services.
//!
//! A token is the id of an access key, and a password that is derived from the key's secret. The password does not reveal the
//! secret, which every other protocol needs.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use synod_contract::sagas::is_password_of;

/// What a client claims.
#[derive(Default)]
pub(crate) struct Token {
    pub(crate) key_id: String,
    password: Vec<u8>,
}

impl Token {
    /// Reads the header `Authorization` in the scheme Basic (RFC 7617).
    pub(crate) fn parse(header: &[u8]) -> Option<Self> {
        let (scheme, encoded) = std::str::from_utf8(header).ok()?.split_once(' ')?;
        let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
        let (id, password) =
            decoded.split_once(':').filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        Some(Self {
            key_id: id.to_owned(),
            password: URL_SAFE_NO_PAD.decode(password).unwrap_or_default(),
        })
    }

    /// Takes the same time for every wrong password.
    pub(crate) fn is_of(&self, secret: &str) -> bool {
        is_password_of(secret, &self.password)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_contract::sagas::password_of;

    fn token(password: &str) -> Token {
        Token::parse(format!("Basic {}", STANDARD.encode(format!("SY:{password}"))).as_bytes())
            .unwrap()
    }

    /// Issued tokens stop working if this changes. The value is from Python's `hmac`.
    #[test]
    fn only_the_derived_password_is_valid() {
        assert_eq!(password_of("secret"), "76d_hsOd0MgRLrkubqXdO_L6dShcLmmYQLRwjkgVH9w");
        assert!(token(&password_of("secret")).is_of("secret"));
        for wrong in ["secret", "", &password_of("other")] {
            assert!(!token(wrong).is_of("secret"));
        }
    }
}
