//! How a node treats logins.

mod deleted_users;

pub(crate) use deleted_users::revoke_after_deletions;

use crate::settings::SettingsInForce;
use crate::tls::TlsPlan;
use crate::tokens::parse_tokens;
use clap::Args;
use std::path::PathBuf;
use synod_access::{Backend, LoginOptions};
use synod_auth::HashCost;
use synod_cli::url::HostPort;
use synod_node::NodeHandle;
use synod_tls::PeerFiles;
use tracing::info;

const CONFIRM_RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(1);

/// Flags on users and their logins.
#[derive(Args, Clone, Debug)]
pub(crate) struct LoginFlags {
    /// Create the user `root` with the password in this file together with a new cluster, and enable
    /// authentication. All nodes of the new cluster need the same file. It changes no
    /// existing user, and the node refuses to start in a cluster that was always open
    #[arg(long, value_name = "FILE")]
    pub(crate) root_password_file: Option<PathBuf>,

    /// What a login returns: `simple` tokens, or JSON Web Tokens, with etcd's options: `jwt,sign-method=METHOD`,
    /// then `,priv-key=FILE`, `,pub-key=FILE` or both, and `,ttl=5m`. The same on every node
    #[arg(long, default_value = "simple", value_name = "KIND")]
    pub(crate) auth_token: String,
}

impl LoginFlags {
    /// Reads the keys for tokens.
    pub(crate) fn login_options(&self, settings: &SettingsInForce) -> Result<LoginOptions, String> {
        let tokens = parse_tokens(&self.auth_token, settings.follow(|it| it.auth_token_ttl))
            .map_err(|error| format!("--auth-token: {error}"))?;
        let hash_cost = settings.follow(|it| HashCost { bcrypt: it.bcrypt_cost });
        Ok(LoginOptions { tokens, hash_cost })
    }
}

/// Says in the log whether requests need a user.
pub(crate) async fn log_state(node: NodeHandle) {
    let is_enabled = || node.accounts().read().settings().enabled;
    // A member that has just joined knows no users yet.
    while !is_enabled() && node.confirm_accounts().await.is_err() {
        tokio::time::sleep(CONFIRM_RETRY_DELAY).await;
    }
    if is_enabled() {
        info!("requests need a user with the right to them");
    } else {
        info!("whoever reaches a client port may do everything; see `synod auth enable --help`");
    }
}

/// Refuses a peer port that other machines reach, and that checks no certificate.
pub(crate) fn check_peer_port(addresses: &[HostPort], tls: &TlsPlan) -> Result<(), String> {
    let admits_anybody = matches!(tls.peer, Some(PeerFiles::SelfSigned(_)));
    match addresses.iter().find(|address| admits_anybody && !address.is_loopback()) {
        None => Ok(()),
        Some(address) => Err(format!(
            "--listen-peer-urls: {address} can be reached from other machines, and with --peer-auto-tls anyone \
             who can connect can act as a node. Set --peer-cert-file, --peer-key-file and \
             --peer-trusted-ca-file, or add --insecure if you trust the network"
        )),
    }
}
