//! Certificate authorities for tests, and their files.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose, date_time_ymd,
};
use std::fs;
use std::path::{Path, PathBuf};

/// Where a certificate and its key lie.
#[derive(Clone, Debug)]
pub struct Pair {
    /// The certificate, in PEM.
    pub certificate: PathBuf,
    /// The private key, in PEM.
    pub key: PathBuf,
}

/// Signs certificates. Its own is at `file`.
pub struct Authority {
    issuer: CertifiedIssuer<'static, KeyPair>,
    /// The CA's certificate, in PEM.
    pub file: PathBuf,
}

impl Authority {
    /// A new one, whose certificate lies in `directory`.
    pub fn new(directory: &Path, name: &str) -> Self {
        Self::new_with(directory, name, |_| {})
    }

    /// The same, with something changed.
    pub fn new_with(
        directory: &Path,
        name: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut params = authority_params(name);
        change(&mut params);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        Self::saved(directory, name, issuer)
    }

    /// An intermediate authority below this one.
    pub fn delegate(&self, directory: &Path, name: &str) -> Self {
        let key = KeyPair::generate().unwrap();
        let issuer = CertifiedIssuer::signed_by(authority_params(name), key, &self.issuer).unwrap();
        Self::saved(directory, name, issuer)
    }

    fn saved(directory: &Path, name: &str, issuer: CertifiedIssuer<'static, KeyPair>) -> Self {
        let file = directory.join(format!("{name}.pem"));
        fs::write(&file, issuer.pem()).unwrap();
        Self { issuer, file }
    }

    /// The key with which it signs.
    pub fn key(&self) -> &KeyPair {
        self.issuer.key()
    }

    /// A certificate for loopback, good for both sides, in `directory/name.pem`.
    pub fn issue(&self, directory: &Path, name: &str) -> Pair {
        self.issue_for(directory, name, &["localhost", "127.0.0.1", "::1"], |_| {})
    }

    /// The same for other hosts, with something changed.
    pub fn issue_for(
        &self,
        directory: &Path,
        name: &str,
        hosts: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> Pair {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = CertificateParams::new(hosts).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let pair = Pair {
            certificate: directory.join(format!("{name}.pem")),
            key: directory.join(format!("{name}.key")),
        };
        fs::write(&pair.certificate, certificate.pem()).unwrap();
        fs::write(&pair.key, key.serialize_pem()).unwrap();
        pair
    }
}

/// Makes a certificate end long ago.
pub fn ended(params: &mut CertificateParams) {
    params.not_before = date_time_ymd(2001, 1, 1);
    params.not_after = date_time_ymd(2002, 2, 2);
}

/// Makes a certificate begin far in the future.
pub fn not_yet(params: &mut CertificateParams) {
    params.not_before = date_time_ymd(2090, 1, 1);
}

/// Makes a certificate one for clients only.
pub fn for_clients(params: &mut CertificateParams) {
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
}

/// Makes a certificate one for servers only.
pub fn for_servers(params: &mut CertificateParams) {
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
}

/// Marks a certificate as an authority, as `openssl req -x509` does.
pub fn marked_as_authority(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    marked_as_authority(&mut params);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}
