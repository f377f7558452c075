//! `synod saga`.

use crate::user::create_access_key;
use clap::Subcommand;
use serde_json::{Value, json};
use synod_api::synod::sagas::v1 as pb;
use synod_api::synod::sagas::v1::sagas_client::SagasClient;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text::{readable, time};
use synod_client::{Kind, UserChannel};

const STOP_HELP: &str = "\
Without --undo, no service is called again, and the steps that were done stay done: repair their
data by hand. A call that is under way may still arrive.

--undo works for a saga that still runs, and for any transaction that is still prepared. Do not undo
a prepared message whose local transaction may have committed: it would never be delivered.";

const TOKEN_HELP: &str = "\
The token is printed only now, and is valid only for dtm's API. Its user needs the right to the key
`saga:GID` of each transaction. The part before the colon is the id of an access key: `synod user
key list` shows it, and `synod user key delete` revokes the token.

Example:
  synod user add shop --no-password
  synod role add orders
  synod role grant-permission orders readwrite --prefix saga:order-
  synod user grant-role shop orders
  DTM=\"https://$(synod saga token shop)@10.0.0.1:2379/api/dtmsvr\"";

/// Subcommands of `synod saga`.
#[derive(Subcommand, Clone, Debug)]
pub enum Saga {
    /// List the open transactions by gid, each with the call that it has waited for longest
    List {
        /// List the finished ones instead
        #[arg(long)]
        finished: bool,
        /// Begin behind this gid
        #[arg(long, default_value = "", hide_default_value = true, value_name = "GID")]
        after: String,
        /// The largest number of transactions to print
        #[arg(long, default_value_t = 1000, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..))]
        limit: u32,
    },
    /// Show the status of a transaction, and unless it has succeeded, its steps and what it waits for
    Show {
        /// Its gid
        gid: String,
    },
    /// Repeat the calls of a transaction now, instead of after their backoff
    Retry {
        /// Its gid
        gid: String,
    },
    /// End a transaction that cannot end by itself
    #[command(after_help = STOP_HELP)]
    Stop {
        /// Its gid
        gid: String,
        /// Compensate or cancel its steps first
        #[arg(long)]
        undo: bool,
    },
    /// Create a token for the base URL of dtm's clients
    #[command(after_help = TOKEN_HELP)]
    Token {
        /// Name of the user
        name: String,
    },
}

fn client(channel: UserChannel) -> SagasClient<UserChannel> {
    SagasClient::new(channel).max_decoding_message_size(usize::MAX)
}

impl Saga {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        let found = match &self {
            Self::List { finished, after, limit } => {
                return list(cluster, *finished, after.clone(), *limit as usize).await;
            }
            Self::Token { name } => return token(cluster, name).await,
            Self::Show { gid } => {
                let show = |channel| async {
                    client(channel).show(pb::ShowRequest { gid: gid.clone() }).await
                };
                cluster.call(Kind::Read, show).await?.transaction
            }
            Self::Retry { gid } => {
                let retry = |channel| async {
                    client(channel).retry(pb::RetryRequest { gid: gid.clone() }).await
                };
                cluster.call(Kind::Once, retry).await?.transaction
            }
            Self::Stop { gid, undo } => {
                let request = || pb::StopRequest { gid: gid.clone(), undo: *undo };
                let stop = |channel| async { client(channel).stop(request()).await };
                cluster.call(Kind::Once, stop).await?.transaction
            }
        };
        Ok(found.as_ref().map(show).unwrap_or_else(|| {
            eprintln!("synod: there is no transaction with this gid; it may have expired");
            Report { negative: true, ..Report::default() }
        }))
    }
}

fn text(value: &str) -> String {
    if value.is_empty() { "-".to_owned() } else { readable(value.as_bytes()) }
}

fn lines(rows: &[Vec<String>]) -> String {
    rows.iter().map(|row| row.join("\t") + "\n").collect()
}

