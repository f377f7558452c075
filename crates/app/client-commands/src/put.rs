//! `synod put`.

use clap::Args;
use serde_json::json;
use std::io::Read;
use synod_api::etcdserverpb::PutRequest;
use synod_api::etcdserverpb::kv_client::KvClient;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::{Global, text};
use synod_client::Kind;

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  synod put colour blue
  synod put config < config.toml           read the value from standard input
  synod put --lease 694d7b3f service/a up  delete the key when the lease ends
  synod put --keep-value --lease 0 a       detach the key from its lease";

/// Flags of `synod put`.
#[derive(Args, Clone, Debug)]
pub struct Put {
    /// The key
    key: String,
    /// The value [default: all of standard input]
    value: Option<String>,
    /// Attach the key to this lease; it is deleted when the lease ends
    #[arg(long, value_parser = text::id, value_name = "ID")]
    lease: Option<i64>,
    /// Keep the current value; fails if the key does not exist
    #[arg(long, conflicts_with = "value")]
    keep_value: bool,
    /// Keep the current lease; fails if the key does not exist
    #[arg(long, conflicts_with = "lease")]
    keep_lease: bool,
}

impl Put {
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        let request = PutRequest {
            key: text::bytes(&self.key, global.hex)?.into(),
            value: self.value(global.hex)?.into(),
            lease: self.lease.unwrap_or(0),
            prev_kv: false,
            ignore_value: self.keep_value,
            ignore_lease: self.keep_lease,
        };
        let call = |channel| {
            let request = request.clone();
            async move { KvClient::new(channel).put(request).await }
        };
        let response = cluster.call(Kind::Once, call).await?;
        let revision = response.header.unwrap_or_default().revision;
        Ok(Report {
            columns: vec!["revision"],
            rows: vec![vec![revision.to_string()]],
            json: json!({ "revision": revision }),
            ..Report::default()
        })
    }

    fn value(&self, hex: bool) -> Result<Vec<u8>, Problem> {
        match &self.value {
            Some(value) => text::bytes(value, hex),
            None if self.keep_value => Ok(Vec::new()),
            None => {
                let mut value = Vec::new();
                let read = std::io::stdin().lock().read_to_end(&mut value);
                let wrong = |error| {
                    Problem::Usage(format!("cannot read the value from standard input: {error}"))
                };
                read.map(|_| value).map_err(wrong)
            }
        }
    }
}
