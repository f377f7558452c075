//! Loads the TLS files of both ports and warns if they do not restrict access.

use crate::exit::Failed;
use crate::plan::Plan;
use std::sync::Arc;
use synod_cli::exit::Exit;
use synod_cli::url::HostPort;
use synod_frontend::Metrics;
use synod_node::PeerTls;
use synod_setup::Renewer;
use synod_tls::{FileCheck, FileRole, Identity, PeerFiles, ServerFiles, ServerTls, TlsError};
use tracing::warn;

/// The TLS configuration of each port that has one.
#[derive(Clone)]
pub(crate) struct PortTls {
    pub(crate) client: Option<ServerTls>,
    /// The same without client certificates, if a protocol waives them.
    pub(crate) anonymous: Option<ServerTls>,
    pub(crate) peer: Option<PeerTls>,
}

impl PortTls {
    /// Reads the files and generates self-signed certificates if the flags ask for them.
    pub(crate) fn load(plan: &Plan) -> Result<Self, Failed> {
        let client = plan.tls.client.clone().map(ServerTls::for_clients).transpose();
        let waived = plan
            .tls
            .client
            .clone()
            .filter(|_| plan.protocols.iter().any(|it| it.is_among(&plan.waived_ports)));
        let anonymous = waived
            .map(|files| ServerTls::for_clients(ServerFiles { client_authorities: None, ..files }))
            .transpose();
        let peer = plan.tls.peer.clone().map(PeerTls::load).transpose();
        warn_of_open_ports(plan);
        Ok(Self {
            client: client.map_err(|error| failed("", &error))?,
            anonymous: anonymous.map_err(|error| failed("", &error))?,
            peer: peer.map_err(|error| failed(peer_prefix(plan, &error), &error))?,
        })
    }

    /// Lets the built-in CA, if there is one, sign for the names that only a handshake tells.
    pub(crate) fn with_builtin_ca(self, renewer: Option<&Arc<Renewer>>) -> Self {
        let Some(renewer) = renewer else { return self };
        let with_signer = |tls: ServerTls| tls.with_signer(renewer.clone());
        Self {
            client: self.client.map(with_signer),
            anonymous: self.anonymous.map(with_signer),
            peer: self.peer,
        }
    }

    /// Returns once new connections use the current files, or those have turned out to be broken. Blocks on file I/O.
    pub(crate) fn reload(&self) {
        let mut is_settling = true;
        while std::mem::take(&mut is_settling) {
            let clients = self.client.iter().chain(&self.anonymous).map(ServerTls::check_files);
            for check in clients.chain(self.peer.iter().flat_map(PeerTls::check_files)) {
                match check {
                    FileCheck::Settling => is_settling = true,
                    FileCheck::Broken(error) => warn!("the new TLS files cannot be used: {error}"),
                    FileCheck::Unchanged | FileCheck::Replaced => {}
                }
            }
        }
    }

    /// The metrics of a new node, with the expiry of the certificates that are in use at each request.
    pub(crate) fn metrics(&self) -> Metrics {
        let (metrics, expiries) = (Metrics::default(), self.expiries());
        metrics.add_families(move |text| {
            let name = "synod_certificate_expiry_timestamp_seconds";
            text.family(name, "gauge", "When this member's certificate expires, since 1970.");
            expiries().into_iter().for_each(|(port, at)| text.sample(name, &[("port", port)], at));
        });
        metrics
    }

    /// Tells when the certificate and the trusted CA of each port expire that are in use at the time, in seconds since 1970.
    pub(crate) fn expiries(&self) -> impl Fn() -> Vec<(&'static str, i64)> + Send + Sync + use<> {
        let (client, peer) = (self.client.clone(), self.peer.clone());
        move || {
            let ports = [
                ("clients", client.as_ref().and_then(ServerTls::expiry_seconds)),
                ("peers", peer.as_ref().and_then(PeerTls::expiry_seconds)),
                ("clients-ca", client.as_ref().and_then(ServerTls::authority_expiry_seconds)),
                ("peers-ca", peer.as_ref().and_then(PeerTls::authority_expiry_seconds)),
            ];
            ports.into_iter().filter_map(|(port, expiry)| Some((port, expiry?))).collect()
        }
    }
}

impl Plan {
    /// Reads the certificates and keys that the flags name.
    ///
    /// # Errors
    /// The node would refuse one.
    pub fn check_certificates(&self) -> Result<(), String> {
        PortTls::load(self).map(drop).map_err(|failed| failed.text)
    }
}

/// Returns how the flag of the peer file at fault begins.
fn peer_prefix(plan: &Plan, error: &TlsError) -> &'static str {
    match &plan.tls.peer {
        Some(PeerFiles::Signed { dialling: Some(Identity { certificate, key }), .. })
            if error.role != FileRole::Authority && [certificate, key].contains(&&error.file) =>
        {
            "peer-client-"
        }
        _ => "peer-",
    }
}

fn failed(prefix: &str, error: &TlsError) -> Failed {
    let flag = match error.role {
        FileRole::Certificate => "cert-file",
        FileRole::Key => "key-file",
        FileRole::Authority => "trusted-ca-file",
    };
    Failed { exit: Exit::CannotStart, text: format!("--{prefix}{flag}: {error}") }
}

/// Warns of ports beyond loopback that are encrypted but do not check certificates.
fn warn_of_open_ports(plan: &Plan) {
    let is_open = |addresses: &[HostPort]| addresses.iter().any(|address| !address.is_loopback());
    // With the built-in CAs, clients log in, and health warns if they need not.
    let accepts_anyone =
        |files: &ServerFiles| files.client_authorities.is_none() && plan.tls.builtin.is_none();
    if plan.tls.client.as_ref().is_some_and(accepts_anyone) && is_open(&plan.listen_client) {
        warn!(
            "clients need no certificate: anyone who can connect to the client port can read and \
             write all data. Set --trusted-ca-file to require certificates"
        );
    }
    if matches!(plan.tls.peer, Some(PeerFiles::SelfSigned(_))) && is_open(&plan.listen_peer) {
        warn!(
            "--peer-auto-tls does not check certificates: anyone who can connect to the peer port \
             can act as a node. Set --peer-cert-file and --peer-trusted-ca-file to check them"
        );
    }
}
