//! `synod txn`: transactions, whose conditions and operations are arguments in a small language.

mod parse;
mod token;

use super::connection::Cluster;
use super::output::Report;
use super::problem::Problem;
use super::{get, text};
use clap::Args;
use serde_json::{Value, json};
use synod_api::etcdserverpb::response_op::Response;
use synod_api::etcdserverpb::{ResponseOp, TxnRequest, TxnResponse};
use synod_client::Kind;

/// Examples for the help.
pub(super) const HELP: &str = "\
Conditions compare version, created, modified, value or lease of a key with =, !=, < or >:
  version(a) = 0        the key does not exist
  modified(a) = 17      the last write of the key was revision 17
  value(a) != \"two words\"
Operations:
  get KEY [--prefix]    put KEY VALUE [--lease ID]    del KEY [--prefix]
Put words with spaces, quotes, parentheses or comparison signs in double quotes, where \\\" \\\\ \\n
\\t and \\xNN are escapes.

Examples:
  synod txn --if 'version(lock) = 0' --then 'put lock me' --else 'get lock'
  synod txn --if 'value(a) = 1' --if 'value(b) = 1' --then 'put a 2' --then 'put b 2'

If all conditions hold, the --then operations are done, else the --else operations, as one revision.
Their results are printed. Exit code 1: a condition did not hold.";

/// Flags of `synod txn`.
#[derive(Args, Clone, Debug)]
pub(crate) struct Txn {
    /// Condition; can be repeated, and all must hold
    #[arg(long = "if", value_name = "CONDITION")]
    conditions: Vec<String>,
    /// Operation to do if the conditions hold; can be repeated
    #[arg(long = "then", value_name = "OPERATION")]
    success: Vec<String>,
    /// Operation to do if they do not hold; can be repeated
    #[arg(long = "else", value_name = "OPERATION")]
    failure: Vec<String>,
}

impl Txn {
    pub(super) async fn run(self, cluster: &Cluster) -> Result<Report, Problem> {
        let request = self.request()?;
        let call = |channel| {
            let request = request.clone();
            async move { get::client(channel).txn(request).await }
        };
        // A transaction that only reads could be repeated, but that is a rare case.
        let response = cluster.call(Kind::Once, call).await?;
        Ok(report(&response))
    }

    fn request(&self) -> Result<TxnRequest, Problem> {
        let operations = |texts: &[String]| {
            texts.iter().map(|text| parse::operation(text)).collect::<Result<Vec<_>, _>>()
        };
        let compare = self.conditions.iter().map(|text| parse::condition(text));
        Ok(TxnRequest {
            compare: compare.collect::<Result<_, _>>()?,
            success: operations(&self.success)?,
            failure: operations(&self.failure)?,
        })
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
