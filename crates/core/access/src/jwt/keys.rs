//! The keys of JSON Web Tokens: reads them from PEM files, signs and verifies.

use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    self as ring_signature, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair,
    RsaEncoding, RsaKeyPair, UnparsedPublicKey, VerificationAlgorithm,
};
use rustls_pki_types::{AlgorithmIdentifier, PrivateKeyDer, alg_id};
use std::fmt;
use synod_tls::pem;

/// Signs and verifies tokens, or only verifies them.
pub struct JwtKey {
    method: &'static Method,
    private: Option<Private>,
    /// None for a shared secret.
    public: Option<Vec<u8>>,
}

/// A signing method, under its name in RFC 7518.
struct Method {
    name: &'static str,
    kind: Kind,
}

#[derive(Clone, Copy)]
enum Kind {
    Secret(&'static hmac::Algorithm),
    Rsa(&'static dyn RsaEncoding, &'static dyn VerificationAlgorithm),
    Ecdsa(AlgorithmIdentifier, &'static EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm),
    Ed25519,
}

static METHODS: [Method; 12] = {
    use ring_signature::{
        ECDSA_P256_SHA256_FIXED, ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED,
        ECDSA_P384_SHA384_FIXED_SIGNING, RSA_PKCS1_2048_8192_SHA256, RSA_PKCS1_2048_8192_SHA384,
        RSA_PKCS1_2048_8192_SHA512, RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512,
        RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512,
        RSA_PSS_SHA256, RSA_PSS_SHA384, RSA_PSS_SHA512,
    };
    let p256 = alg_id::ECDSA_P256;
    let p384 = alg_id::ECDSA_P384;
    [
        Method { name: "HS256", kind: Kind::Secret(&hmac::HMAC_SHA256) },
        Method { name: "HS384", kind: Kind::Secret(&hmac::HMAC_SHA384) },
        Method { name: "HS512", kind: Kind::Secret(&hmac::HMAC_SHA512) },
        Method { name: "RS256", kind: Kind::Rsa(&RSA_PKCS1_SHA256, &RSA_PKCS1_2048_8192_SHA256) },
        Method { name: "RS384", kind: Kind::Rsa(&RSA_PKCS1_SHA384, &RSA_PKCS1_2048_8192_SHA384) },
        Method { name: "RS512", kind: Kind::Rsa(&RSA_PKCS1_SHA512, &RSA_PKCS1_2048_8192_SHA512) },
        Method { name: "PS256", kind: Kind::Rsa(&RSA_PSS_SHA256, &RSA_PSS_2048_8192_SHA256) },
        Method { name: "PS384", kind: Kind::Rsa(&RSA_PSS_SHA384, &RSA_PSS_2048_8192_SHA384) },
        Method { name: "PS512", kind: Kind::Rsa(&RSA_PSS_SHA512, &RSA_PSS_2048_8192_SHA512) },
        Method {
            name: "ES256",
            kind: Kind::Ecdsa(p256, &ECDSA_P256_SHA256_FIXED_SIGNING, &ECDSA_P256_SHA256_FIXED),
        },
        Method {
            name: "ES384",
            kind: Kind::Ecdsa(p384, &ECDSA_P384_SHA384_FIXED_SIGNING, &ECDSA_P384_SHA384_FIXED),
        },
        Method { name: "EdDSA", kind: Kind::Ed25519 },
    ]
};

enum Private {
    Secret(hmac::Key),
    Rsa(&'static dyn RsaEncoding, RsaKeyPair),
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

/// Why there is no key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum JwtKeyError {
    /// No such method is known.
    #[error("sign-method must be one of {}", Vec::from_iter(METHODS.iter().map(|method| method.name)).join(", "))]
    Method,
    /// A key is missing.
    #[error(
        "a file with a key is missing: name one with priv-key, or with pub-key if another program \
         issues the tokens (not for HS256, HS384 and HS512)"
    )]
    Missing,
    /// The public key cannot be read, or is for another method.
    #[error(
        "pub-key has no public key or certificate for this sign-method in PEM format (RSA needs 2048 \
         bits)"
    )]
    Public,
    /// The private key cannot be read, or is for another method.
    #[error(
        "priv-key has no private key for this sign-method in PEM format, without a password (RSA needs \
         2048 bits)"
    )]
    Private,
    /// The keys do not belong together.
    #[error("pub-key does not belong to priv-key")]
    Mismatch,
}

impl fmt::Debug for JwtKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JwtKey({})", self.method.name)
    }
}

