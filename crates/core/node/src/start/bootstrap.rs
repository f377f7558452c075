//! Waits for the bootstrap of the cluster, and makes its record durable.

use crate::bootstrap::{
    AbsenceRequest, Bootstrap, BootstrapConfig, BootstrapObstacle, BootstrapRecord,
};
use crate::config::NodeConfig;
use crate::data::check_may_found;
use crate::error::StartErrorCause;
use crate::identity::{Identity, IdentityFile};
use crate::peer_admission::PeerAdmission;
use std::path::Path;
use std::time::{Duration, Instant};
use synod_group_host::random;
use synod_transport::limits::ANNOUNCED_URLS_MAX;
use synod_transport::{ClusterId, Transport, token_hash};
use tokio::time::timeout;
use tracing::{info, warn};

/// How often a waiting node logs which nodes it waits for.
const WAITING_NOTICE_INTERVAL: Duration = Duration::from_secs(5);

/// How often a waiting node looks for a request to go without absent ones.
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);

/// The state of the bootstrap, as the data directory has it.
pub(super) fn initial_bootstrap(
    config: &NodeConfig,
    identity: &Identity,
) -> Result<Bootstrap, StartErrorCause> {
    let cluster_draw = ClusterId(random::draw().map_err(StartErrorCause::System)?);
    let bootstrap = BootstrapConfig {
        name: config.name.clone(),
        store: identity.store,
        incarnation: identity.incarnation,
        starts: identity.starts.clone(),
        consensus: config.consensus,
        token_hash: token_hash(&config.cluster_token),
        list: config.initial_cluster.clone(),
        peer_urls: config.peer_urls.iter().take(ANNOUNCED_URLS_MAX).cloned().collect(),
        may_bootstrap: config.may_bootstrap,
        founding_version: config.founding_version,
        founding_kind: config.founding_kind,
        cluster_version: identity.cluster_version,
        cluster_draw,
    };
    Bootstrap::new(bootstrap, identity.bootstrap.clone()).map_err(StartErrorCause::Bootstrap)
}

/// Returns the bootstrap record as soon as it is durable.
pub(super) async fn wait_until_bootstrapped(
    data_directory: &Path,
    admission: &PeerAdmission,
    transport: &Transport<PeerAdmission>,
    identity: &mut IdentityFile,
) -> Result<BootstrapRecord, StartErrorCause> {
    if let Some(old) = AbsenceRequest::take(data_directory) {
        // An interrupted command left it. The absent nodes may be there now.
        refuse(&old, &BootstrapObstacle::OldRequest);
    }
    let mut notice_due = Instant::now() + WAITING_NOTICE_INTERVAL;
    loop {
        save_record_if_chosen(data_directory, admission, transport, identity)?;
        {
            let bootstrap = admission.bootstrap();
            if let Some(failure) = bootstrap.failure() {
                return Err(StartErrorCause::Bootstrap(failure.clone()));
            }
            if let Some(record) = bootstrap.record() {
                let saved = identity.identity().bootstrap.as_ref();
                assert_eq!(saved, Some(record), "a node runs with the record of its identity file");
                return Ok(record.clone());
            }
        }
        if Instant::now() >= notice_due {
            let missing = admission.bootstrap().missing().join(", ");
            info!(
                "waiting for the bootstrap of the cluster; not connected yet: {missing}. If a node is \
                 lost, `synod cluster bootstrap` creates the cluster without it"
            );
            notice_due += WAITING_NOTICE_INTERVAL;
        }
        if timeout(REQUEST_INTERVAL, admission.progressed()).await.is_err() {
            bootstrap_without_absent(data_directory, admission);
        }
    }
}

/// Follows a request of `synod cluster bootstrap`, if there is one.
fn bootstrap_without_absent(data_directory: &Path, admission: &PeerAdmission) {
    let Some(request) = AbsenceRequest::take(data_directory) else { return };
    let names = request.names.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    match admission.bootstrap().bootstrap_without(&request.names) {
        Ok(()) => info!("creating the cluster without {names}"),
        Err(obstacle) => {
            warn!("cannot create the cluster without {names}: {obstacle}");
            refuse(&request, &obstacle);
        }
    }
}

fn refuse(request: &AbsenceRequest, obstacle: &BootstrapObstacle) {
    if let Err(error) = request.refuse(obstacle) {
        warn!("cannot answer in the data directory: {error}");
    }
}

/// Makes a chosen record durable, then sends it to the peers.
fn save_record_if_chosen(
    data_directory: &Path,
    admission: &PeerAdmission,
    transport: &Transport<PeerAdmission>,
    identity: &mut IdentityFile,
) -> Result<(), StartErrorCause> {
    let Some(record) = admission.bootstrap().record_to_save().cloned() else { return Ok(()) };
    // Also a node that only wants to join is among the founders if its peers begin a new cluster.
    check_may_found(data_directory)?;
    identity.save_bootstrap_record(&record).map_err(StartErrorCause::Identity)?;
    admission.cluster_version().send_replace(identity.identity().cluster_version);
    admission.bootstrap().record_saved();
    info!(cluster = %record.cluster, members = %record.names(), "the cluster is bootstrapped");
    transport.renew_hello();
    Ok(())
}
