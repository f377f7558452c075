//! TLS of a development cluster: all nodes use and trust the same self-signed certificate.

use super::Failed;
use super::directory::tls_directory;
use std::path::Path;
use synod_cli::exit::Exit;
use synod_tls::{Identity, SelfSigned};

/// Creates the certificate, unless there is a valid one, and returns its files.
pub(super) fn ensure_certificate(root: &Path) -> Result<Identity, Failed> {
    let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned).to_vec();
    let self_signed = SelfSigned { directory: tls_directory(root), hosts };
    self_signed.ensure().map_err(|error| Failed::new(Exit::CannotStart, error.to_string()))?;
    Ok(self_signed.identity())
}

/// Adds TLS on both ports to a node's arguments. The certificate is its own authority, so that
/// nodes and clients can check it.
pub(super) fn with_tls(arguments: &[String], identity: &Identity) -> Vec<String> {
    let (certificate, key) = (identity.certificate.display(), identity.key.display());
    let encrypted = arguments.iter().map(|one| one.replace("http://", "https://"));
    let files = [
        format!("--cert-file={certificate}"),
        format!("--key-file={key}"),
        format!("--peer-cert-file={certificate}"),
        format!("--peer-key-file={key}"),
        format!("--peer-trusted-ca-file={certificate}"),
    ];
    encrypted.chain(files).collect()
}
