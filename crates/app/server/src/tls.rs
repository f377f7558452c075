//! The TLS flags of a node, and their check against each other and the URLs. Reads no files.
//!
//! # Invariants
//! A port with an `https` URL has a certificate. The peer port uses TLS with every peer or with
//! none.

use clap::Args;
use std::path::{Path, PathBuf};
use synod_cli::url::{HostPort, Scheme};
use synod_setup::{Hosts, Pki, Port, RenewerOptions};
use synod_tls::{AllowedNames, Identity, PeerFiles, SelfSigned, ServerFiles};

/// Directory, in the data directory, of self-signed certificates.
const SELF_SIGNED_DIRECTORY: &str = "tls";

/// Names of this machine in every self-signed certificate, for tools that run on it.
const OWN_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The flags that `--builtin-ca` replaces.
const OF_OWN_CERTIFICATES: [&str; 13] = [
    "cert_file",
    "key_file",
    "trusted_ca_file",
    "client_cert_auth",
    "auto_tls",
    "peer_cert_file",
    "peer_key_file",
    "peer_client_cert_file",
    "peer_client_key_file",
    "peer_cert_allowed_cn",
    "peer_cert_allowed_hostname",
    "peer_trusted_ca_file",
    "peer_auto_tls",
];

/// TLS flags, with etcd's names.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct TlsFlags {
    /// Take all certificates from the cluster's own CAs, and renew them. `synod init` and `synod join`
    /// set this. Clients need no certificate
    #[arg(long, conflicts_with_all = OF_OWN_CERTIFICATES)]
    pub(crate) builtin_ca: bool,

    /// With --builtin-ca: keep the CA file and the members' addresses current in this directory, for
    /// clients on this machine
    #[arg(long, value_name = "DIRECTORY", requires = "builtin_ca")]
    publish_dir: Option<PathBuf>,

    /// Certificate for the client port, followed by its intermediate certificates (PEM). This file
    /// and those of the following flags are reloaded when they change
    #[arg(long, value_name = "FILE")]
    cert_file: Option<PathBuf>,

    /// Private key of --cert-file (PEM)
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,

    /// CA certificates (PEM); clients must present a certificate that one of them signed
    #[arg(long, value_name = "FILE")]
    pub(crate) trusted_ca_file: Option<PathBuf>,

    /// Require client certificates; --trusted-ca-file implies this
    #[arg(long)]
    client_cert_auth: bool,

    /// Without --cert-file: encrypt with a self-signed certificate, which is kept in the data
    /// directory
    #[arg(long)]
    auto_tls: bool,

    /// Certificate for connections with other nodes, incoming and outgoing (PEM)
    #[arg(long, value_name = "FILE")]
    peer_cert_file: Option<PathBuf>,

    /// Private key of --peer-cert-file (PEM)
    #[arg(long, value_name = "FILE")]
    peer_key_file: Option<PathBuf>,

    /// Certificate for outgoing connections to other nodes, instead of --peer-cert-file (PEM)
    #[arg(long, value_name = "FILE")]
    peer_client_cert_file: Option<PathBuf>,

    /// Private key of --peer-client-cert-file (PEM)
    #[arg(long, value_name = "FILE")]
    peer_client_key_file: Option<PathBuf>,

    /// Common names, separated by commas; the certificate of a node that connects must have one.
    /// Without this flag and the next, it must name the host of that node's peer URL
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) peer_cert_allowed_cn: Vec<String>,

    /// Hosts, separated by commas; the certificate of a node that connects must be valid for one
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    pub(crate) peer_cert_allowed_hostname: Vec<String>,

    /// CA certificates (PEM); other nodes must present a certificate that one of them signed. Use
    /// another CA than for clients
    #[arg(long, value_name = "FILE")]
    peer_trusted_ca_file: Option<PathBuf>,

    /// Require certificates of other nodes; --peer-cert-file implies this
    #[arg(long)]
    peer_client_cert_auth: bool,

    /// Without --peer-cert-file: encrypt with self-signed certificates. This protects from
    /// eavesdropping, but anyone who can connect to the peer port can act as a node
    #[arg(long)]
    peer_auto_tls: bool,
}

/// URLs of both ports, which the certificates must match.
pub(crate) struct Urls<'a> {
    pub(crate) listen_client: &'a [HostPort],
    pub(crate) advertise_client: &'a [HostPort],
    pub(crate) listen_peer: &'a [HostPort],
    pub(crate) advertise_peer: &'a [HostPort],
    /// Peer URLs of all nodes, including this one.
    pub(crate) cluster: &'a [HostPort],
}

