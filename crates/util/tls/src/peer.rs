//! TLS between nodes: accepting and dialling.

use crate::certificate::Certificate;
use crate::client::{ClientFiles, ClientTls, Trust};
use crate::error::TlsError;
use crate::files::Identity;
use crate::handshake::HandshakeError;
use crate::reload::FileCheck;
use crate::self_signed::SelfSigned;
use crate::server::{Port, ServerFiles, ServerTls};
use crate::stream::Stream;
use std::path::PathBuf;
use tokio::net::TcpStream;

/// How the nodes of a cluster authenticate each other.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerFiles {
    /// Every node presents a certificate signed by one of the authorities.
    Signed {
        /// The certificate and key of this node. Without `dialling`, the certificate must be valid for
        /// servers and for clients.
        identity: Identity,
        /// Another certificate and key for the connections that this node dials.
        dialling: Option<Identity>,
        /// PEM: the authorities that this node trusts.
        authorities: PathBuf,
        /// Which of their certificates belong to nodes. If not set, a node's certificate must name the
        /// host of its peer URL.
        allowed: Option<AllowedNames>,
    },
    /// Every node generates its own certificate and accepts any other. This protects against
    /// eavesdropping only: anyone who can connect can join.
    SelfSigned(SelfSigned),
}

/// The names by which the certificates of nodes differ from others of the same authority.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AllowedNames {
    /// The common name is one of these.
    CommonNames(Vec<String>),
    /// The `subjectAltName` covers one of these hosts.
    Hosts(Vec<String>),
}

impl AllowedNames {
    /// Returns whether `certificate` has one of the names.
    #[must_use]
    pub fn allows(&self, certificate: &Certificate) -> bool {
        match self {
            Self::CommonNames(names) => {
                certificate.common_name().is_some_and(|name| names.contains(&name))
            }
            Self::Hosts(hosts) => hosts.iter().any(|host| certificate.is_for(host)),
        }
    }
}

/// TLS of the peer port, version 1.3 only. Clones share the configuration.
#[derive(Clone, Debug)]
pub struct PeerTls {
    server: ServerTls,
    client: ClientTls,
    allowed: Option<AllowedNames>,
}

impl PeerTls {
    /// Loads the files, or generates them for [`PeerFiles::SelfSigned`].
    ///
    /// # Errors
    /// The file that cannot be used, and why.
    pub fn load(files: PeerFiles) -> Result<Self, TlsError> {
        let (server, client, allowed) = match files {
            PeerFiles::Signed { identity, dialling, authorities, allowed } => (
                ServerFiles {
                    identity: identity.clone(),
                    self_signed: None,
                    client_authorities: Some(authorities.clone()),
                },
                ClientFiles {
                    trust: Trust::Authorities(authorities),
                    identity: Some(dialling.unwrap_or(identity)),
                    self_signed: None,
                },
                allowed,
            ),
            PeerFiles::SelfSigned(made) => (
                ServerFiles {
                    identity: made.identity(),
                    self_signed: Some(made),
                    client_authorities: None,
                },
                ClientFiles { trust: Trust::AnyCertificate, identity: None, self_signed: None },
                None,
            ),
        };
        let server = ServerTls::load(server, Port::Peer)?;
        Ok(Self { server, client: ClientTls::load(client, Port::Peer)?, allowed })
    }

    /// Returns the names that the operator allows for peers that dial this node. The caller checks them.
    #[must_use]
    pub fn allowed_names(&self) -> Option<&AllowedNames> {
        self.allowed.as_ref()
    }

    /// Reloads the files of both sides when they change. Never returns.
    pub async fn watch_files(self) {
        tokio::join!(self.server.watch_files("peers"), self.client.watch_files("peers, dialling"));
    }

    /// Checks the files of both sides once, as [`PeerTls::watch_files`] does. Blocks on file I/O.
    #[must_use]
    pub fn check_files(&self) -> [FileCheck; 2] {
        [self.server.check_files(), self.client.check_files()]
    }

    /// Returns when the first of this node's certificates expires, in seconds since 1970.
    #[must_use]
    pub fn expiry_seconds(&self) -> Option<i64> {
        self.server.expiry_seconds().into_iter().chain(self.client.expiry_seconds()).min()
    }

    /// See [`ServerTls::authority_expiry_seconds`].
    #[must_use]
    pub fn authority_expiry_seconds(&self) -> Option<i64> {
        self.server.authority_expiry_seconds()
    }

    /// Performs a server handshake; see [`ServerTls::accept`].
    ///
    /// # Errors
    /// The same as [`ServerTls::accept`].
    pub async fn accept(&self, socket: TcpStream) -> Result<Stream, HandshakeError> {
        self.server.accept(socket).await
    }

    /// Performs a client handshake; see [`ClientTls::connect`].
    ///
    /// # Errors
    /// The same as [`ClientTls::connect`].
    pub async fn connect(
        &self,
        address: &str,
        socket: TcpStream,
    ) -> Result<Stream, HandshakeError> {
        self.client.connect(address, socket).await
    }
}