async fn list(
    cluster: &Cluster,
    finished: bool,
    mut after: String,
    limit: usize,
) -> Result<Report, Problem> {
    let mut all = Vec::new();
    while all.len() <= limit {
        let request = pb::ListRequest { finished, after };
        let page = cluster
            .call(Kind::Read, |channel| async { client(channel).list(request.clone()).await })
            .await?;
        all.extend(page.transactions);
        let Some(last) = all.last().filter(|_| page.more) else { break };
        after = last.gid.clone();
    }
    if all.len() > limit {
        all.truncate(limit);
        eprintln!(
            "synod: these are the first {limit}; --after with the last gid, or --limit, shows more"
        );
    }
    let rows: Vec<_> = all.iter().map(row).collect();
    let last_columns: &[_] = if finished {
        &["ended", "reason"]
    } else {
        &["step", "waits for", "url", "since", "attempts", "last error"]
    };
    Ok(Report {
        plain: lines(&rows).into_bytes(),
        columns: [&["gid", "type", "status"], last_columns].concat(),
        json: all.iter().map(object).collect(),
        rows,
        ..Report::default()
    })
}

fn row(it: &pb::Transaction) -> Vec<String> {
    let mut cells = vec![text(&it.gid), text(&it.r#type), text(&it.status)];
    match it.waits.first() {
        Some(wait) => cells.extend([
            text(&wait.step),
            text(&wait.operation),
            text(&wait.url),
            time(wait.since_milliseconds),
            wait.attempts.to_string(),
            text(&wait.error),
        ]),
        None => cells.extend([time(it.changed_milliseconds), text(&it.reason)]),
    }
    cells
}

fn show(it: &pb::Transaction) -> Report {
    let rows = it.steps.iter().flat_map(|step| {
        let cells = |it: &pb::Operation| {
            [&step.id, &it.name, &it.status, &it.url].map(|it| text(it)).to_vec()
        };
        step.operations.iter().map(cells)
    });
    let (rows, mut json): (Vec<_>, _) = (rows.collect(), object(it));
    let mut plain = text(&it.status) + "\n";
    plain.extend((!it.reason.is_empty()).then(|| format!("reason: {}\n", text(&it.reason))));
    plain.extend(it.waits.iter().map(describe));
    plain.extend((it.status != "succeed").then(|| lines(&rows)));
    let operation =
        |it: &pb::Operation| json!({ "operation": it.name, "url": it.url, "status": it.status });
    let step = |it: &pb::Step| {
        let operations: Value = it.operations.iter().map(operation).collect();
        json!({ "step": it.id, "payload": it.payload, "operations": operations })
    };
    json["steps"] = it.steps.iter().map(step).collect();
    Report {
        plain: plain.into_bytes(),
        columns: vec!["step", "operation", "status", "url"],
        rows,
        json,
        ..Report::default()
    }
}

fn describe(wait: &pb::Wait) -> String {
    let (since, next) = (time(wait.since_milliseconds), time(wait.next_milliseconds));
    if wait.step.is_empty() {
        return format!(
            "waits for its client to submit or abort, since {since} and until {next}\n"
        );
    }
    let call = format!(
        "{} {} waits for {} since {since}",
        text(&wait.operation),
        text(&wait.step),
        text(&wait.url)
    );
    match (wait.attempts, wait.next_milliseconds) {
        (0, 0) => format!("{call}\n"),
        (0, _) => format!("{call}\n  first attempt: {next}\n"),
        (count, _) => {
            format!("{call}\n  attempt {count}: {}\n  next attempt: {next}\n", text(&wait.error))
        }
    }
}

fn object(it: &pb::Transaction) -> Value {
    let wait = |it: &pb::Wait| {
        json!({
            "step": it.step, "operation": it.operation, "url": it.url, "since": time(it.since_milliseconds),
            "next": (it.next_milliseconds > 0).then(|| time(it.next_milliseconds)), "attempts": it.attempts, "error": it.error,
        })
    };
    json!({
        "gid": it.gid, "type": it.r#type, "status": it.status, "user": it.user, "reason": it.reason,
        "created": time(it.created_milliseconds), "changed": time(it.changed_milliseconds),
        "waits": it.waits.iter().map(wait).collect::<Value>(),
    })
}

/// The key's secret is never shown, so the key works for no other protocol.
async fn token(cluster: &Cluster, user: &str) -> Result<Report, Problem> {
    let (id, secret) = create_access_key(cluster, user).await?;
    let token = format!("{id}:{}", synod_contract::sagas::password_of(&secret));
    Ok(Report {
        plain: format!("{token}\n").into_bytes(),
        columns: vec!["token"],
        json: json!({ "user": user, "access_key_id": id, "token": token }),
        rows: vec![vec![token]],
        ..Report::default()
    })
}
