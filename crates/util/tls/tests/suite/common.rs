//! Shared test setup: a server and a client over loopback.

#![allow(dead_code, unreachable_pub, reason = "each test uses a part of it")]
#![allow(clippy::unwrap_used, reason = "a test fails where something is not as expected")]

use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use synod_testkit::authority::{Authority, Pair};
use synod_tls::{
    ClientFiles, ClientTls, HandshakeError, Identity, ServerFiles, ServerTls, Stream, Trust,
};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};

/// Longer than anything here takes; reaching it fails the test.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// A directory with an authority and a certificate of it.
pub struct Place {
    pub directory: TempDir,
    pub authority: Authority,
    pub pair: Pair,
}

impl Place {
    pub fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let authority = Authority::new(directory.path(), "ca");
        let pair = authority.issue(directory.path(), "node");
        Self { directory, authority, pair }
    }

    /// A server that shows the certificate, and asks for none.
    pub fn server_files(&self) -> ServerFiles {
        ServerFiles { identity: identity(&self.pair), self_signed: None, client_authorities: None }
    }

    /// A client that believes the authority, and shows nothing.
    pub fn client_files(&self) -> ClientFiles {
        let trust = Trust::Authorities(self.authority.file.clone());
        ClientFiles { trust, identity: None, self_signed: None }
    }

    pub fn demanding(&self, authorities: &Path) -> ServerFiles {
        ServerFiles { client_authorities: Some(authorities.to_owned()), ..self.server_files() }
    }

    pub fn showing(&self, pair: &Pair) -> ClientFiles {
        ClientFiles { identity: Some(identity(pair)), ..self.client_files() }
    }
}

pub fn identity(pair: &Pair) -> Identity {
    Identity { certificate: pair.certificate.clone(), key: pair.key.clone() }
}

/// What each side has of one handshake.
pub type Both = (Result<Stream, HandshakeError>, Result<Stream, HandshakeError>);

/// Shakes hands over loopback: the server's and the client's result.
pub async fn handshake(server: &ServerTls, client: &ClientTls) -> Both {
    handshake_as(server, client, "localhost").await
}

/// The same, with the name that the client believes to have dialled.
pub async fn handshake_as(server: &ServerTls, client: &ClientTls, host: &str) -> Both {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let accepting = async {
        let (socket, _) = listener.accept().await.unwrap();
        server.accept(socket).await
    };
    let dialling = async {
        let socket = TcpStream::connect(address).await.unwrap();
        client.connect(&format!("{host}:{}", address.port()), socket).await
    };
    let both = async { tokio::join!(accepting, dialling) };
    tokio::time::timeout(TIMEOUT, both).await.expect("a handshake ends")
}

/// Shakes hands with a client that shows what [`ClientTls`] would not load. Returns the server's result.
pub async fn accept_from(
    place: &Place,
    server: &ServerTls,
    showing: Arc<dyn ResolvesClientCert>,
) -> Result<Stream, HandshakeError> {
    accept_in(&rustls::version::TLS13, place, server, showing).await
}

/// The same in this version of TLS.
pub async fn accept_in(
    version: &'static rustls::SupportedProtocolVersion,
    place: &Place,
    server: &ServerTls,
    showing: Arc<dyn ResolvesClientCert>,
) -> Result<Stream, HandshakeError> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&place.authority.file).unwrap()).unwrap();
    let config = rustls::ClientConfig::builder_with_protocol_versions(&[version])
        .with_root_certificates(roots)
        .with_client_cert_resolver(showing);
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let dialling = async {
        let socket = TcpStream::connect(address).await.unwrap();
        let _ = connector.connect(ServerName::try_from("localhost").unwrap(), socket).await;
    };
    let accepting = async {
        let (socket, _) = listener.accept().await.unwrap();
        server.accept(socket).await
    };
    tokio::join!(accepting, dialling).0
}

/// Shows `certificate`, whatever is wrong with it.
pub fn shown(certificate: CertificateDer<'static>, key: &Path) -> Arc<dyn ResolvesClientCert> {
    let key = PrivateKeyDer::from_pem_file(key).unwrap();
    let key = rustls::crypto::ring::sign::any_supported_type(&key).unwrap();
    Arc::new(SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key)))
}

pub fn server(files: ServerFiles) -> ServerTls {
    ServerTls::for_clients(files).unwrap()
}

pub fn client(files: ClientFiles) -> ClientTls {
    ClientTls::for_clients(files).unwrap()
}
