//! `synod txn`: transactions, whose conditions and operations are arguments in a small language.
//!
//! What etcd's API can express goes through its `Txn`, so it works with any server. The rest is a commit of Synod's own.

mod commit;
mod credentials;
mod items;
mod parse;
mod read;
mod token;

use crate::get;
use clap::Args;
use commit::CommitFlags;
use credentials::CredentialFlags;
use parse::{Clause, Condition, Operation};
use serde_json::{Value, json};
use synod_api::etcdserverpb::response_op::Response;
use synod_api::etcdserverpb::{RequestOp, ResponseOp, TxnRequest, TxnResponse};
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;
use synod_cli::text;
use synod_client::Kind;

/// Examples for the help.
pub(crate) const HELP: &str = "\
Conditions compare version, created, modified, value or lease of a key with =, !=, < or >:
  version(a) = 0        the key does not exist
  modified(a) = 17      the last write of the key was revision 17
  value(a) != \"two words\"
Operations:
  get KEY [--prefix]    put KEY VALUE [--lease ID]    del KEY [--prefix]
  increment KEY BY [--min N] [--max N]                adds to an integer, if the sum is within bounds
  put zk:/PATH VALUE    del zk:/PATH                  on znodes
  mv s3://BUCKET/KEY s3://BUCKET/KEY                  del s3://BUCKET/KEY
  produce TOPIC [--key KEY] [--partition N] [--header NAME=VALUE]... VALUE|--tombstone
  advance GROUP TOPIC PARTITION FROM TO [--topic-id ID]    a consumer group's offset, if it is FROM
  put-item TABLE ITEM   delete-item TABLE KEY         update-item TABLE KEY UPDATE [PLACEHOLDERS]
A condition on an item is `item TABLE KEY CONDITION [PLACEHOLDERS]`. Items, keys and expressions are
written as in DynamoDB's API, and PLACEHOLDERS is one object with all #names and :values.
`in KEYSPACE` before a condition or an operation names a team's key space. Key spaces, znodes, files, topics,
items, increments and ids cannot be combined with get, --prefix, --lease or --else.
Put words with spaces, quotes, parentheses or comparison signs in double quotes, where \\\" \\\\ \\n
\\t and \\xNN are escapes.

Examples:
  synod txn --if 'version(lock) = 0' --then 'put lock me' --else 'get lock'
  synod txn --if 'value(a) = 1' --if 'value(b) = 1' --then 'put a 2' --then 'put b 2'
  synod txn --id order-42 --then 'increment stock -1 --min 0' --then 'in orders put 42 bolt'
  synod txn --then 'put paid/42 yes' --then 'produce mail --key 42 paid' --then 'advance billing orders 0 7 8'
  synod txn --then 'update-item stock {\"id\": {\"S\": \"bolt\"}} ADD sold :n {\":n\": {\"N\": \"1\"}}'
  synod txn --outcome order-42
  synod txn --read stock --read 'in orders 42'

If all conditions hold, the --then operations are done, else the --else operations, as one revision.
Their results are printed. Exit code 1: a condition did not hold, the commit is aborted, or a key
of --read does not exist.";

/// Flags of `synod txn`.
#[derive(Args, Clone, Debug)]
pub struct Txn {
    /// Condition; can be repeated, and all must hold
    #[arg(long = "if", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Operation to do if the conditions hold; can be repeated
    #[arg(long = "then", value_name = "OPERATION")]
    success: Vec<String>,
    /// Operation to do if they do not hold; can be repeated
    #[arg(long = "else", value_name = "OPERATION")]
    failure: Vec<String>,
    #[command(flatten)]
    commit: CommitFlags,
    /// Print whether the commit with this id is `committed` or `aborted`. Aborts it unless it is
    /// decided
    #[arg(long, value_name = "ID", value_parser = commit::id, group = "with_id")]
    #[arg(conflicts_with_all = ["conditions", "success", "failure", "protocol"])]
    outcome: Option<String>,
    /// Key to read, as KEY, 'in KEYSPACE KEY' or 'item TABLE KEY'; can be repeated, and all are read as of one moment
    #[arg(long = "read", value_name = "KEY")]
    #[arg(conflicts_with_all = ["conditions", "success", "failure", "protocol", "with_id"])]
    reads: Vec<String>,
    #[command(flatten)]
    credentials: CredentialFlags,
}

