//! Self-signed certificates: generated if there are none, stored, and replaced before they expire.
//!
//! They protect against eavesdropping only: nobody vouches for the identity of their owner.

use crate::certificate::parse;
use crate::dates::{self, Dates};
use crate::error::{FileRole, Problem, TlsError};
use crate::files::{Identity, read};
use crate::limits::{SELF_SIGNED_BACKDATE, SELF_SIGNED_RENEWAL, SELF_SIGNED_VALIDITY};
use rcgen::{
    CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, KeyUsagePurpose, date_time_ymd,
};
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tracing::info;

/// File names, the same as etcd's.
const CERTIFICATE_FILE: &str = "cert.pem";
const KEY_FILE: &str = "key.pem";

/// The prefix of the first line of a certificate file, followed by the hosts of the certificate.
/// PEM allows text before the first section (RFC 7468, section 2).
const HOSTS_PREFIX: &str = "made by synod for ";

/// Access for the current user only.
const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;

/// A directory with a self-signed certificate and its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SelfSigned {
    /// The directory; created if it does not exist.
    pub directory: PathBuf,
    /// The host names and IP addresses of the certificate.
    pub hosts: Vec<String>,
}

impl SelfSigned {
    /// Returns the paths of the files, which may not exist yet.
    #[must_use]
    pub fn identity(&self) -> Identity {
        Identity {
            certificate: self.directory.join(CERTIFICATE_FILE),
            key: self.directory.join(KEY_FILE),
        }
    }

    /// Generates the certificate if it is missing, expires soon, or is for other hosts.
    ///
    /// # Errors
    /// The certificate cannot be generated, or its files cannot be written.
    pub fn ensure(&self) -> Result<(), TlsError> {
        let Identity { certificate, key } = self.identity();
        let is_good = key.exists()
            && read(FileRole::Certificate, &certificate).is_ok_and(|bytes| self.is_fresh(&bytes));
        if is_good { Ok(()) } else { self.make() }
    }

    fn first_line(&self) -> String {
        format!("{HOSTS_PREFIX}{}\n", self.hosts.join(","))
    }

    fn is_fresh(&self, pem: &[u8]) -> bool {
        let chain = crate::pem::certificates(pem).ok();
        let dates = chain.and_then(|chain| Some(Dates::of(&parse(&chain[0])?)));
        let left = dates.map_or(Duration::ZERO, |dates| dates.left(dates::now()));
        pem.starts_with(self.first_line().as_bytes()) && left > SELF_SIGNED_RENEWAL
    }

    fn make(&self) -> Result<(), TlsError> {
        let Identity { certificate, key } = self.identity();
        let failed = |why: &dyn std::fmt::Display| {
            TlsError::new(
                FileRole::Certificate,
                &certificate,
                Problem::NotGenerated(why.to_string()),
            )
        };
        let (chain, secret) = generate(&self.hosts).map_err(|error| failed(&error))?;
        make_directory(&self.directory).map_err(|error| failed(&error))?;
        // The key is written first, so that a certificate always has its key.
        replace(&key, secret.as_bytes()).map_err(|error| failed(&error))?;
        let text = format!("{}{chain}", self.first_line());
        replace(&certificate, text.as_bytes()).map_err(|error| failed(&error))?;
        info!(file = %certificate.display(), "generated a self-signed certificate");
        Ok(())
    }
}

/// Returns a new self-signed certificate and its key, as PEM.
fn generate(hosts: &[String]) -> Result<(String, String), rcgen::Error> {
    let mut params = CertificateParams::new(hosts.to_vec())?;
    let now = Duration::from_secs(u64::try_from(dates::now()).unwrap_or(0));
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now.saturating_sub(SELF_SIGNED_BACKDATE);
    params.not_after = epoch + now + SELF_SIGNED_VALIDITY;
    params.distinguished_name.push(DnType::OrganizationName, "synod");
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    let key = KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

fn make_directory(directory: &Path) -> io::Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    fs::DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(directory)
}

/// Replaces a file atomically: writes a temporary file, then renames it.
fn replace(file: &Path, bytes: &[u8]) -> io::Result<()> {
    let beside = file.with_extension("new");
    let mut options = OpenOptions::new();
    let mut out = options.write(true).create(true).truncate(true).mode(FILE_MODE).open(&beside)?;
    out.write_all(bytes)?;
    out.sync_all()?;
    fs::rename(&beside, file)
}
