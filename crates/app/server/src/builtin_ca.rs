//! Connects `synod-setup` to a node: its join tokens, and `--builtin-ca`.
//!
//! # Invariants
//! A node with `--builtin-ca` asks for no client certificates, so it serves no client before it knows that the cluster has users.

use crate::exit::Failed;
use crate::plan::Plan;
use crate::port_tls::PortTls;
use crate::protocols::bucket_hosts;
use crate::root_password::{self, RETRY_DELAY};
use std::sync::Arc;
use synod_access::{Audit, Backend};
use synod_cli::ports::without_scheme;
use synod_consensus::{GroupId, Protocol};
use synod_files_server::MasterKeys;
use synod_frontend::Frontend;
use synod_node::{NodeConfig, NodeHandle};
use synod_setup::{FilesKeys, Renewer, Setup, Signer};
use synod_tls::PeerFiles;
use tokio::time::sleep;
use tracing::warn;

const NO_USERS: &str = "--builtin-ca: this cluster has no users, so it would serve everybody. If the data \
    directory has lost its data, empty it, and run `synod join`";

/// Renews the certificates that are due, before they are loaded.
pub(crate) fn renew(plan: &Plan) -> Result<Option<Arc<Renewer>>, Failed> {
    let Some(options) = plan.tls.builtin.clone() else { return Ok(None) };
    let serves_s3 = plan.protocols.iter().any(|offer| offer.name() == "s3");
    let further_hosts = plan.settings.follow(move |settings| {
        let named = settings.cert_hosts.iter().chain(&settings.service_name).cloned();
        named.chain(bucket_hosts(settings).filter(|_| serves_s3)).collect()
    });
    let opened = Renewer::open(options, further_hosts);
    opened.map(Some).map_err(|error| Failed::cannot_start(format!("--builtin-ca: {error}")))
}

/// The signed certificates of a node that is about to serve.
pub(crate) struct Certificates {
    /// `None` if the operator signs them.
    renewer: Option<Arc<Renewer>>,
    signer: Signer,
    tls: PortTls,
    client_address: String,
    peer_address: String,
    consensus: Protocol,
}

impl Certificates {
    /// `None` if a machine that joins could not verify this node, or this node not that machine.
    pub(crate) fn of(
        plan: &Plan,
        renewer: Option<Arc<Renewer>>,
        tls: &PortTls,
        config: &NodeConfig,
    ) -> Option<Self> {
        let client_url = config.client_urls.iter().find(|url| url.starts_with("https://"));
        let signs_clients = plan.tls.client.as_ref().is_some_and(|it| it.self_signed.is_none());
        let signs_peers = matches!(plan.tls.peer, Some(PeerFiles::Signed { .. }));
        let signer = match renewer {
            Some(_) => Signer::Builtin,
            None if signs_clients && signs_peers && client_url.is_some() => {
                Signer::Operator(plan.flags_for_newcomers.lines())
            }
            None => return None,
        };
        Some(Self {
            renewer,
            signer,
            tls: tls.clone(),
            client_address: without_scheme(client_url.unwrap_or(&config.client_urls[0])).to_owned(),
            peer_address: without_scheme(&config.peer_urls[0]).to_owned(),
            consensus: config.consensus,
        })
    }

    /// Adds the calls and metrics to `frontend`. Returns the task that renews the certificates of the built-in CAs.
    pub(crate) fn install(
        self,
        frontend: &mut Frontend,
        master_keys: &MasterKeys,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let Self { renewer, signer, tls, client_address, peer_address, consensus } = self;
        let meta = frontend.as_node().in_group(GroupId::META);
        frontend.extensions.insert(Setup {
            meta: meta.clone(),
            client_address,
            peer_address,
            consensus,
            files_keys: FilesKeys(master_keys.reveal()),
            signer,
        });
        let renewer = renewer?;
        let measured = Arc::clone(&renewer);
        frontend.metrics.add_families(move |text| measured.write_metrics(text));
        Some(renewer.run(meta, move || tls.reload()))
    }
}

/// Completes once clients may be served. The first node of `synod init` creates `root` here.
pub(crate) async fn secure(plan: &Plan, node: &NodeHandle, audit: &Audit) -> Result<(), Failed> {
    let Some(builtin) = &plan.tls.builtin else { return Ok(()) };
    let file = builtin.pki.first_password();
    if file.exists() {
        root_password::secure(
            node,
            &root_password::read(&file),
            plan.logins.hash_cost.get(),
            audit,
        )
        .await?;
        if let Err(error) = std::fs::remove_file(&file) {
            warn!("cannot delete {}, which has the password of root: {error}", file.display());
        }
    }
    let is_enabled = || node.accounts().read().settings().enabled;
    while !is_enabled() && node.confirm_accounts().await.is_err() {
        sleep(RETRY_DELAY).await;
    }
    if node.accounts().read().is_new() {
        return Err(Failed::cannot_start(NO_USERS.to_owned()));
    }
    Ok(())
}