impl Txn {
    pub(crate) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        if let Some(id) = &self.outcome {
            return self.commit.outcome(cluster, id).await;
        }
        if !self.reads.is_empty() {
            return read::run(cluster, &self.credentials, &self.reads).await;
        }
        let clauses = self.clauses()?;
        if self.commit.is_needed(&clauses) {
            return self.commit.run(cluster, &self.credentials, &clauses).await;
        }
        commit::warn_of_files(&clauses);
        let why_no_commit = self.commit.why_znodes_fail(&clauses);
        let request = clauses.into_request();
        let call = |channel| {
            let request = request.clone();
            async move { get::client(channel).txn(request).await }
        };
        // A transaction that only reads could be repeated, but that is a rare case.
        match (cluster.call(Kind::Once, call).await, why_no_commit) {
            (Err(Problem::Refused(_)), Some(problem)) => Err(problem),
            (response, _) => Ok(report(&response?)),
        }
    }

    fn clauses(&self) -> Result<Clauses<'_>, Problem> {
        fn all<'a, T>(
            texts: &'a [String],
            parse: fn(&'a str) -> Result<T, Problem>,
        ) -> Result<Vec<T>, Problem> {
            texts.iter().map(|text| parse(text)).collect()
        }
        Ok(Clauses {
            conditions: all(&self.conditions, parse::any_condition)?,
            success: all(&self.success, parse::operation)?,
            failure: all(&self.failure, parse::operation)?,
        })
    }
}

/// The arguments of `--if`, `--then` and `--else`.
struct Clauses<'a> {
    conditions: Vec<Clause<'a, Condition>>,
    success: Vec<Clause<'a, Operation>>,
    failure: Vec<Clause<'a, Operation>>,
}

impl Clauses<'_> {
    fn operations(&self) -> impl Iterator<Item = &Clause<'_, Operation>> {
        self.success.iter().chain(&self.failure)
    }

    /// The teams' key spaces that they name.
    fn key_spaces(&self) -> impl Iterator<Item = &str> {
        let compared = self.conditions.iter().map(|it| it.key_space.as_str());
        let written = self.operations().map(|it| it.key_space.as_str());
        compared.chain(written).filter(|name| !name.is_empty())
    }

    fn into_request(self) -> TxnRequest {
        let request = |clause: Clause<'_, Operation>| match clause.body {
            Operation::Keys(request) => RequestOp { request: Some(request) },
            _ => {
                unreachable!("increments, files, topics and items need a commit")
            }
        };
        TxnRequest {
            compare: self
                .conditions
                .into_iter()
                .filter_map(|clause| clause.body.on_key().cloned())
                .collect(),
            success: self.success.into_iter().map(request).collect(),
            failure: self.failure.into_iter().map(request).collect(),
        }
    }
}

fn report(response: &TxnResponse) -> Report {
    let revision = response.header.as_ref().map_or(0, |header| header.revision);
    let answers: Vec<OperationResult> =
        response.responses.iter().map(OperationResult::of).collect();
    Report {
        plain: answers.iter().flat_map(|answer| answer.plain.clone()).collect(),
        columns: vec!["operation", "answer"],
        rows: answers.iter().flat_map(|answer| answer.rows.clone()).collect(),
        json: json!({
            "succeeded": response.succeeded,
            "revision": revision,
            "answers": answers.iter().map(|answer| answer.json.clone()).collect::<Vec<_>>(),
        }),
        negative: !response.succeeded,
        ..Report::default()
    }
}

/// The result of one operation, in each format.
struct OperationResult {
    plain: Vec<u8>,
    rows: Vec<Vec<String>>,
    json: Value,
}

impl OperationResult {
    fn of(response: &ResponseOp) -> Self {
        match &response.response {
            Some(Response::ResponseRange(range)) => Self {
                plain: range
                    .kvs
                    .iter()
                    .flat_map(|kv| [&kv.key[..], b"\t", &kv.value, b"\n"].concat())
                    .collect(),
                rows: range
                    .kvs
                    .iter()
                    .map(|kv| text::readable(&kv.key) + " = " + &text::readable(&kv.value))
                    .map(|answer| vec!["get".into(), answer])
                    .collect(),
                json: json!({ "get": get::answer(range) }),
            },
            Some(Response::ResponsePut(_)) => Self::new("put", "done".into(), json!({})),
            Some(Response::ResponseDeleteRange(delete)) => Self::new(
                "del",
                format!("{} deleted", delete.deleted),
                json!({ "deleted": delete.deleted }),
            ),
            // No operation of the language has such a response.
            Some(Response::ResponseTxn(_)) | None => Self::new("?", String::new(), json!({})),
        }
    }

    fn new(operation: &str, answer: String, json: Value) -> Self {
        Self {
            plain: Vec::new(),
            rows: vec![vec![operation.into(), answer]],
            json: json!({ operation: json }),
        }
    }
}
