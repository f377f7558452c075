//! The CAs that a machine trusts: its own, or Mozilla's if it has none, like a container without files.
//!
//! # Invariants
//! The built-in CAs never add to a store, and never stand in for one that is empty or cannot be read.

use crate::error::{FileRole, Problem, TlsError};
use rustls::pki_types::CertificateDer;
use rustls_native_certs::CertificateResult;
use std::env::var_os;
use std::path::PathBuf;
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

/// OpenSSL's variables, which name a store instead of the system's.
const FILE_VARIABLE: &str = "SSL_CERT_FILE";
const DIRECTORY_VARIABLE: &str = "SSL_CERT_DIR";

/// Where Debian and Alpine, Fedora, SUSE and macOS keep their CAs.
const BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

fn named_by(variable: &str) -> Option<PathBuf> {
    var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Returns the file with all CAs of this machine, if its store is one file.
pub(crate) fn bundle() -> Option<PathBuf> {
    if named_by(DIRECTORY_VARIABLE).is_some() {
        return None;
    }
    named_by(FILE_VARIABLE)
        .or_else(|| BUNDLES.map(PathBuf::from).into_iter().find(|file| file.exists()))
}

fn has_store(found: &CertificateResult) -> bool {
    let is_named = named_by(DIRECTORY_VARIABLE).is_some();
    is_named || bundle().is_some() || !found.certs.is_empty() || !found.errors.is_empty()
}

/// Returns Mozilla's CAs if this machine has no store of CAs, and none otherwise. For libraries that read the store
/// themselves. Blocks on file I/O.
#[must_use]
pub fn fallback_authorities() -> &'static [CertificateDer<'static>] {
    let has_store = bundle().is_some() || has_store(&rustls_native_certs::load_native_certs());
    if has_store { &[] } else { TLS_SERVER_ROOT_CERTS }
}

/// Returns the CAs of a machine without a [`bundle`]: those in its directories, or else Mozilla's.
pub(crate) fn authorities() -> Vec<CertificateDer<'static>> {
    let found = rustls_native_certs::load_native_certs();
    if has_store(&found) { found.certs } else { TLS_SERVER_ROOT_CERTS.to_vec() }
}

/// The error for a store whose directories have no usable CA.
pub(crate) fn empty_store() -> TlsError {
    let directory = named_by(DIRECTORY_VARIABLE).unwrap_or_else(|| "/etc/ssl/certs".into());
    let why = format!("it has no readable CA; add one, or correct {DIRECTORY_VARIABLE}");
    TlsError::new(FileRole::Authority, directory, Problem::Unusable(why))
}