/// The files of both ports.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct TlsPlan {
    pub(crate) client: Option<ServerFiles>,
    pub(crate) peer: Option<PeerFiles>,
    /// Set if the node writes these files itself, with the built-in CAs.
    pub(crate) builtin: Option<RenewerOptions>,
}

impl TlsPlan {
    /// Checks the flags against each other and against the URLs.
    ///
    /// # Errors
    /// Returns a message that names the flags.
    pub(crate) fn of_flags(
        flags: &TlsFlags,
        data_directory: &Path,
        urls: &Urls<'_>,
    ) -> Result<Self, String> {
        let plan = match flags.builtin_ca {
            true => Self::of_builtin_ca(flags, Pki::of(data_directory), urls),
            false => Self {
                client: client_files(flags, data_directory, urls)?,
                peer: peer_files(flags, data_directory, urls)?,
                builtin: None,
            },
        };
        check_client_urls(plan.client.is_some(), urls)?;
        check_peer_urls(plan.peer.is_some(), urls)?;
        Ok(plan)
    }

    fn of_builtin_ca(flags: &TlsFlags, pki: Pki, urls: &Urls<'_>) -> Self {
        let clients = hosts([urls.listen_client, urls.advertise_client]);
        let hosts = Hosts { clients, peers: hosts([urls.listen_peer, urls.advertise_peer]) };
        Self {
            client: Some(ServerFiles {
                identity: pki.identity(Port::Clients),
                self_signed: None,
                client_authorities: None,
            }),
            peer: Some(PeerFiles::Signed {
                identity: pki.identity(Port::Peers),
                dialling: None,
                authorities: pki.peer_authorities(),
                allowed: None,
            }),
            builtin: Some(RenewerOptions {
                pki,
                hosts,
                publish_directory: flags.publish_dir.clone(),
            }),
        }
    }
}

fn client_files(
    flags: &TlsFlags,
    data_directory: &Path,
    urls: &Urls<'_>,
) -> Result<Option<ServerFiles>, String> {
    let given = identity("", flags.cert_file.as_ref(), flags.key_file.as_ref())?;
    let client_authorities = flags.trusted_ca_file.clone();
    if flags.client_cert_auth && client_authorities.is_none() {
        return Err("--client-cert-auth needs the authorities that sign client certificates: set \
                    --trusted-ca-file"
            .to_owned());
    }
    let (identity, self_signed) = match given {
        Some(identity) => (identity, None),
        None if flags.auto_tls => {
            let hosts = hosts([urls.listen_client, urls.advertise_client]);
            let self_signed =
                SelfSigned { directory: self_signed_directory(data_directory, "client"), hosts };
            (self_signed.identity(), Some(self_signed))
        }
        None if client_authorities.is_some() => {
            return Err("--trusted-ca-file: to check client certificates, the node needs one \
                        itself: set --cert-file and --key-file, or --auto-tls"
                .to_owned());
        }
        None => return Ok(None),
    };
    Ok(Some(ServerFiles { identity, self_signed, client_authorities }))
}

fn peer_files(
    flags: &TlsFlags,
    data_directory: &Path,
    urls: &Urls<'_>,
) -> Result<Option<PeerFiles>, String> {
    let given = identity("peer-", flags.peer_cert_file.as_ref(), flags.peer_key_file.as_ref())?;
    let demands = flags.peer_client_cert_auth || flags.peer_trusted_ca_file.is_some();
    let (certificate, key) = (&flags.peer_client_cert_file, &flags.peer_client_key_file);
    let dialling = identity("peer-client-", certificate.as_ref(), key.as_ref())?;
    let allowed = allowed_names(flags)?;
    match (given, &flags.peer_trusted_ca_file) {
        (Some(identity), Some(authorities)) => {
            let authorities = authorities.clone();
            Ok(Some(PeerFiles::Signed { identity, dialling, authorities, allowed }))
        }
        (None, _) if allowed.is_some() || dialling.is_some() => {
            Err("--peer-cert-allowed-cn, --peer-cert-allowed-hostname and --peer-client-cert-file \
                 need signed certificates: set --peer-cert-file, --peer-key-file and \
                 --peer-trusted-ca-file"
                .to_owned())
        }
        (Some(_), None) => Err("--peer-cert-file needs the authorities of the other nodes: set \
                                --peer-trusted-ca-file"
            .to_owned()),
        (None, _) if demands => {
            Err("--peer-trusted-ca-file and --peer-client-cert-auth: to check the certificates of \
                 other nodes, this node needs one itself: set --peer-cert-file and --peer-key-file"
                .to_owned())
        }
        (None, _) if flags.peer_auto_tls => {
            let hosts = hosts([urls.listen_peer, urls.advertise_peer]);
            let directory = self_signed_directory(data_directory, "peer");
            Ok(Some(PeerFiles::SelfSigned(SelfSigned { directory, hosts })))
        }
        (None, _) => Ok(None),
    }
}