impl JwtKey {
    /// Reads keys from the contents of files. A secret is every byte of the file `private`, as in etcd, whose
    /// tokens stay valid.
    ///
    /// # Errors
    /// [`JwtKeyError`].
    pub fn new(
        method: &str,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
    ) -> Result<Self, JwtKeyError> {
        let method = METHODS.iter().find(|known| known.name == method);
        let method = method.ok_or(JwtKeyError::Method)?;
        if let Kind::Secret(algorithm) = method.kind {
            let secret = private.filter(|secret| !secret.is_empty()).ok_or(JwtKeyError::Missing)?;
            let private = Some(Private::Secret(hmac::Key::new(*algorithm, secret)));
            return Ok(Self { method, private, public: None });
        }
        let public = public.map(|pem| public_key(method.kind, pem).ok_or(JwtKeyError::Public));
        let public = public.transpose()?;
        let private =
            private.map(|pem| Private::read(method.kind, pem).ok_or(JwtKeyError::Private));
        let private = private.transpose()?;
        let derived = private.as_ref().and_then(Private::public_key);
        match (public, derived) {
            (None, None) => Err(JwtKeyError::Missing),
            (Some(public), Some(derived)) if public != derived => Err(JwtKeyError::Mismatch),
            (public, derived) => Ok(Self { method, private, public: derived.or(public) }),
        }
    }

    pub(super) fn method(&self) -> &'static str {
        self.method.name
    }

    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match self.private.as_ref()? {
            Private::Secret(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Private::Rsa(encoding, key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(*encoding, &random, message, &mut signature).ok()?;
                Some(signature)
            }
            Private::Ecdsa(key) => Some(key.sign(&random, message).ok()?.as_ref().to_vec()),
            Private::Ed25519(key) => Some(key.sign(message).as_ref().to_vec()),
        }
    }

    pub(super) fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let algorithm: &'static dyn VerificationAlgorithm = match (&self.method.kind, &self.private)
        {
            (Kind::Secret(_), Some(Private::Secret(key))) => {
                return hmac::verify(key, message, signature).is_ok();
            }
            (Kind::Secret(_), _) => return false,
            (Kind::Rsa(_, algorithm) | Kind::Ecdsa(_, _, algorithm), _) => *algorithm,
            (Kind::Ed25519, _) => &ring_signature::ED25519,
        };
        let public = self.public.as_deref().unwrap_or_default();
        UnparsedPublicKey::new(algorithm, public).verify(message, signature).is_ok()
    }
}

impl Private {
    fn read(kind: Kind, file: &[u8]) -> Option<Self> {
        let key = pem::private_key(file).ok()?;
        let random = SystemRandom::new();
        match (kind, &key) {
            (Kind::Rsa(encoding, _), PrivateKeyDer::Pkcs1(key)) => {
                let key = RsaKeyPair::from_der(key.secret_pkcs1_der());
                key.ok().map(|key| Self::Rsa(encoding, key))
            }
            (Kind::Rsa(encoding, _), PrivateKeyDer::Pkcs8(key)) => {
                let key = RsaKeyPair::from_pkcs8(key.secret_pkcs8_der());
                key.ok().map(|key| Self::Rsa(encoding, key))
            }
            (Kind::Ecdsa(_, algorithm, _), PrivateKeyDer::Sec1(key)) => {
                let (private, public) = pem::sec1_parts(key.secret_sec1_der())?;
                let key = EcdsaKeyPair::from_private_key_and_public_key(
                    algorithm, &private, &public, &random,
                );
                key.ok().map(Self::Ecdsa)
            }
            (Kind::Ecdsa(_, algorithm, _), PrivateKeyDer::Pkcs8(key)) => {
                let key = EcdsaKeyPair::from_pkcs8(algorithm, key.secret_pkcs8_der(), &random);
                key.ok().map(Self::Ecdsa)
            }
            (Kind::Ed25519, PrivateKeyDer::Pkcs8(key)) => {
                let key = Ed25519KeyPair::from_pkcs8_maybe_unchecked(key.secret_pkcs8_der());
                key.ok().map(Self::Ed25519)
            }
            _ => None,
        }
    }

    fn public_key(&self) -> Option<Vec<u8>> {
        match self {
            Self::Secret(_) => None,
            Self::Rsa(_, key) => Some(key.public_key().as_ref().to_vec()),
            Self::Ecdsa(key) => Some(key.public_key().as_ref().to_vec()),
            Self::Ed25519(key) => Some(key.public_key().as_ref().to_vec()),
        }
    }
}

