//! The value of `delegation=`, which names an access key and has its secret.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::hmac;

/// It has no `Debug`, because it has a secret.
pub(crate) struct Token {
    pub(crate) key_id: String,
    secret: Vec<u8>,
}

impl Token {
    /// `ID:SECRET`, or Hadoop's `Token` with these as identifier and password. Its kind and service concern only the client.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Some((id, secret)) = text.split_once(':') {
            return Some(Self { key_id: id.to_owned(), secret: secret.into() });
        }
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
        let (identifier, rest) = field(&bytes)?;
        Some(Self {
            key_id: str::from_utf8(identifier).ok()?.to_owned(),
            secret: field(rest)?.0.into(),
        })
    }

    /// Compares in constant time.
    pub(crate) fn has_secret(&self, secret: &str) -> bool {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.key_id.as_bytes());
        hmac::verify(&key, &self.secret, hmac::sign(&key, secret.as_bytes()).as_ref()).is_ok()
    }
}

/// Bytes behind their length, and the rest. Hadoop writes a length of up to 127 as one byte, and no key has a longer part.
fn field(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first().filter(|(length, _)| **length < 128)?;
    rest.split_at_checked(usize::from(*length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_name_a_key_and_its_secret() {
        let hadoop = BASE64_URL_SAFE_NO_PAD.encode(b"\x02ID\x06secret\x04kind\x07service");
        for text in ["ID:secret", &hadoop] {
            let token = Token::parse(text).unwrap();
            assert_eq!(token.key_id, "ID");
            assert_eq!(
                ["secret", "secre", "secrets", ""].map(|it| token.has_secret(it)),
                [true, false, false, false]
            );
        }
        for text in ["", "*", &hadoop[..8]] {
            assert!(Token::parse(text).is_none(), "{text}");
        }
    }
}
