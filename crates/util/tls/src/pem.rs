//! Certificates and keys in PEM files (RFC 7468), however an editor saved them.
//!
//! As in Go, a label says only what kind of thing a section is; the encoding of a key is recognized
//! by its content.

use crate::certificate::parse;
use crate::error::{FileRole, Problem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::asn1_rs::{Any, BitString, FromDer, Sequence, Tag};
use x509_parser::pem::Pem;
use x509_parser::prelude::SubjectPublicKeyInfo;

const CERTIFICATE: &str = "CERTIFICATE";
const PUBLIC_KEY: &str = "PUBLIC KEY";
const RSA_PUBLIC_KEY: &str = "RSA PUBLIC KEY";
/// The end of every private key's label.
const PRIVATE_KEY: &str = "PRIVATE KEY";
const ENCRYPTED: [&str; 2] = ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"];

/// A public key, in the form that `ring` takes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicKey {
    /// The content of its `AlgorithmIdentifier`, as in `rustls_pki_types::alg_id`.
    pub algorithm: Vec<u8>,
    /// The key itself.
    pub key: Vec<u8>,
}

/// Returns the certificates of a file; at least one.
///
/// # Errors
/// The file has no certificate.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, Problem> {
    let (found, others): (Vec<_>, Vec<_>) =
        sections(file)?.into_iter().partition(|section| section.label == CERTIFICATE);
    if found.is_empty() {
        let looks_like = others.iter().any(is_private_key).then_some(FileRole::Key);
        return Err(Problem::Missing { wanted: "BEGIN CERTIFICATE", looks_like });
    }
    Ok(found.into_iter().map(|section| section.contents.into()).collect())
}

/// Returns the first private key of a file: PKCS #8, PKCS #1 or SEC 1.
///
/// # Errors
/// The file has no key, or one that needs a password.
pub fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, Problem> {
    let text = synod_text::decode_lossy(file);
    if ENCRYPTED.iter().any(|mark| text.contains(mark)) {
        return Err(Problem::EncryptedKey);
    }
    let sections = sections(file)?;
    let has_certificate = sections.iter().any(|section| section.label == CERTIFICATE);
    let Some(section) = sections.into_iter().find(is_private_key) else {
        let looks_like = has_certificate.then_some(FileRole::Certificate);
        return Err(Problem::Missing { wanted: "BEGIN PRIVATE KEY", looks_like });
    };
    PrivateKeyDer::try_from(section.contents).map_err(|_| {
        Problem::Unusable(format!("its {} is neither PKCS #8, PKCS #1 nor SEC 1", section.label))
    })
}

/// Returns the first public key of a file: a key of its own, or that of a certificate.
#[must_use]
pub fn public_key(file: &[u8]) -> Option<PublicKey> {
    sections(file).ok()?.into_iter().find_map(|Pem { label, contents }| match label.as_str() {
        CERTIFICATE => key_of(parse(&contents)?.public_key().raw),
        PUBLIC_KEY => key_of(&contents),
        RSA_PUBLIC_KEY => key_of(&contents).or_else(|| {
            x509_parser::public_key::RSAPublicKey::from_der(&contents).ok()?;
            let algorithm = rustls::pki_types::alg_id::RSA_ENCRYPTION.to_vec();
            Some(PublicKey { algorithm, key: contents.clone() })
        }),
        _ => None,
    })
}

/// Returns the private scalar and the public point of a SEC 1 key (RFC 5915).
#[must_use]
pub fn sec1_parts(key: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    /// The context-specific tag of the public key.
    const PUBLIC: Tag = Tag(1);

    let (_, fields) = Vec::<Any<'_>>::from_der(key).ok()?;
    let [_version, private, optional @ ..] = fields.as_slice() else { return None };
    let public = optional.iter().find(|field| field.tag() == PUBLIC)?;
    let (_, public) = BitString::from_der(public.data).ok()?;
    Some((private.data.to_vec(), public.data.to_vec()))
}

/// Splits a `SubjectPublicKeyInfo` (RFC 5280, section 4.1.2.7).
fn key_of(info: &[u8]) -> Option<PublicKey> {
    let (_, info) = SubjectPublicKeyInfo::from_der(info).ok()?;
    let (_, whole) = Sequence::from_der(info.raw).ok()?;
    let (_, algorithm) = Sequence::from_der(&whole.content).ok()?;
    Some(PublicKey {
        algorithm: algorithm.content.to_vec(),
        key: info.subject_public_key.data.to_vec(),
    })
}

fn is_private_key(section: &Pem) -> bool {
    section.label.ends_with(PRIVATE_KEY)
}

fn sections(file: &[u8]) -> Result<Vec<Pem>, Problem> {
    // `cat` joins files that lack a last line end, or that each begin with a byte order mark.
    let text = synod_text::decode_lossy(file).replace("-----BEGIN ", "\n-----BEGIN ");
    // Text that was copied from a manifest is indented.
    let text = text.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    let sections: Result<_, _> = Pem::iter_from_buffer(text.as_bytes()).collect();
    sections.map_err(|_| Problem::NotPem)
}
