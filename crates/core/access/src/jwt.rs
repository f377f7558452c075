//! JSON Web Tokens (RFC 7519), as etcd issues them with `--auth-token jwt,...`.
//!
//! The operator configures the method and the keys. A token cannot choose another method.

mod keys;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
pub use keys::{JwtKey, JwtKeyError};
use serde_json::{Value, json};

/// What a token says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Claims {
    pub(crate) user: String,
    /// etcd's auth revision when it was issued.
    pub(crate) revision: u64,
    /// The version of the accounts when it was issued; `None` if this was not by Synod.
    pub(crate) version: Option<u64>,
    /// From this second since 1970 on, it is invalid.
    pub(crate) expires: Option<u64>,
}

/// Names of the claims; etcd has all but the last.
const USER: &str = "username";
const REVISION: &str = "revision";
const EXPIRES: &str = "exp";
const VERSION: &str = "synod-version";
/// Some issuers also say from when on a token is valid.
const NOT_BEFORE: &str = "nbf";

impl JwtKey {
    /// Signs a token. `None` if there is only a public key.
    pub(crate) fn issue(&self, claims: &Claims) -> Option<String> {
        let Claims { user, revision, version, expires } = claims;
        let header = json!({ "alg": self.method(), "typ": "JWT" });
        let claims = json!({ USER: user, REVISION: revision, EXPIRES: expires, VERSION: version });
        let encode = |part: Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(header), encode(claims));
        let signature = self.sign(signed.as_bytes())?;
        Some(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Returns whether the token is valid at `now`, in seconds since 1970. For fuzz targets.
    #[doc(hidden)]
    #[must_use]
    pub fn accepts(&self, token: &str, now: u64) -> bool {
        self.read(token, now).is_some()
    }

    /// Reads a token. `None` if it has another method or signature, or lacks a claim that etcd requires. `now` is
    /// in seconds since 1970.
    pub(crate) fn read(&self, token: &str, now: u64) -> Option<Claims> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).ok();
        let parse = |part: &str| serde_json::from_slice::<Value>(&decode(part)?).ok();
        let header = parse(header)?;
        // `crit` lists what the reader must understand.
        let is_ours = header["alg"] == self.method() && header.get("crit").is_none();
        if !is_ours || !self.verify(signed.as_bytes(), &decode(signature)?) {
            return None;
        }
        let claims = parse(claims)?;
        let time = |name: &str| claims.get(name).filter(|time| !time.is_null()).map(seconds);
        let (expires, not_before) = (time(EXPIRES), time(NOT_BEFORE));
        // A time that is none makes the token invalid.
        let is_early = not_before.is_some_and(|from| from.is_none_or(|from| from > now));
        let is_late = expires.is_some_and(|until| until.is_none_or(|until| until <= now));
        (!is_early && !is_late).then_some(Claims {
            user: claims[USER].as_str()?.to_owned(),
            revision: seconds(&claims[REVISION])?,
            version: claims[VERSION].as_u64(),
            expires: expires.flatten(),
        })
    }
}

/// A number that some issuers write with a fraction.
fn seconds(value: &Value) -> Option<u64> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    value.as_f64().map(|seconds| seconds as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const SECRET: &[u8] = b"a secret of the operator";

    fn key(method: &str) -> JwtKey {
        JwtKey::new(method, None, Some(SECRET)).unwrap()
    }

    fn claims() -> Claims {
        Claims { user: "ann \"\\ é".into(), revision: 7, version: Some(9), expires: Some(1000) }
    }

    /// Signs claims as another issuer does.
    fn foreign(header: &Value, claims: &Value) -> String {
        let encode = |part: &Value| URL_SAFE_NO_PAD.encode(part.to_string());
        let signed = format!("{}.{}", encode(header), encode(claims));
        let signature = key("HS256").sign(signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    #[test]
    fn a_token_is_valid_until_it_expires() {
        let token = key("HS256").issue(&claims()).unwrap();
        assert_eq!(key("HS256").read(&token, 999), Some(claims()));
        assert_eq!(key("HS256").read(&token, 1000), None);
        assert_eq!(key("HS512").read(&token, 999), None);
        let other = JwtKey::new("HS256", None, Some(b"another secret")).unwrap();
        assert_eq!(other.read(&token, 999), None);
        let forged = token.replacen('.', ".e", 1);
        assert_eq!(key("HS256").read(&forged, 999), None);
    }

    #[test]
    fn tokens_of_other_issuers_have_fewer_claims() {
        let header = json!({ "alg": "HS256" });
        let read = |claims: Value| key("HS256").read(&foreign(&header, &claims), 1000);
        let expected = Claims { user: "ann".into(), revision: 7, version: None, expires: None };
        assert_eq!(read(json!({ "username": "ann", "revision": 7.0 })), Some(expected));
        for wrong in [
            json!({ "username": "ann" }),
            json!({ "revision": 7 }),
            json!({ "username": 7, "revision": 7 }),
            json!({ "username": "ann", "revision": "7" }),
            json!({ "username": "ann", "revision": 7, "exp": 1000 }),
            json!({ "username": "ann", "revision": 7, "exp": "2000" }),
            json!({ "username": "ann", "revision": 7, "nbf": 1001 }),
            json!(["ann", 7]),
        ] {
            assert_eq!(read(wrong.clone()), None, "{wrong}");
        }
    }

    #[test]
    fn a_token_cannot_choose_its_method() {
        let claims = json!({ "username": "root", "revision": 7 });
        for header in [
            json!({ "alg": "none" }),
            json!({ "alg": "HS384" }),
            json!({}),
            json!({ "alg": "HS256", "crit": ["exp"] }),
        ] {
            assert_eq!(key("HS256").read(&foreign(&header, &claims), 0), None, "{header}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_never_panics(text in r"[\w.]*") {
            prop_assert_eq!(key("HS256").read(&text, 0), None);
        }
    }
}
