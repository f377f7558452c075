//! `synod member invite`.

use clap::Args;
use serde_json::json;
use std::time::Duration;
use synod_api::synod::setup::v1::{InviteRequest, setup_client::SetupClient};
use synod_cli::connection::Cluster;
use synod_cli::duration::parse_duration;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

pub(super) const HELP: &str = "\
A member has all data and keys, so keep the token as secret as root's password.

Example:
  synod member invite | ssh 10.0.0.4 sudo synod join";

/// Arguments of the command.
#[derive(Args, Clone, Copy, Debug)]
pub struct Invite {
    /// How many machines may join with the token
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    pub uses: u32,

    /// How long the token is valid, up to 168h
    #[arg(long, default_value = "1h", value_parser = parse_duration, value_name = "DURATION")]
    pub expires: Duration,

    /// The machines join as learners, which do not vote
    #[arg(long)]
    pub learner: bool,
}

impl Invite {
    /// Creates the token.
    pub async fn token(self, cluster: &Cluster) -> Result<String, Problem> {
        let Self { uses, expires, learner } = self;
        let request =
            InviteRequest { uses, lifetime_seconds: expires.as_secs(), is_learner: learner };
        let invite = |channel| async move { SetupClient::new(channel).invite(request).await };
        // A token whose response was lost stays unused.
        Ok(cluster.call(Kind::Repeatable, invite).await?.token)
    }

    pub(super) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        let token = self.token(cluster).await?;
        Ok(Report {
            plain: format!("{token}\n").into_bytes(),
            columns: vec!["token"],
            json: json!({ "token": token }),
            rows: vec![vec![token]],
            ..Report::default()
        })
    }
}
