//! What clients present as proof: the tokens of logins, and the sequencers of locks.

use crate::Target;
use crate::input::{exact_parts, joined};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use synod_access::JwtKey;
use synod_auth::{Token, TokenKey};
use synod_lock::Sequencer;

const SECRET: [u8; 32] = [7; 32];

/// How much of its HMAC a simple token has, in bytes.
const SIGNATURE_BYTES: usize = 16;

/// A token as it is, and signed as a simple token and, with its second part, as a JSON Web Token.
pub(crate) const TOKENS: Target = Target {
    name: "tokens",
    run: |input| {
        let sign = |bytes: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &SECRET), bytes);
        let simple = BASE64.encode([input, &sign(input).as_ref()[..SIGNATURE_BYTES]].concat());
        let signed = exact_parts::<2>(input).map(|part| BASE64.encode(part)).join(".");
        let jwt = format!("{signed}.{}", BASE64.encode(sign(signed.as_bytes())));
        let key = JwtKey::new("HS256", None, Some(&SECRET)).unwrap();
        let is_valid = |token: String| {
            TokenKey::new(&SECRET).verify(&token).is_some() | key.accepts(&token, 1000)
        };
        [String::from_utf8_lossy(input).into_owned(), simple, jwt].map(is_valid).contains(&true)
    },
    seeds: || {
        let token = Token { user: "ann".into(), version: 7, issued_at: 999 };
        let token = TokenKey::new(&SECRET).sign(&token, [0; 8]);
        let mut fields = BASE64.decode(&token).unwrap();
        fields.truncate(fields.len() - SIGNATURE_BYTES);
        let claims = r#"{"username":"ann","revision":7,"exp":2000.5,"nbf":1,"synod-version":9}"#;
        vec![token.into(), fields, joined(&[r#"{"alg":"HS256","typ":"JWT"}"#, claims])]
    },
    is_slow: false,
};

pub(crate) const SEQUENCER: Target = Target {
    name: "sequencer",
    run: |input| {
        let Ok(sequencer) = String::from_utf8_lossy(input).parse::<Sequencer>() else {
            return false;
        };
        let again: Sequencer = sequencer.to_string().parse().unwrap();
        assert_eq!((again.lock(), &again), (sequencer.lock(), &sequencer));
        true
    },
    seeds: || {
        ["exclusive@7:a%20b/1f", "shared@7:a/shared/1f", "one-of-3@7:a/3/1f"].map(Vec::from).into()
    },
    is_slow: false,
};
