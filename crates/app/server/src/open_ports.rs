//! Refuses ports beyond loopback that have TLS, but admit anybody. `plan.rs` refuses those without TLS.
//!
//! # Invariants
//! Without `--insecure`, a client from another machine needs a certificate or a login, and a peer needs a signed certificate.

use crate::exit::Failed;
use crate::plan::Plan;
use crate::root_password::RETRY_DELAY;
use std::future::pending;
use std::time::Duration;
use synod_access::Backend;
use synod_api::etcdserverpb::{AuthStatusRequest, auth_client::AuthClient};
use synod_cli::tls::{TlsFlags, connection_settings};
use synod_cli::url::{HostPort, Scheme};
use synod_node::NodeHandle;
use tokio::time::{sleep, timeout};
use tracing::info;

const METRICS_FLAG: &str = "listen-metrics-urls";

/// How long clients wait until the cluster has recorded that this node needs logins. A full disk must not keep them out.
const RECORD_WAIT_MAX: Duration = Duration::from_secs(3);

/// How long the check before a restart waits for the running node. It is below the time that the node gives the check.
const ASK_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether only logins keep strangers from one of the node's ports.
pub(crate) fn needs_logins(plan: &Plan) -> bool {
    port_without_certificates(plan).is_some()
}

/// Refuses a restart that [`check_client_ports`] would end. The running node has the data, so this asks it whether the cluster
/// requires a login. If it does not tell, the start decides.
pub(crate) async fn check_before_restart(plan: &Plan) -> Result<(), Failed> {
    let Some(port) = port_without_certificates(plan) else { return Ok(()) };
    let Some(own) = plan.listen_client.first() else { return Ok(()) };
    match timeout(ASK_TIMEOUT, ask_whether_login_is_required(own)).await {
        Ok(Some(false)) => Err(open_to_anybody(port)),
        Ok(Some(true) | None) | Err(_) => Ok(()),
    }
}

async fn ask_whether_login_is_required(own: &HostPort) -> Option<bool> {
    // The address is one of this machine, and the request has no secret.
    let tls = match own.scheme {
        Scheme::Https => TlsFlags::unverified().load().ok()?,
        Scheme::Http => None,
    };
    let (_, settings) = connection_settings(&own.to_string(), tls.as_ref(), ASK_TIMEOUT).ok()?;
    let mut client = AuthClient::new(settings.connect().await.ok()?);
    Some(client.auth_status(AuthStatusRequest {}).await.ok()?.into_inner().enabled)
}

/// Completes once clients may be served. If only logins keep strangers from a port, the cluster must require them from now on.
pub(crate) async fn check_client_ports(plan: &Plan, node: &NodeHandle) -> Result<(), Failed> {
    let Some(port) = port_without_certificates(plan) else { return Ok(()) };
    // Without the record, authentication may have been disabled after the local state.
    if requires_login(node) && node.keeps_authentication() {
        return Ok(());
    }
    info!("clients wait until a majority confirms that the cluster requires a login");
    while node.confirm_accounts().await.is_err() {
        sleep(RETRY_DELAY).await;
    }
    if !requires_login(node) {
        return Err(open_to_anybody(port));
    }
    // `guard_client_ports` goes on with it.
    let _elapsed = timeout(RECORD_WAIT_MAX, node.keep_authentication()).await;
    Ok(())
}

/// Tells the cluster whether this node needs logins. Completes if it loses them all the same, which ends the node: a member of
/// release 0.5 disables authentication without a check, and any member does until the need is recorded.
pub(crate) async fn guard_client_ports(plan: &Plan, node: &NodeHandle) -> Failed {
    let Some(port) = port_without_certificates(plan) else {
        node.release_authentication().await;
        return pending().await;
    };
    let recording = async {
        node.keep_authentication().await;
        pending().await
    };
    tokio::select! {
        never = recording => never,
        () = until_disabled(node) => open_to_anybody(port),
    }
}

async fn until_disabled(node: &NodeHandle) {
    let mut changed = node.accounts().changed();
    while requires_login(node) {
        changed.changed().await.expect("the node keeps its accounts");
    }
}