/// Reads the public key of a file, if it is of this kind.
fn public_key(kind: Kind, file: &[u8]) -> Option<Vec<u8>> {
    let expected = match kind {
        Kind::Secret(_) => return None,
        Kind::Rsa(..) => alg_id::RSA_ENCRYPTION,
        Kind::Ecdsa(algorithm, ..) => algorithm,
        Kind::Ed25519 => alg_id::ED25519,
    };
    let found = pem::public_key(file)?;
    (found.algorithm == expected.as_ref()).then_some(found.key)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Files that `openssl` wrote, for these tests only.
    fn file(name: &str) -> Vec<u8> {
        std::fs::read(format!("test-keys/{name}.pem")).unwrap()
    }

    fn key(
        method: &str,
        public: Option<&str>,
        private: Option<&str>,
    ) -> Result<JwtKey, JwtKeyError> {
        let [public, private] = [public, private].map(|name| name.map(file));
        JwtKey::new(method, public.as_deref(), private.as_deref())
    }

    #[test]
    fn each_method_signs_and_verifies() {
        for (method, private, public) in [
            ("RS256", "rsa", "rsa.pub"),
            ("RS384", "rsa.pkcs8", "rsa.pub"),
            ("RS512", "rsa", "rsa.pub"),
            ("PS256", "rsa", "rsa.pub"),
            ("PS384", "rsa", "rsa.pub"),
            ("PS512", "rsa", "rsa.pub"),
            ("ES256", "p256", "p256.pub"),
            ("ES384", "p384", "p384.pub"),
            ("EdDSA", "ed25519", "ed25519.pub"),
            ("RS256", "rsa", "rsa.certificate"),
            ("RS256", "rsa", "rsa.pkcs1.pub"),
            ("ES256", "p256", "p256.certificate"),
        ] {
            let issuer = key(method, Some(public), Some(private)).expect(method);
            let reader = key(method, Some(public), None).expect(method);
            let signature = issuer.sign(b"text").unwrap();
            for key in [&issuer, &reader] {
                assert!(key.verify(b"text", &signature), "{method}");
                assert!(!key.verify(b"test", &signature), "{method}");
            }
            assert_eq!(reader.sign(b"text"), None, "{method}");
        }
    }

    #[test]
    fn keys_are_read_however_an_editor_saved_them() {
        let forms = |name| synod_text::saved_forms(&String::from_utf8(file(name)).unwrap());
        for (public, private) in forms("p256.pub").iter().zip(&forms("p256")) {
            JwtKey::new("ES256", Some(public), Some(private)).unwrap();
        }
    }

    #[test]
    fn keys_that_do_not_fit_are_refused() {
        let refused = |method, public, private| key(method, public, private).unwrap_err();
        assert_eq!(refused("none", None, Some("rsa")), JwtKeyError::Method);
        assert_eq!(refused("ES512", None, Some("p256")), JwtKeyError::Method);
        assert_eq!(refused("RS256", None, None), JwtKeyError::Missing);
        assert_eq!(refused("HS256", Some("rsa.pub"), None), JwtKeyError::Missing);
        assert_eq!(refused("RS256", None, Some("p256")), JwtKeyError::Private);
        assert_eq!(refused("ES256", None, Some("p384")), JwtKeyError::Private);
        assert_eq!(refused("ES384", None, Some("p256")), JwtKeyError::Private);
        assert_eq!(refused("ES256", None, Some("p256.pub")), JwtKeyError::Private);
        assert_eq!(refused("ES256", Some("p384.pub"), None), JwtKeyError::Public);
        assert_eq!(refused("ES256", Some("rsa.certificate"), None), JwtKeyError::Public);
        assert_eq!(refused("EdDSA", Some("rsa"), None), JwtKeyError::Public);
        assert_eq!(refused("RS256", Some("rsa"), Some("rsa")), JwtKeyError::Public);
    }

    #[test]
    fn a_public_key_must_belong_to_the_private_one() {
        let random = SystemRandom::new();
        let other =
            EcdsaKeyPair::generate_pkcs8(&ring_signature::ECDSA_P256_SHA256_FIXED_SIGNING, &random);
        let other = pem("PRIVATE KEY", other.unwrap().as_ref());
        let both = JwtKey::new("ES256", Some(&file("p256.pub")), Some(other.as_bytes()));
        assert_eq!(both.unwrap_err(), JwtKeyError::Mismatch);
    }

    fn pem(label: &str, der: &[u8]) -> String {
        use base64::Engine;
        let encoded = base64::engine::general_purpose::STANDARD.encode(der);
        format!("-----BEGIN {label}-----\n{encoded}\n-----END {label}-----\n")
    }
}
