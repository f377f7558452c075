//! `synod auth reset-root-password`: the operator's side of [`synod_server::root_reset`].

use std::io;
use std::path::Path;
use std::time::Duration;
use synod_access::draw;
use synod_auth::{HashCost, ROOT};
use synod_cli::credentials::{ask_for_new, read_password};
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client_commands::ResetRootPassword;
use synod_node::identity::IDENTITY_FILE;
use synod_server::root_password::hash;
use synod_server::root_reset::{
    OUTCOME_FILE, REQUEST_FILE, RESET_TIMEOUT, ResetOutcome, ResetRequest, leave, take,
};
use tokio::time::{sleep, timeout};

/// How often the command looks for the outcome.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn run(flags: &ResetRootPassword) -> Result<Report, Problem> {
    let directory = &flags.data_dir;
    let shown = directory.display();
    let unusable = |error: io::Error| {
        Problem::Usage(format!(
            "cannot use {shown} as the data directory of a node: {error}; name its --data-dir, and run \
                 the command as the user of the node"
        ))
    };
    std::fs::metadata(directory.join(IDENTITY_FILE)).map_err(unusable)?;
    let request = request(flags).await?;
    leave(directory, REQUEST_FILE, &request).map_err(unusable)?;
    match timeout(RESET_TIMEOUT, outcome(directory, request.id)).await {
            Ok(ResetOutcome::Done) => Ok(Report::default()),
            Ok(ResetOutcome::Refused(text)) => Err(Problem::Refused(text)),
            Ok(ResetOutcome::Unavailable(text)) => Err(Problem::Unavailable(text)),
            Ok(ResetOutcome::Unknown(text)) => Err(Problem::Unknown(text)),
            Err(_) if std::fs::remove_file(directory.join(REQUEST_FILE)).is_ok() => {
                Err(Problem::Unavailable(format!(
                    "no node has taken the request from {shown}: start the node, with this release, and try again"
                )))
            }
            Err(_) => Err(Problem::Unknown(
                "the node has taken the request, but reports no outcome: see its log, and repeat the command"
                    .into(),
            )),
        }
}

async fn request(flags: &ResetRootPassword) -> Result<ResetRequest, Problem> {
    let password = match &flags.new_password_file {
        Some(file) => read_password(file).map_err(Problem::Usage)?,
        None => ask_for_new(ROOT)?,
    };
    if password.is_empty() {
        return Err(Problem::Usage("the new password is empty; nothing was changed".into()));
    }
    let password = hash(password, HashCost::default()).await.map_err(Problem::Usage)?;
    let id = draw().map_err(|failure| Problem::Unavailable(failure.to_string()))?;
    Ok(ResetRequest::new(u64::from_le_bytes(id), flags.keyspace.clone(), password))
}

/// Waits for the outcome of a request. Those of interrupted commands may be there, too.
async fn outcome(directory: &Path, id: u64) -> ResetOutcome {
    loop {
        match take::<(u64, ResetOutcome)>(directory, OUTCOME_FILE) {
            Ok(Some((of, outcome))) if of == id => return outcome,
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}
