//! What an X.509 certificate says of its owner.

use crate::subject;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use std::net::IpAddr;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Version};

/// A certificate in DER. One that cannot be parsed has no names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Certificate(CertificateDer<'static>);

impl From<Vec<u8>> for Certificate {
    fn from(der: Vec<u8>) -> Self {
        Self(der.into())
    }
}

impl Certificate {
    /// Returns the last common name of the subject, as Go does.
    #[must_use]
    pub fn common_name(&self) -> Option<String> {
        subject::common_name(parse(&self.0)?.subject())
    }

    /// Returns the subject as text (RFC 2253), such as `CN=ann,O=Synod`.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        subject::distinguished_name(parse(&self.0)?.subject())
    }

    /// Returns whether its `subjectAltName` covers `host`, a name or an IP address. A wildcard
    /// covers one label. Nothing is looked up in DNS.
    #[must_use]
    pub fn is_for(&self, host: &str) -> bool {
        match (ParsedCertificate::try_from(&self.0), ServerName::try_from(host)) {
            (Ok(certificate), Ok(name)) => verify_server_name(&certificate, &name).is_ok(),
            _ => false,
        }
    }

    /// Returns the host names and IP addresses of its `subjectAltName`.
    #[must_use]
    pub fn hosts(&self) -> Vec<String> {
        let Some(certificate) = parse(&self.0) else { return Vec::new() };
        let names = certificate.subject_alternative_name().ok().flatten();
        names.iter().flat_map(|names| &names.value.general_names).filter_map(host).collect()
    }
}

fn host(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let version_4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = version_4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    }
}

/// Parses a certificate that nothing follows.
pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, certificate) = X509Certificate::from_der(der).ok()?;
    rest.is_empty().then_some(certificate)
}

/// Version 1 has no extensions, so neither hosts nor uses.
pub(crate) fn is_version_1(certificate: &X509Certificate<'_>) -> bool {
    certificate.version() == X509Version::V1
}
