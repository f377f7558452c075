//! `synod ca`.

use clap::Subcommand;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use synod_api::synod::setup::v1::{self as pb, setup_client::SetupClient};
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text::time;
use synod_client::Kind;

/// How often a rotation asks whether the members have followed. Each of its steps takes about this long.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const ROTATE_HELP: &str = "\
Members change to the new CA for peers at once. Clients need theirs first, so it takes two steps.
Both revoke all tokens for `synod join`. No node restarts, and no connection is closed.

  synod ca rotate
  synod ca export > ca.pem        # the old and the new CA: give it to every client
  synod ca rotate --finish
  synod ca export > ca.pem        # only the new CA: give it to every client

Exit code 4: a member has not followed within --timeout. The rotation goes on once it runs, or is
removed.";

/// Subcommands of `synod ca`.
#[derive(Subcommand, Clone, Debug)]
pub enum Ca {
    /// List the CAs with their fingerprints, expiry and name constraints
    Status,
    /// Print the CA file for clients
    Export,
    /// Replace the CAs, for example after a member's disk has left your hands
    #[command(after_help = ROTATE_HELP)]
    Rotate {
        /// Networks and domains for which the new CA may sign [default: those of the old one]
        #[arg(long, value_delimiter = ',', value_name = "NAMES")]
        names: Vec<String>,
        /// Let the new CA for clients sign. Clients that do not trust it can no longer connect
        #[arg(long, conflicts_with = "names")]
        finish: bool,
    },
}

impl Ca {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        match self {
            Self::Status => Ok(report(&status(cluster).await?)),
            Self::Export => export(cluster).await,
            Self::Rotate { names, finish: false } => rotate(cluster, names).await,
            Self::Rotate { finish: true, .. } => finish(cluster).await,
        }
    }
}

/// Returns the CA certificates that the cluster wants its clients to trust, as PEM. Needs no login.
pub async fn trusted(cluster: &Cluster) -> Result<Vec<String>, Problem> {
    let ask = |channel| async move { SetupClient::new(channel).trust(pb::TrustRequest {}).await };
    Ok(cluster.call(Kind::Read, ask).await?.certificates)
}

/// Whether the cluster has built-in CAs. Any other cluster refuses the question, as does an etcd.
pub(crate) async fn is_builtin(cluster: &Cluster) -> Result<bool, Problem> {
    match trusted(cluster).await {
        Err(Problem::Refused(_)) => Ok(false),
        answer => answer.map(|_| true),
    }
}

async fn status(cluster: &Cluster) -> Result<pb::StatusResponse, Problem> {
    let ask = |channel| async move { SetupClient::new(channel).status(pb::StatusRequest {}).await };
    cluster.call(Kind::Read, ask).await
}

async fn export(cluster: &Cluster) -> Result<Report, Problem> {
    let certificates = trusted(cluster).await?;
    Ok(Report {
        plain: certificates.concat().into_bytes(),
        columns: vec!["certificates"],
        rows: certificates.concat().lines().map(|line| vec![line.to_owned()]).collect(),
        json: json!({ "certificates": certificates }),
        ..Report::default()
    })
}

async fn rotate(cluster: &Cluster, names: Vec<String>) -> Result<Report, Problem> {
    let begin = |channel| {
        let request = pb::RotateRequest { names: names.clone() };
        async move { SetupClient::new(channel).rotate(request).await }
    };
    let begun = cluster.call(Kind::Once, begin).await?;
    eprintln!(
        "give every client the output of `synod ca export`, then run `synod ca rotate --finish`"
    );
    Ok(await_members(cluster, begun).await)
}

async fn finish(cluster: &Cluster) -> Result<Report, Problem> {
    let finish = |channel| async move {
        SetupClient::new(channel).finish_rotation(pb::FinishRotationRequest {}).await
    };
    let finished = cluster.call(Kind::Once, finish).await?;
    eprintln!(
        "clients also trust the old CA until you give them the new output of `synod ca export`"
    );
    Ok(await_members(cluster, finished).await)
}

async fn await_members(cluster: &Cluster, mut last: pb::StatusResponse) -> Report {
    let deadline = Instant::now() + cluster.timeout;
    while !last.waiting_for.is_empty() && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
        last = status(cluster).await.unwrap_or(last);
    }
    let incomplete = Problem::Incomplete(String::new()).exit_code();
    Report { exit_code: (!last.waiting_for.is_empty()).then_some(incomplete), ..report(&last) }
}

fn report(status: &pb::StatusResponse) -> Report {
    if !status.waiting_for.is_empty() {
        let members = status.waiting_for.join(", ");
        eprintln!("waiting for {members} to take these CAs: start or remove a member that is down");
    }
    let expires = |it: &pb::Authority| time(it.expires_at.saturating_mul(1000));
    let row = |it: &pb::Authority| {
        vec![
            it.port.clone(),
            it.state.clone(),
            it.fingerprint.clone(),
            expires(it),
            it.names.join(","),
        ]
    };
    let object = |it: &pb::Authority| {
        json!({
            "port": it.port,
            "state": it.state,
            "fingerprint": it.fingerprint,
            "expires": expires(it),
            "names": it.names,
        })
    };
    let rows: Vec<_> = status.authorities.iter().map(row).collect();
    let authorities: Value = status.authorities.iter().map(object).collect();
    Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["for", "state", "sha-256", "expires", "names"],
        json: json!({ "authorities": authorities, "waiting_for": status.waiting_for }),
        rows,
        ..Report::default()
    }
}
