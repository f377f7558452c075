//! `synod files abandon-restore`.

use super::remote::{Client, Remote};
use serde_json::json;
use synod_api::synod::files::v1::EndRestoreRequest;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client::Kind;

/// Notes for the help.
pub(super) const HELP: &str = "\
After `synod backup restore --keys-first`, or an interrupted `--files`, the cluster warns that files
are missing, and its backups are incomplete. This command accepts the files as they are. It deletes
nothing, and stops no running restore.";

pub(super) async fn run(cluster: &Cluster) -> Result<Report, Problem> {
    let end = |mut client: Client, request| async move { client.end_restore(request).await };
    let was_pending =
        Remote(cluster).call(Kind::Repeatable, EndRestoreRequest {}, end).await?.was_pending;
    let text = if was_pending { "the restore is abandoned" } else { "no restore is pending" };
    Ok(Report {
        plain: format!("{text}\n").into_bytes(),
        columns: vec!["result"],
        rows: vec![vec![text.to_owned()]],
        json: json!({ "was_pending": was_pending }),
        ..Report::default()
    })
}
