//! `synod auth`.

use crate::{DataDirectoryCommands, ResetRootPassword};
use clap::Subcommand;
use serde_json::json;
use synod_api::etcdserverpb as pb;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help of `synod auth enable`.
const ENABLE_HELP: &str = "\
Authentication applies to every protocol. Enabling it requires a user `root` with the role `root`:

  synod user add root
  synod user grant-role root root
  synod auth enable
  synod --user root get key";

/// Notes for the help of `synod auth reset-root-password`.
const RESET_HELP: &str = "\
Run it on the machine of any one member, as the user of its node or as the superuser. The node and a
majority of the members must be running. The command needs no login: it leaves its request in the
data directory. The new password holds on all members, older logins of `root` end, and the node's
audit log gets a line. Nothing else changes.";

/// Subcommands of `synod auth`.
#[derive(Subcommand, Clone, Debug)]
pub enum Auth {
    /// Require a login and the necessary rights for every request
    #[command(after_help = ENABLE_HELP)]
    Enable,
    /// Give full access to every client that reaches a client port
    Disable {
        /// Do so even in a cluster of `synod init`, where nothing else keeps clients out
        #[arg(long)]
        force: bool,
    },
    /// Show whether authentication is enabled; exit code 1 if not
    Status,
    /// Set a new password for `root` without the old one, through the data directory of a running node
    #[command(after_help = RESET_HELP)]
    ResetRootPassword(ResetRootPassword),
}

impl Auth {
    pub(crate) async fn run(
        self,
        cluster: &Cluster,
        local: &dyn DataDirectoryCommands,
    ) -> Result<Report, Problem> {
        match self {
            Self::Enable => {
                let enable = |channel| async move {
                    AuthClient::new(channel).auth_enable(pb::AuthEnableRequest {}).await
                };
                cluster.call(Kind::Repeatable, enable).await?;
                Ok(Report::default())
            }
            Self::Disable { force } => {
                if !force && crate::ca::is_builtin(cluster).await? {
                    return Err(Problem::Refused(
                        "this cluster asks for no client certificates, so everybody who can connect could \
                         read and write all data: add --force if you want that".into(),
                    ));
                }
                let disable = |channel| async move {
                    AuthClient::new(channel).auth_disable(pb::AuthDisableRequest {}).await
                };
                cluster.call(Kind::Once, disable).await?;
                Ok(Report::default())
            }
            Self::ResetRootPassword(flags) => local.reset_root_password(&flags).await,
            Self::Status => {
                let status = |channel| async move {
                    AuthClient::new(channel).auth_status(pb::AuthStatusRequest {}).await
                };
                Ok(report(cluster.call(Kind::Read, status).await?.enabled))
            }
        }
    }
}

fn report(enabled: bool) -> Report {
    let text = match enabled {
        true => "enabled: every request needs a user with the right to it",
        false => "disabled: whoever reaches a client port may do everything",
    };
    Report {
        plain: format!("{text}\n").into_bytes(),
        columns: vec!["authentication"],
        rows: vec![vec![text.to_owned()]],
        json: json!({ "enabled": enabled }),
        negative: !enabled,
        ..Report::default()
    }
}