fn requires_login(node: &NodeHandle) -> bool {
    node.accounts().read().settings().enabled
}

fn open_to_anybody((flag, address): (&str, &HostPort)) -> Failed {
    if flag == METRICS_FLAG {
        return Failed::cannot_start(format!(
            "--{flag}: {address} can be reached from other machines, and without authentication its metrics \
             show the names of buckets and topics to anyone. Listen on 127.0.0.1, use an https:// URL, or set \
             --root-password-file in a new cluster. Or add --insecure: if you trust the network, or until you \
             have run `synod auth enable`"
        ));
    }
    Failed::cannot_start(format!(
        "--{flag}: {address} can be reached from other machines, and asks for neither a client certificate nor a \
         login, so anyone who can connect could read and write all data. Set --root-password-file in a new \
         cluster, or require certificates with --trusted-ca-file. Or add --insecure: if you trust the network, \
         or until you have run `synod auth enable`"
    ))
}

/// The flag and the address of a port that needs `--insecure` unless the cluster requires a login.
fn port_without_certificates(plan: &Plan) -> Option<(&str, &HostPort)> {
    if plan.insecure {
        return None;
    }
    let has_authorities =
        plan.tls.client.as_ref().is_some_and(|it| it.client_authorities.is_some());
    let mut ports = Vec::new();
    if !has_authorities {
        ports.push(("listen-client-urls", &plan.listen_client));
        ports.push(("listen-client-http-urls", &plan.listen_client_http));
        ports.push(("keyspace-host", &plan.listen_key_spaces));
    }
    let offers =
        plan.protocols.iter().filter(|it| !has_authorities || it.is_among(&plan.waived_ports));
    ports.extend(offers.map(|offer| (offer.flag, &offer.urls)));
    let for_data = ports.into_iter().find_map(|(flag, addresses)| {
        Some((flag, addresses.iter().find(|address| !address.is_loopback())?))
    });
    // It serves no data, so it needs no TLS. With authentication, its names are pseudonyms.
    let is_plain = |address: &&HostPort| address.scheme == Scheme::Http && !address.is_loopback();
    let for_metrics = plan.listen_metrics.iter().find(is_plain);
    for_data.or(for_metrics.map(|address| (METRICS_FLAG, address)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    fn plan_of(line: &str) -> Result<Plan, String> {
        plan(&line.split_whitespace().collect::<Vec<_>>())
    }

    #[test]
    fn a_port_beyond_loopback_needs_logins_unless_it_asks_for_certificates() {
        let flag = |line: &str| {
            let plan = plan_of(&format!("--auto-tls {line}")).unwrap();
            port_without_certificates(&plan).map(|(flag, _)| flag.to_owned())
        };
        let wide = "--listen-client-urls=https://192.0.2.1:1";
        let own = "--listen-client-urls=https://127.0.0.1:1";
        let s3 = format!("{own} --trusted-ca-file=ca --listen-s3-urls=https://192.0.2.1:2");
        for line in
            [own, &format!("{wide} --insecure"), &format!("{wide} --trusted-ca-file=ca"), &s3]
        {
            assert_eq!(flag(line), None, "{line}");
        }
        assert_eq!(flag(wide).unwrap(), "listen-client-urls");
        let metrics = format!("{s3} --listen-metrics-urls=http://192.0.2.1:3");
        assert_eq!(flag(&metrics).unwrap(), "listen-metrics-urls");
        assert_eq!(flag(&format!("{own} --keyspace-host=192.0.2.1")).unwrap(), "keyspace-host");
        assert_eq!(flag(&format!("{s3} --without-client-certs=s3")).unwrap(), "listen-s3-urls");
    }

    #[test]
    fn unchecked_peers_beyond_loopback_need_insecure() {
        let wide = "--peer-auto-tls --listen-peer-urls=https://192.0.2.1:1";
        assert!(plan_of(wide).unwrap_err().contains("--insecure"));
        assert!(plan_of(&format!("{wide} --insecure")).is_ok());
        assert!(plan_of("--peer-auto-tls --listen-peer-urls=https://127.0.0.1:1").is_ok());
    }
}
