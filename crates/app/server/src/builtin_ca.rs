//! `--builtin-ca`: connects `synod-setup` to a node.
//!
//! # Invariants
//! Such a node asks for no client certificates, so it serves no client before it knows that the cluster has users.

use crate::exit::Failed;
use crate::plan::Plan;
use crate::port_tls::PortTls;
use crate::root_password::{self, RETRY_DELAY};
use std::sync::Arc;
use synod_access::{Audit, Backend};
use synod_cli::ports::without_scheme;
use synod_consensus::{GroupId, Protocol};
use synod_files_server::MasterKeys;
use synod_frontend::Frontend;
use synod_node::{NodeConfig, NodeHandle};
use synod_setup::{FilesKeys, Renewer, Setup};
use tokio::time::sleep;
use tracing::warn;

const NO_USERS: &str = "--builtin-ca: this cluster has no users, so it would serve everybody. If the data \
    directory has lost its data, empty it, and run `synod join`";

/// Renews the certificates that are due, before they are loaded.
pub(crate) fn renew(plan: &Plan) -> Result<Option<Arc<Renewer>>, Failed> {
    let opened = plan.tls.builtin.clone().map(Renewer::open).transpose();
    opened.map_err(|error| Failed::cannot_start(format!("--builtin-ca: {error}")))
}

/// The built-in CAs of a node that is about to serve.
pub(crate) struct BuiltinCa {
    renewer: Arc<Renewer>,
    tls: PortTls,
    client_address: String,
    peer_address: String,
    consensus: Protocol,
}

impl BuiltinCa {
    pub(crate) fn new(renewer: Arc<Renewer>, tls: &PortTls, config: &NodeConfig) -> Self {
        Self {
            renewer,
            tls: tls.clone(),
            client_address: without_scheme(&config.client_urls[0]).to_owned(),
            peer_address: without_scheme(&config.peer_urls[0]).to_owned(),
            consensus: config.consensus,
        }
    }

    /// Adds the calls and metrics to `frontend`. Returns the task that renews the certificates.
    pub(crate) fn install(
        self,
        frontend: &mut Frontend,
        master_keys: &MasterKeys,
    ) -> impl Future<Output = ()> + use<> {
        let Self { renewer, tls, client_address, peer_address, consensus } = self;
        let meta = frontend.as_node().in_group(GroupId::META);
        frontend.extensions.insert(Setup {
            meta: meta.clone(),
            client_address,
            peer_address,
            consensus,
            files_keys: FilesKeys(master_keys.reveal()),
        });
        let measured = Arc::clone(&renewer);
        frontend.metrics.add_families(move |text| measured.write_metrics(text));
        renewer.run(meta, move || tls.reload())
    }
}

/// Completes once clients may be served. The first node of `synod init` creates `root` here.
pub(crate) async fn secure(plan: &Plan, node: &NodeHandle, audit: &Audit) -> Result<(), Failed> {
    let Some(builtin) = &plan.tls.builtin else { return Ok(()) };
    let file = builtin.pki.first_password();
    if file.exists() {
        root_password::secure(node, &root_password::read(&file), plan.logins.hash_cost, audit)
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
