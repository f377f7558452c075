//! The dialling side.

use crate::dates::Dates;
use crate::error::{FileRole, TlsError};
use crate::files::Identity;
use crate::handshake::HandshakeError;
use crate::reload::{ConfigFiles, FileCheck, WatchedConfig};
use crate::self_signed::SelfSigned;
use crate::server::{PEER_VERSIONS, Port};
use crate::stream::Stream;
use crate::system;
use crate::verify::Authorities;
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, SignatureScheme};
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// How the server's certificate is verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Trust {
    /// A certificate must be signed by an authority of this PEM file, for the dialled host.
    Authorities(PathBuf),
    /// Likewise by a CA that this machine trusts: those of `SSL_CERT_FILE` and `SSL_CERT_DIR`, or else the system's, or else
    /// the built-in ones.
    System,
    /// Any certificate is accepted: the traffic is encrypted, but the server is not authenticated.
    AnyCertificate,
}

/// The files of a dialling side.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClientFiles {
    /// How the server's certificate is verified.
    pub trust: Trust,
    /// The client certificate to present if the server asks for one.
    pub identity: Option<Identity>,
    /// Generates the files of `identity` and replaces them before they expire, if set.
    pub self_signed: Option<SelfSigned>,
}

pub(crate) struct ClientSide {
    files: ClientFiles,
    port: Port,
}

impl ConfigFiles for ClientSide {
    type Config = Arc<ClientConfig>;

    fn prepare(&self) -> Result<(), TlsError> {
        self.files.self_signed.as_ref().map_or(Ok(()), SelfSigned::ensure)
    }

    fn list(&self) -> Vec<(FileRole, PathBuf)> {
        let mut list = Vec::new();
        if let Some(Identity { certificate, key }) = self.files.identity.clone() {
            list.extend([(FileRole::Certificate, certificate), (FileRole::Key, key)]);
        }
        if let Trust::Authorities(file) = &self.files.trust {
            list.push((FileRole::Authority, file.clone()));
        }
        list
    }

    fn build(&self, contents: &[Vec<u8>]) -> Result<(Self::Config, Option<Dates>), TlsError> {
        let provider = crate::provider();
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
        let builder = match self.port {
            Port::Client => builder.with_safe_default_protocol_versions(),
            Port::Peer => builder.with_protocol_versions(PEER_VERSIONS),
        };
        let builder = builder.expect("the provider has ciphers for both versions").dangerous();
        let builder = match &self.files.trust {
            Trust::Authorities(file) => {
                let content = contents.last().expect("ConfigFiles::list puts this file last");
                builder.with_custom_certificate_verifier(Authorities::parse(file, content)?)
            }
            Trust::System => {
                let authorities = Authorities::usable_among(system::authorities());
                builder
                    .with_custom_certificate_verifier(authorities.ok_or_else(system::empty_store)?)
            }
            Trust::AnyCertificate => {
                builder.with_custom_certificate_verifier(Arc::new(AcceptAnyCertificate(provider)))
            }
        };
        let (mut config, dates) = match &self.files.identity {
            None => (builder.with_no_client_auth(), None),
            Some(identity) => {
                let chain = identity.parse(&contents[0], &contents[1])?;
                (builder.with_client_cert_resolver(chain.certified), Some(chain.dates))
            }
        };
        config.resumption = Resumption::disabled();
        if self.port == Port::Client {
            config.alpn_protocols = vec![b"h2".to_vec()];
        }
        Ok((Arc::new(config), dates))
    }
}

/// The dialling side of TLS. Clones share the configuration.
#[derive(Clone)]
pub struct ClientTls {
    watched: Arc<WatchedConfig<ClientSide>>,
    lacks_http2: bool,
}

impl ClientTls {
    /// Loads the configuration of clients that speak HTTP/2: TLS 1.2 and 1.3.
    ///
    /// # Errors
    /// The file that cannot be used, and why.
    pub fn for_clients(files: ClientFiles) -> Result<Self, TlsError> {
        Self::load(files, Port::Client)
    }

    pub(crate) fn load(mut files: ClientFiles, port: Port) -> Result<Self, TlsError> {
        if files.trust == Trust::System {
            // A file is reloaded when it changes.
            files.trust = system::bundle().map_or(Trust::System, Trust::Authorities);
        }
        let watched = Arc::new(WatchedConfig::load(ClientSide { files, port })?);
        Ok(Self { watched, lacks_http2: false })
    }

    /// The same files for a client that speaks only HTTP/1.1. A port without HTTP/2 refuses one that offers nothing else.
    #[must_use]
    pub fn without_http2(self) -> Self {
        Self { lacks_http2: true, ..self }
    }

    /// Reloads the files when they change. Never returns. `port` names the port in log messages.
    pub async fn watch_files(self, port: &'static str) {
        self.watched.watch_files(port).await;
    }

    /// Returns when the certificate in use expires, in seconds since 1970.
    #[must_use]
    pub fn expiry_seconds(&self) -> Option<i64> {
        self.watched.expiry_seconds()
    }

    /// Checks the files once, as [`ClientTls::watch_files`] does. Blocks on file I/O.
    #[must_use]
    pub fn check_files(&self) -> FileCheck {
        self.watched.check_files()
    }

    /// Performs the handshake with the server at `address` (`host:port`), whose certificate must be
    /// valid for that host. Has no timeout of its own: see [`crate::limits::HANDSHAKE_TIMEOUT`].
    ///
    /// # Errors
    /// Why either side rejected the other. In TLS 1.3 a server may reject this side's certificate
    /// only after this function has returned; then the first read returns the error.
    pub async fn connect(
        &self,
        address: &str,
        socket: TcpStream,
    ) -> Result<Stream, HandshakeError> {
        let host = host_of(address);
        let name = ServerName::try_from(host.to_owned())
            .map_err(|_| HandshakeError::Refused(format!("'{host}' is not a valid host name")))?;
        let mut config = self.watched.config().as_ref().clone();
        if self.lacks_http2 {
            Arc::make_mut(&mut config).alpn_protocols.clear();
        }
        let connector = TlsConnector::from(config);
        let stream = connector.connect(name, socket).await.map_err(HandshakeError::of)?;
        Ok(Stream::of_tls(stream.into()))
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").finish_non_exhaustive()
    }
}

/// Returns the host of `host:port` or of a URL, without the brackets of an IPv6 address.
#[must_use]
pub fn host_of(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// Accepts every certificate, and only verifies that the server has its private key.
#[derive(Debug)]
struct AcceptAnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_found_in_every_form_of_address() {
        let hosts = ["a.b:1", "[::1]:2", "https://10.0.0.1:3/"].map(host_of);
        assert_eq!(hosts, ["a.b", "::1", "10.0.0.1"]);
    }
}
