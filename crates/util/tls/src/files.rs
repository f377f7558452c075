//! Reads and validates certificate and key files.

use crate::certificate::{is_version_1, parse};
use crate::dates::{self, Dates};
use crate::error::{FileRole, Problem, TlsError};
use crate::limits::FILE_BYTES_MAX;
use crate::pem;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The keys with which `ring` can sign.
const SUPPORTED_KEYS: &str = "supported keys are RSA of 2048 to 4096 bits, ECDSA on P-256 or P-384 \
                              with its public part, and Ed25519: create another key and certificate";

/// The files of one side's certificate and private key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// PEM: the certificate, followed by the intermediate certificates up to an authority.
    pub certificate: PathBuf,
    /// PEM: an unencrypted PKCS #8, PKCS #1 or SEC 1 key.
    pub key: PathBuf,
}

/// A certificate chain with its key, and its validity period.
pub(crate) struct Chain {
    pub(crate) certified: Arc<SingleCertAndKey>,
    pub(crate) dates: Dates,
    /// Whether the certificate has X.509 version 1, and so names no host.
    pub(crate) is_version_1: bool,
}

impl Identity {
    /// Parses the contents of both files. Checks the certificate's dates, and that the key is its own.
    pub(crate) fn parse(&self, certificate: &[u8], key: &[u8]) -> Result<Chain, TlsError> {
        let wrong = |problem| TlsError::new(FileRole::Certificate, &self.certificate, problem);
        let wrong_key = |problem| TlsError::new(FileRole::Key, &self.key, problem);
        let certificates = pem::certificates(certificate).map_err(wrong)?;
        let first = parse(&certificates[0])
            .ok_or_else(|| wrong(Problem::Unusable("it has no X.509 certificate".to_owned())))?;
        let dates = Dates::of(&first);
        check_dates(dates, dates::now()).map_err(wrong)?;
        let key = pem::private_key(key).map_err(wrong_key)?;
        let key = crate::provider().key_provider.load_private_key(key);
        let key = key.map_err(|_| wrong_key(Problem::Unusable(SUPPORTED_KEYS.to_owned())))?;
        let has_key = |certificate: &[u8]| {
            let own = key.public_key().zip(parse(certificate));
            own.is_some_and(|(key, certificate)| *key == *certificate.public_key().raw)
        };
        match certificates.iter().position(|certificate| has_key(certificate)) {
            Some(0) => {}
            Some(at) => {
                let text = format!("the key's certificate is number {}: put it first", at + 1);
                return Err(wrong(Problem::Unusable(text)));
            }
            None => return Err(wrong_key(Problem::KeyMismatch)),
        }
        let is_version_1 = is_version_1(&first);
        let certified = Arc::new(CertifiedKey::new(certificates, key).into());
        Ok(Chain { certified, dates, is_version_1 })
    }
}

/// Reads a whole file of at most [`FILE_BYTES_MAX`] bytes.
pub(crate) fn read(role: FileRole, file: &Path) -> Result<Vec<u8>, TlsError> {
    let wrong = |problem| TlsError::new(role, file, problem);
    let open = File::open(file).map_err(|error| wrong(Problem::Io(error)))?;
    let mut bytes = Vec::new();
    let reading = open.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes);
    let length = reading.map_err(|error| wrong(Problem::Io(error)))?;
    if length as u64 > FILE_BYTES_MAX {
        return Err(wrong(Problem::TooLarge));
    }
    Ok(bytes)
}

fn check_dates(dates: Dates, now: i64) -> Result<(), Problem> {
    if now > dates.not_after {
        Err(Problem::Expired(dates::day(dates.not_after)))
    } else if now < dates.not_before {
        Err(Problem::NotYetValid(dates::day(dates.not_before)))
    } else {
        Ok(())
    }
}
