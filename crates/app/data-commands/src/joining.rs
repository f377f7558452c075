//! `synod cluster bootstrap` and `synod cluster token`: both leave a file for the node that runs in a data directory.

use serde_json::json;
use std::time::Duration;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_client_commands::{Bootstrap, Token};
use synod_node::identity::IDENTITY_FILE;
use synod_node::{create_cluster_without, create_join_token};

/// How long a waiting node may take to see a request and to create the cluster.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn bootstrap(flags: &Bootstrap) -> Result<Report, Problem> {
    let cluster = create_cluster_without(&flags.data_dir, &flags.without, BOOTSTRAP_TIMEOUT)
        .map_err(Problem::Refused)?
        .to_string();
    Ok(Report {
        plain: format!("{cluster}\n").into_bytes(),
        columns: vec!["cluster"],
        json: json!({ "cluster": cluster }),
        rows: vec![vec![cluster]],
        ..Report::default()
    })
}

pub(crate) fn create_token(flags: &Token) -> Result<Report, Problem> {
    if !flags.data_dir.join(IDENTITY_FILE).exists() {
        return Err(Problem::Refused(format!(
            "{} is not the data directory of a member",
            flags.data_dir.display()
        )));
    }
    let token = create_join_token(&flags.data_dir, flags.expires, flags.learner);
    let token = token.map_err(|error| {
        let directory = flags.data_dir.display();
        Problem::Refused(format!("cannot write to {directory}: {error}; run this as its owner"))
    })?;
    Ok(Report {
        plain: format!("{token}\n").into_bytes(),
        columns: vec!["token"],
        json: json!({ "token": token }),
        rows: vec![vec![token]],
        ..Report::default()
    })
}
