//! TLS connections of the client commands, with etcdctl's flags.
//!
//! # Invariants
//! An address without a scheme uses TLS if and only if one of the flags is set. Certificates of members are always
//! checked, against `--cacert` or else the machine's CAs, unless `--insecure-skip-tls-verify` is set.

use crate::problem::Problem;
use clap::Args;
use hyper_util::rt::TokioIo;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use synod_tls::{ClientFiles, ClientTls, HandshakeError, Identity, Stream, Trust};
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint, Error, Uri};

/// TLS flags, with etcdctl's names.
#[derive(Args, Clone, Debug, Default)]
pub struct TlsFlags {
    /// Use TLS, and trust members whose certificate one of these CAs signed (PEM).
    #[arg(long, global = true, env = "SYNOD_CACERT", value_name = "FILE")]
    cacert: Option<PathBuf>,

    /// Client certificate (PEM).
    #[arg(long, global = true, env = "SYNOD_CERT", value_name = "FILE")]
    cert: Option<PathBuf>,

    /// Private key of `--cert` (PEM).
    #[arg(long = "key", id = "tls_key", global = true, env = "SYNOD_KEY", value_name = "FILE")]
    key: Option<PathBuf>,

    /// Use TLS without checking the members' certificates; for tests only.
    #[arg(long, global = true, env = "SYNOD_INSECURE_SKIP_TLS_VERIFY")]
    insecure_skip_tls_verify: bool,
}

/// Settings of the connection to an address.
#[derive(Clone, Debug)]
pub struct ConnectionSettings {
    endpoint: Endpoint,
    /// With TLS: `host:port` and the configuration.
    secured: Option<(String, ClientTls)>,
}

impl TlsFlags {
    /// The flags with this `--cacert`.
    pub fn trusting(authority: Option<PathBuf>) -> Self {
        Self { cacert: authority, ..Self::default() }
    }

    /// The flags with `--insecure-skip-tls-verify`.
    pub fn unverified() -> Self {
        Self { insecure_skip_tls_verify: true, ..Self::default() }
    }

    /// The same flags with the client certificate of `others`, or else with this one.
    #[must_use]
    pub fn presenting(self, others: &Self, certificate: PathBuf, key: PathBuf) -> Self {
        match others.cert.is_some() || others.key.is_some() {
            true => Self { cert: others.cert.clone(), key: others.key.clone(), ..self },
            false => Self { cert: Some(certificate), key: Some(key), ..self },
        }
    }

    /// Takes the CA of a profile, unless a flag says whom to trust.
    pub(crate) fn default_to(&mut self, authority: PathBuf) {
        if !self.insecure_skip_tls_verify {
            self.cacert.get_or_insert(authority);
        }
    }

    /// The file of `--cacert`.
    pub fn authority(&self) -> Option<&Path> {
        self.cacert.as_deref()
    }

    fn is_given(&self) -> bool {
        self.cacert.is_some()
            || self.cert.is_some()
            || self.key.is_some()
            || self.insecure_skip_tls_verify
    }

    /// Reads the files. Returns `None` if no flag is set.
    pub fn load(&self) -> Result<Option<ClientTls>, Problem> {
        if !self.is_given() {
            return Ok(None);
        }
        self.configuration().map(Some)
    }

    fn configuration(&self) -> Result<ClientTls, Problem> {
        let identity = match (self.cert.clone(), self.key.clone()) {
            (Some(certificate), Some(key)) => Some(Identity { certificate, key }),
            (None, None) => None,
            _ => return Err(Problem::Usage("--cert and --key belong together: set both".into())),
        };
        let trust = match &self.cacert {
            Some(file) => Trust::Authorities(file.clone()),
            None if self.insecure_skip_tls_verify => Trust::AnyCertificate,
            None => Trust::System,
        };
        let files = ClientFiles { trust, identity, self_signed: None };
        ClientTls::for_clients(files).map_err(|error| Problem::Usage(error.to_string()))
    }
}

