//! Verifies the other side's certificate against the trusted authorities.
//!
//! rustls applies the rules of the web. Go, and so etcd, also accepts certificates that `openssl`
//! creates by default, which those rules exclude: see [`is_unusual`]. This module accepts such a
//! certificate if the trusted file contains it or its issuer. Longer chains are left to rustls.

use crate::certificate::{is_version_1, parse};
use crate::error::{FileRole, Problem, TlsError};
use crate::pem;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
    verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use std::path::Path;
use std::sync::Arc;
use x509_parser::prelude::{ParsedExtension, X509Certificate};

/// The authorities of one file or store. Verifies servers and clients.
#[derive(Debug)]
pub(crate) struct Authorities {
    trusted: Vec<CertificateDer<'static>>,
    servers: Arc<WebPkiServerVerifier>,
    clients: Arc<dyn ClientCertVerifier>,
    algorithms: WebPkiSupportedAlgorithms,
}

/// The side of a connection that presents a certificate.
#[derive(Clone, Copy)]
enum Side {
    Server,
    Client,
}

impl Authorities {
    /// Parses the content of `file`.
    pub(crate) fn parse(file: &Path, content: &[u8]) -> Result<Arc<Self>, TlsError> {
        let wrong = |problem| TlsError::new(FileRole::Authority, file, problem);
        let trusted = pem::certificates(content).map_err(wrong)?;
        let mut roots = RootCertStore::empty();
        for (number, certificate) in (1..).zip(&trusted) {
            roots.add(certificate.clone()).map_err(|error| {
                wrong(Problem::Unusable(format!("its certificate number {number}: {error}")))
            })?;
        }
        Ok(Self::new(trusted, roots))
    }

    /// Skips what is no usable CA, as directories of CAs may have it. Returns `None` if none is left.
    pub(crate) fn usable_among(mut trusted: Vec<CertificateDer<'static>>) -> Option<Arc<Self>> {
        let mut roots = RootCertStore::empty();
        trusted.retain(|certificate| roots.add(certificate.clone()).is_ok());
        (!trusted.is_empty()).then(|| Self::new(trusted, roots))
    }

    fn new(trusted: Vec<CertificateDer<'static>>, roots: RootCertStore) -> Arc<Self> {
        let (roots, provider) = (Arc::new(roots), crate::provider());
        let algorithms = provider.signature_verification_algorithms;
        let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider);
        Arc::new(Self {
            trusted,
            servers: servers.build().expect("there is one authority at least"),
            clients: clients.build().expect("there is one authority at least"),
            algorithms,
        })
    }

    /// Decides on a certificate that rustls has refused with `refusal`.
    fn reconsider(
        &self,
        refusal: Error,
        (der, intermediates): (&CertificateDer<'_>, &[CertificateDer<'_>]),
        side: Side,
        now: UnixTime,
    ) -> Result<(), Error> {
        let is_listed = self.trusted.contains(der);
        let Some(certificate) = parse(der).filter(|parsed| is_listed || is_unusual(parsed)) else {
            return Err(refusal);
        };
        let mut trusted = self.trusted.iter().filter_map(|trusted| parse(trusted));
        if !is_listed && !trusted.any(|issuer| self.has_issued(&issuer, &certificate)) {
            let unknown = CertificateError::UnknownIssuer.into();
            return Err(if intermediates.is_empty() { unknown } else { refusal });
        }
        Ok(check_use(&certificate, side, now)?)
    }

    fn has_issued(&self, issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
        let may_issue = issuer.is_ca() || is_version_1(issuer);
        // Only rustls checks name constraints.
        let is_unconstrained = matches!(issuer.name_constraints(), Ok(None));
        let key = &issuer.public_key().subject_public_key.data;
        let (signed, signature) =
            (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        let mut algorithms = self.algorithms.all.iter();
        may_issue
            && is_unconstrained
            && issuer.subject().as_raw() == certificate.issuer().as_raw()
            && algorithms.any(|one| one.verify_signature(key, signed, signature).is_ok())
    }
}

/// Returns whether rustls refuses the certificate although Go does not: it is marked as an authority
/// (`openssl req -x509`), has version 1 (`openssl x509 -req`), or is for `anyExtendedKeyUsage`.
fn is_unusual(certificate: &X509Certificate<'_>) -> bool {
    let usage = certificate.extended_key_usage().ok().flatten();
    certificate.is_ca() || is_version_1(certificate) || usage.is_some_and(|usage| usage.value.any)
}

/// Checks what a certificate says of its own use: when, for which side, and under which conditions.
fn check_use(
    certificate: &X509Certificate<'_>,
    side: Side,
    now: UnixTime,
) -> Result<(), CertificateError> {
    let (validity, now) = (certificate.validity(), now.as_secs().cast_signed());
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    let usage = certificate.extended_key_usage().map_err(|_| CertificateError::BadEncoding)?;
    let is_for_side = usage.is_none_or(|usage| match side {
        Side::Server => usage.value.any || usage.value.server_auth,
        Side::Client => usage.value.any || usage.value.client_auth,
    });
    if !is_for_side {
        return Err(CertificateError::InvalidPurpose);
    }
    let mut critical = certificate.extensions().iter().filter(|extension| extension.critical);
    let is_understood = critical.all(|extension| {
        matches!(
            extension.parsed_extension(),
            ParsedExtension::BasicConstraints(_)
                | ParsedExtension::KeyUsage(_)
                | ParsedExtension::ExtendedKeyUsage(_)
                | ParsedExtension::SubjectAlternativeName(_)
        )
    });
    if is_understood { Ok(()) } else { Err(CertificateError::UnhandledCriticalExtension) }
}

impl ServerCertVerifier for Authorities {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified =
            self.servers.verify_server_cert(certificate, intermediates, name, ocsp_response, now);
        verified.or_else(|refusal| {
            self.reconsider(refusal, (certificate, intermediates), Side::Server, now)?;
            // This refuses version 1, which cannot name a host.
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
            Ok(ServerCertVerified::assertion())
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Authorities {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.clients.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.clients.verify_client_cert(certificate, intermediates, now).or_else(|refusal| {
            self.reconsider(refusal, (certificate, intermediates), Side::Client, now)?;
            Ok(ClientCertVerified::assertion())
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = parse(certificate).filter(is_version_1) else {
            return verify_tls12_signature(message, certificate, signed, &self.algorithms);
        };
        let key = &old.public_key().subject_public_key.data;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        if algorithms.any(|one| one.verify_signature(key, message, signed.signature()).is_ok()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = parse(certificate).filter(is_version_1) else {
            return verify_tls13_signature(message, certificate, signed, &self.algorithms);
        };
        let key = old.public_key().raw.into();
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
