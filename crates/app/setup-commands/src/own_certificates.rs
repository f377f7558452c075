//! The directory of `--certs`, with the certificates that the operator has signed for a machine.

use std::path::{Path, PathBuf};
use synod_cli::problem::Problem;
use synod_cli::tls::TlsFlags;

const AUTHORITIES: &str = "ca.pem";
const CERTIFICATE: &str = "server.pem";
const KEY: &str = "server.key";

/// The flag that an empty value removes, so that clients need no certificate.
pub(crate) const CLIENT_AUTHORITIES_FLAG: &str = "trusted-ca-file";

/// The flag of a node for each file.
const FILES: [(&str, &str); 6] = [
    ("cert-file", CERTIFICATE),
    ("key-file", KEY),
    (CLIENT_AUTHORITIES_FLAG, AUTHORITIES),
    ("peer-cert-file", "peer.pem"),
    ("peer-key-file", "peer.key"),
    ("peer-trusted-ca-file", "peer-ca.pem"),
];

/// A directory that has all the files.
#[derive(Clone, Debug)]
pub struct OwnCertificates(PathBuf);

impl OwnCertificates {
    /// The parser of the flag.
    ///
    /// # Errors
    /// A file is missing.
    pub fn parse(text: &str) -> Result<Self, String> {
        let directory = std::path::absolute(Path::new(text)).map_err(|error| error.to_string())?;
        let names = FILES.map(|(_, name)| name);
        match names.iter().find(|name| !directory.join(name).exists()) {
            None => Ok(Self(directory)),
            Some(name) => Err(format!("it has no {name}: it needs {}", names.join(", "))),
        }
    }

    /// The lines of the node's configuration, as `KEY=VALUE`.
    pub(crate) fn settings(&self) -> Vec<String> {
        FILES.iter().map(|(flag, name)| format!("{flag}={}", self.0.join(name).display())).collect()
    }

    /// The CAs of the members' certificates for clients.
    pub(crate) fn authorities(&self) -> Result<String, Problem> {
        let file = self.0.join(AUTHORITIES);
        synod_text::read(&file)
            .map_err(|error| Problem::Usage(format!("cannot read {}: {error}", file.display())))
    }

    /// How the machine connects to a member: with the client certificate of `flags`, or else with that of its node.
    pub(crate) fn client_tls(&self, flags: &TlsFlags) -> TlsFlags {
        TlsFlags::trusting(Some(self.0.join(AUTHORITIES))).presenting(
            flags,
            self.0.join(CERTIFICATE),
            self.0.join(KEY),
        )
    }
}
