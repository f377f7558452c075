//! The directory of `--certs`, with the certificates that the operator has signed for a machine.

use crate::Machine;
use std::error::Error;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use synod_cli::ports::without_scheme;
use synod_cli::problem::Problem;
use synod_cli::tls::TlsFlags;
use synod_tls::{ClientFiles, ClientTls, Identity, ServerFiles, ServerTls, Trust};
use tokio::net::{TcpListener, TcpStream};

const AUTHORITIES: &str = "ca.pem";
const CERTIFICATE: &str = "server.pem";
const KEY: &str = "server.key";
const PEER_AUTHORITIES: &str = "peer-ca.pem";
const PEER_CERTIFICATE: &str = "peer.pem";
const PEER_KEY: &str = "peer.key";

/// The flag that an empty value removes, so that clients need no certificate.
pub(crate) const CLIENT_AUTHORITIES_FLAG: &str = "trusted-ca-file";

/// The flag of a node for each file.
const FILES: [(&str, &str); 6] = [
    ("cert-file", CERTIFICATE),
    ("key-file", KEY),
    (CLIENT_AUTHORITIES_FLAG, AUTHORITIES),
    ("peer-cert-file", PEER_CERTIFICATE),
    ("peer-key-file", PEER_KEY),
    ("peer-trusted-ca-file", PEER_AUTHORITIES),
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

    /// Refuses certificates that clients or peers of `machine` would, before the cluster changes. It skips files that `--set` replaces.
    ///
    /// # Errors
    /// One is for another address or use, or its CA has not signed it.
    pub async fn check(&self, machine: &Machine) -> Result<(), Problem> {
        let is_replaced =
            |flag: &str| machine.flags.set.iter().any(|it| it.starts_with(&format!("{flag}=")));
        let ports = [
            ([CERTIFICATE, KEY, AUTHORITIES], machine.client_address(), false),
            (
                [PEER_CERTIFICATE, PEER_KEY, PEER_AUTHORITIES],
                without_scheme(&machine.peer_url()).to_owned(),
                true,
            ),
        ];
        for (files, address, is_mutual) in ports {
            if FILES.iter().any(|(flag, file)| files.contains(file) && is_replaced(flag)) {
                continue;
            }
            self.try_handshake(files, &address, is_mutual).await.map_err(|why| {
                let [certificate, _, authorities] = files;
                Problem::Usage(format!(
                    "--certs: {certificate} must be for {address}, and signed by a CA in {authorities}, but a trial failed: {why}"
                ))
            })?;
        }
        Ok(())
    }

    /// Connects to itself over loopback, as if to `address`.
    async fn try_handshake(
        &self,
        files: [&str; 3],
        address: &str,
        is_mutual: bool,
    ) -> Result<(), Box<dyn Error>> {
        let [certificate, key, authorities] = files.map(|name| self.0.join(name));
        let identity = Identity { certificate, key };
        let client = ClientTls::for_clients(ClientFiles {
            trust: Trust::Authorities(authorities.clone()),
            identity: is_mutual.then(|| identity.clone()),
            self_signed: None,
        })?;
        let client_authorities = is_mutual.then_some(authorities);
        let server = ServerTls::for_clients(ServerFiles {
            identity,
            self_signed: None,
            client_authorities,
        })?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let dialled = TcpStream::connect(listener.local_addr()?).await?;
        let (accepted, _) = listener.accept().await?;
        let (connected, served) =
            tokio::join!(client.connect(address, dialled), server.accept(accepted));
        connected?;
        served?;
        Ok(())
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
