//! The members of a cluster that this program runs itself.

use super::change::order_addition;
use super::members;
use std::time::Duration;
use synod_api::etcdserverpb::StatusRequest;
use synod_api::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_client::Kind;
use tokio::time::sleep;

/// How long to wait before a request is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Adds a member with this peer URL, unless an earlier attempt did. Tries until the cluster answers.
///
/// # Errors
/// The cluster refuses it.
pub async fn expect(global: &Global, peer_url: &str) -> Result<(), String> {
    loop {
        match try_expect(global, peer_url).await {
            Ok(()) => return Ok(()),
            Err(Problem::Unavailable(_) | Problem::Unknown(_)) => sleep(RETRY_DELAY).await,
            Err(problem) => return Err(problem.to_string()),
        }
    }
}

async fn try_expect(global: &Global, peer_url: &str) -> Result<(), Problem> {
    let cluster = Cluster::new(global)?;
    let peer_url = peer_url.to_owned();
    if members(&cluster).await?.iter().any(|member| member.peer_ur_ls.contains(&peer_url)) {
        return Ok(());
    }
    order_addition(&cluster, vec![peer_url], false).await.map(drop)
}

/// Waits until the member at the endpoints votes.
pub async fn wait_for_vote(global: &Global) {
    while !votes(global).await.unwrap_or(false) {
        sleep(RETRY_DELAY).await;
    }
}

async fn votes(global: &Global) -> Result<bool, Problem> {
    let status =
        |channel| async move { MaintenanceClient::new(channel).status(StatusRequest {}).await };
    Ok(!Cluster::new(global)?.call(Kind::Read, status).await?.is_learner)
}

/// Returns whether the cluster says that it has no member with this name.
pub async fn is_gone(global: &Global, name: &str) -> bool {
    let Ok(cluster) = Cluster::new(global) else { return false };
    let members = members(&cluster).await;
    members.is_ok_and(|members| members.iter().all(|member| member.name != name))
}
