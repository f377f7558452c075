//! `synod user limit`.

use clap::Args;
use serde_json::json;
use synod_api::synod::access::v1 as pb;
use synod_api::synod::access::v1::access_client::AccessClient;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::size::parse_size;
use synod_cli::text::readable;

pub(super) const HELP: &str = "\
A limit holds on each member, for all protocols together. Clients above it are slowed down, and
their leases and sessions stay. A limit that you do not name stays as it is; `none` removes one.
Without a limit to set, the command prints the limits.

Examples:
  synod user limit billing --requests 500 --bytes 20MiB --connections 100
  synod user limit billing --bytes none
  synod user limit billing --remove
  synod user limit";

/// How a limit that is not set is typed and printed. In messages, it is 0.
const NONE: &str = "none";

/// A lower limit of bytes is most likely a size without its unit.
const BYTES_PER_SECOND_MIN: u64 = 1 << 10;

/// Arguments of `synod user limit`.
#[derive(Args, Clone, Debug)]
pub struct Limit {
    /// Name of the user; without it, all users that have limits are printed
    name: Option<String>,
    /// Requests per second
    #[arg(long, value_name = "N", value_parser = parse_count, requires = "name")]
    requests: Option<u64>,
    /// Bytes per second, of requests and responses together, such as 20MiB
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, requires = "name")]
    bytes: Option<u64>,
    /// Open connections
    #[arg(long, value_name = "N", value_parser = parse_count, requires = "name")]
    connections: Option<u64>,
    /// Remove all limits of the user
    #[arg(long, requires = "name", conflicts_with_all = ["requests", "bytes", "connections"])]
    remove: bool,
}

impl Limit {
    pub(super) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        let user = self.name.unwrap_or_default();
        let removed = self.remove.then_some(0);
        let values = [self.requests, self.bytes, self.connections].map(|value| value.or(removed));
        if values == [None; 3] {
            return show(cluster, user).await;
        }
        let [requests_per_second, bytes_per_second, connections] = values;
        let request =
            pb::SetLimitsRequest { user, requests_per_second, bytes_per_second, connections };
        send!(cluster, Repeatable, AccessClient.set_limits(request.clone()))?;
        Ok(Report::default())
    }
}

async fn show(cluster: &Cluster, user: String) -> Result<Report, Problem> {
    let request = pb::ListLimitsRequest { user };
    let all = send!(cluster, Read, AccessClient.list_limits(request.clone()))?.limits;
    let set = |limit: u64| (limit > 0).then_some(limit);
    let cell = |limit: u64| set(limit).map_or(NONE.to_owned(), |limit| limit.to_string());
    let row = |limits: &pb::UserLimits| {
        vec![
            readable(limits.user.as_bytes()),
            cell(limits.requests_per_second),
            cell(limits.bytes_per_second),
            cell(limits.connections),
        ]
    };
    let object = |limits: &pb::UserLimits| {
        json!({
            "user": limits.user,
            "requests_per_second": set(limits.requests_per_second),
            "bytes_per_second": set(limits.bytes_per_second),
            "connections": set(limits.connections),
        })
    };
    let rows: Vec<_> = all.iter().map(row).collect();
    Ok(Report {
        plain: rows.iter().map(|row| row.join("\t") + "\n").collect::<String>().into_bytes(),
        columns: vec!["user", "requests/s", "bytes/s", "connections"],
        json: all.iter().map(object).collect(),
        rows,
        ..Report::default()
    })
}

/// Refuses 0, which could mean both "nothing" and "no limit".
fn parse_count(text: &str) -> Result<u64, String> {
    match text.parse() {
        _ if text == NONE => Ok(0),
        Ok(count @ 1..) => Ok(count),
        _ => Err("use a whole number from 1 on, or `none` to remove the limit".to_owned()),
    }
}

fn parse_bytes(text: &str) -> Result<u64, String> {
    if text == NONE {
        return Ok(0);
    }
    let bytes = parse_size(text)?;
    if bytes < BYTES_PER_SECOND_MIN {
        return Err("use at least 1KiB, such as 20MiB, or `none` to remove the limit".to_owned());
    }
    Ok(bytes)
}