/// Returns `host:port` and the connection settings of an address. Like etcd's tools, it accepts
/// `host:port` with or without `http://` or `https://`.
pub fn connection_settings(
    address: &str,
    tls: Option<&ClientTls>,
    connect_timeout: Duration,
) -> Result<(String, ConnectionSettings), Problem> {
    let address = address.trim();
    let (scheme, rest) = match address.split_once("://") {
        Some((scheme, rest)) => (Some(scheme), rest),
        None => (None, address),
    };
    let bare = rest.trim_end_matches('/');
    let secured = match (scheme, tls) {
        (None | Some("https"), Some(tls)) => Some((bare.to_owned(), tls.clone())),
        (None | Some("http"), None) => None,
        (Some("https"), None) => Some((bare.to_owned(), TlsFlags::default().configuration()?)),
        (Some("http"), Some(_)) => {
            let text = format!(
                "{address} is not encrypted, but --cacert, --cert or --insecure-skip-tls-verify is \
                 set: write https://{bare}, or remove them"
            );
            return Err(Problem::Usage(text));
        }
        (Some(_), _) => return Err(invalid_endpoint(address)),
    };
    // tonic gets a plain address, because the connector below it does the encryption.
    let endpoint =
        Endpoint::from_shared(format!("http://{bare}")).map_err(|_| invalid_endpoint(address))?;
    let endpoint = endpoint.connect_timeout(connect_timeout).tcp_nodelay(true);
    Ok((bare.to_owned(), ConnectionSettings { endpoint, secured }))
}

fn invalid_endpoint(address: &str) -> Problem {
    Problem::Usage(format!("`{address}` is not an endpoint; write HOST:PORT"))
}

impl ConnectionSettings {
    /// Returns the TLS configuration, if the connection uses TLS.
    pub fn tls(self) -> Option<ClientTls> {
        self.secured.map(|(_, tls)| tls)
    }

    /// Connects, including the TLS handshake.
    pub async fn connect(&self) -> Result<Channel, Error> {
        let Some(secured) = self.secured.clone() else { return self.endpoint.connect().await };
        let connector = tower::service_fn(move |_: Uri| {
            let (address, tls) = secured.clone();
            async move { connect_tls(&address, &tls).await.map(TokioIo::new) }
        });
        self.endpoint.connect_with_connector(connector).await
    }
}

async fn connect_tls(address: &str, tls: &ClientTls) -> io::Result<Stream> {
    let socket = synod_tls::dial(address).await?;
    socket.set_nodelay(true)?;
    let handshake = tls.connect(address, socket);
    match timeout(synod_tls::limits::HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Err(error @ HandshakeError::Refused(_))) => {
            let text = format!("{error}; --cacert names the CA of the members' certificates");
            Err(io::Error::new(io::ErrorKind::InvalidData, text))
        }
        Ok(stream) => Ok(stream?),
        Err(_) => Err(io::Error::new(io::ErrorKind::TimedOut, "the TLS handshake timed out")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tls() -> Option<ClientTls> {
        TlsFlags { insecure_skip_tls_verify: true, ..TlsFlags::default() }.load().unwrap()
    }

    #[test]
    fn an_address_is_encrypted_if_it_says_so_or_a_flag_does() {
        let second = Duration::from_secs(1);
        let is_encrypted = |address: &str, tls: Option<ClientTls>| {
            connection_settings(address, tls.as_ref(), second)
                .map(|(_, settings)| settings.secured.is_some())
        };
        assert_eq!(is_encrypted("a:1", None).ok(), Some(false));
        assert_eq!(is_encrypted("http://a:1/", None).ok(), Some(false));
        assert_eq!(is_encrypted("a:1", tls()).ok(), Some(true));
        assert_eq!(is_encrypted("https://a:1", tls()).ok(), Some(true));
        assert_eq!(is_encrypted("https://a:1", None).ok(), Some(true));
        assert!(is_encrypted("http://a:1", tls()).is_err(), "which of both is meant?");
        assert!(is_encrypted("unix://a", None).is_err());
    }

    #[test]
    fn a_certificate_without_its_key_is_refused() {
        let some = || Some(PathBuf::from("file"));
        let no_key = TlsFlags { cert: some(), ..TlsFlags::default() };
        assert!(no_key.load().is_err());
    }
}