/// Returns the allowed names of peers. An empty value counts as unset, as in etcd.
fn allowed_names(flags: &TlsFlags) -> Result<Option<AllowedNames>, String> {
    let names = |given: &[String]| -> Vec<String> {
        let names = given.iter().map(|name| name.trim().to_owned());
        names.filter(|name| !name.is_empty()).collect()
    };
    let (common, hosts) =
        (names(&flags.peer_cert_allowed_cn), names(&flags.peer_cert_allowed_hostname));
    match (common.is_empty(), hosts.is_empty()) {
        (true, true) => Ok(None),
        (false, true) => Ok(Some(AllowedNames::CommonNames(common))),
        (true, false) => Ok(Some(AllowedNames::Hosts(hosts))),
        (false, false) => {
            Err("--peer-cert-allowed-cn and --peer-cert-allowed-hostname exclude each \
                               other: set one of them"
                .to_owned())
        }
    }
}

fn identity(
    prefix: &str,
    certificate: Option<&PathBuf>,
    key: Option<&PathBuf>,
) -> Result<Option<Identity>, String> {
    match (certificate, key) {
        (Some(certificate), Some(key)) => {
            Ok(Some(Identity { certificate: certificate.clone(), key: key.clone() }))
        }
        (None, None) => Ok(None),
        _ => Err(format!("--{prefix}cert-file and --{prefix}key-file belong together: set both")),
    }
}

fn self_signed_directory(data_directory: &Path, port: &str) -> PathBuf {
    data_directory.join(SELF_SIGNED_DIRECTORY).join(port)
}

/// Returns the hosts of a port's URLs and [`OWN_HOSTS`], sorted, without duplicates.
fn hosts(addresses: [&[HostPort]; 2]) -> Vec<String> {
    let named = addresses.into_iter().flatten().filter(|address| !address.is_every_address());
    let named = named.map(|address| address.host.clone());
    let mut hosts: Vec<String> = OWN_HOSTS.map(str::to_owned).into_iter().chain(named).collect();
    hosts.sort();
    hosts.dedup();
    hosts
}

/// Checks the client URLs. With a certificate, both `https` and `http` URLs are allowed.
fn check_client_urls(has_tls: bool, urls: &Urls<'_>) -> Result<(), String> {
    let flag = "listen-client-urls";
    if !has_tls {
        let remedy = "set --cert-file and --key-file, or --auto-tls";
        refuse_https(flag, urls.listen_client, remedy)?;
        return refuse_https("advertise-client-urls", urls.advertise_client, remedy);
    }
    if urls.listen_client.iter().all(|address| address.scheme == Scheme::Http) {
        let address = &urls.listen_client[0];
        return Err(format!(
            "--{flag}: {address} is not encrypted, but there is a certificate for clients: write {}, \
             or remove the certificate",
            address.with_scheme(Scheme::Https)
        ));
    }
    Ok(())
}

fn check_peer_urls(has_tls: bool, urls: &Urls<'_>) -> Result<(), String> {
    let all = [
        ("listen-peer-urls", urls.listen_peer),
        ("initial-advertise-peer-urls", urls.advertise_peer),
        ("initial-cluster", urls.cluster),
    ];
    for (flag, addresses) in all {
        if has_tls {
            let plain = addresses.iter().find(|address| address.scheme == Scheme::Http);
            if let Some(address) = plain {
                return Err(format!(
                    "--{flag}: {address} is not encrypted, but this node uses TLS with every peer: \
                     write {} for each node, or remove the peer certificate",
                    address.with_scheme(Scheme::Https)
                ));
            }
        } else {
            refuse_https(
                flag,
                addresses,
                "set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or --peer-auto-tls",
            )?;
        }
    }
    Ok(())
}

fn refuse_https(flag: &str, addresses: &[HostPort], remedy: &str) -> Result<(), String> {
    match addresses.iter().find(|address| address.scheme == Scheme::Https) {
        None => Ok(()),
        Some(address) => Err(format!("--{flag}: {address} needs a certificate: {remedy}")),
    }
}

#[cfg(test)]
mod tests;
