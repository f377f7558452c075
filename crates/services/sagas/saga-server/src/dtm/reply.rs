//! The responses, in dtm's forms.

use crate::Error;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::header::{RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use jiff::Timestamp;
use serde_json::{Value, json};
use synod_auth::Denied;
use synod_frontend::Outcome;
use synod_frontend::accounting::{Cause, RequestError};
use synod_saga_rules::{Refusal, Status, StepState, Transaction};
use tonic::body::Body;

pub(super) struct Reply(StatusCode, Value);

impl Reply {
    pub(super) fn success() -> Self {
        Self(StatusCode::OK, json!({ "dtm_result": "SUCCESS" }))
    }

    pub(super) fn gid(random: u128) -> Self {
        Self(StatusCode::OK, json!({ "dtm_result": "SUCCESS", "gid": format!("{random:032x}") }))
    }

    pub(super) fn ongoing() -> Self {
        let message = "synod: the transaction is stored and continues: repeat the request or query its gid for the result";
        Self(StatusCode::TOO_EARLY, json!({ "dtm_result": "ONGOING", "message": message }))
    }

    pub(super) fn error(status: StatusCode, text: impl std::fmt::Display) -> Self {
        Self(status, json!({ "message": format!("synod: {text}") }))
    }

    pub(super) fn unsupported(name: &str) -> Self {
        let advice = match name {
            "all" => "use `synod saga list`",
            "forceStop" => "use `synod saga stop`",
            "resetCronTime" | "resetNextCronTime" => "use `synod saga retry`",
            "prepareWorkflow" => "use a saga or TCC instead of a workflow",
            "subscribe" | "unsubscribe" => {
                "name the URLs of a message's receivers instead of a topic"
            }
            _ => "the calls are newGid, prepare, submit, abort, registerBranch and query",
        };
        Self::error(StatusCode::NOT_IMPLEMENTED, format!("`{name}` is not supported: {advice}"))
    }

    /// The response to `query`.
    pub(super) fn found(gid: &str, transaction: Option<&Transaction>) -> Self {
        let branches = transaction.map(|it| branches(gid, it)).unwrap_or_default();
        Self(
            StatusCode::OK,
            json!({ "transaction": transaction.map(|it| global(gid, it)), "branches": branches }),
        )
    }
}

/// Refuses a call of dtm's gRPC or JSON-RPC, in that protocol.
pub(super) fn other_protocol(is_grpc: bool) -> Response<Body> {
    const METHOD_NOT_FOUND: i32 = -32601;

    let message = "synod: dtm's gRPC and JSON-RPC are not supported: use its HTTP client with the base URL http://HOST:2379/api/dtmsvr";
    if is_grpc {
        return tonic::Status::unimplemented(message).into_http();
    }
    let error = json!({ "code": METHOD_NOT_FOUND, "message": message });
    Reply(StatusCode::NOT_IMPLEMENTED, json!({ "jsonrpc": "2.0", "id": null, "error": error }))
        .into()
}

fn time(milliseconds: u64) -> String {
    Timestamp::from_millisecond(milliseconds.cast_signed()).unwrap_or(Timestamp::MAX).to_string()
}

fn global(gid: &str, Transaction { definition, progress }: &Transaction) -> Value {
    let mut object = json!({
        "gid": gid, "trans_type": definition.kind.name(), "status": progress.status.name(), "protocol": "http",
        "create_time": time(definition.created_ms), "update_time": time(progress.changed_ms),
        "concurrent": definition.options.is_concurrent,
    });
    let ended_as =
        |status| if progress.status == status { time(progress.changed_ms) } else { String::new() };
    for (name, text) in [
        ("query_prepared", definition.query_url.clone()),
        ("rollback_reason", progress.reason.clone()),
        ("finish_time", ended_as(Status::Succeed)),
        ("rollback_time", ended_as(Status::Failed)),
    ] {
        if !text.is_empty() {
            object[name] = text.into();
        }
    }
    object
}

/// One for each direction of each step, the undoing first.
fn branches(gid: &str, Transaction { definition, progress }: &Transaction) -> Vec<Value> {
    let mut branches = Vec::new();
    for (step, state) in definition.steps.iter().zip(&progress.steps) {
        let branch = |operation, url: &str, state: StepState| {
            json!({
                "gid": gid, "branch_id": step.id, "op": operation, "url": url, "status": state.name(),
                "bin_data": STANDARD.encode(&step.payload),
            })
        };
        branches.extend(
            definition.kind.backward().map(|it| branch(it, &step.backward, state.backward)),
        );
        branches.push(branch(definition.kind.forward(), &step.forward, state.forward));
    }
    branches
}

impl From<Error> for Reply {
    fn from(error: Error) -> Self {
        let status = match &error {
            Error::Refused(Refusal::Invalid(_)) => StatusCode::BAD_REQUEST,
            Error::Refused(Refusal::NotFound | Refusal::TooLate(..)) => {
                let failure =
                    json!({ "dtm_result": "FAILURE", "message": format!("synod: {error}") });
                return Self(StatusCode::CONFLICT, failure);
            }
            Error::Denied(Denied::NotPermitted) => {
                let text = "permission denied: the token's user needs a right to the key that is `saga:` and this gid: `read` to query it, and `write` to change it";
                return Self::error(StatusCode::FORBIDDEN, text);
            }
            Error::Denied(_) => {
                let text = "this needs a valid token for sagas, not a password: put that of `synod saga token USER` \
                            into the base URL, as in https://TOKEN@HOST:2379/api/dtmsvr";
                return Self::error(StatusCode::UNAUTHORIZED, text);
            }
            Error::Disabled => StatusCode::NOT_IMPLEMENTED,
            Error::Unavailable | Error::Busy | Error::TooManyOpen | Error::Unknown => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Error::Throttled(_) => StatusCode::TOO_MANY_REQUESTS,
            Error::Full => StatusCode::INSUFFICIENT_STORAGE,
            Error::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::error(status, error)
    }
}

pub(super) fn accounted(error: &Error) -> RequestError {
    match error {
        Error::Refused(Refusal::Invalid(_)) => {
            Cause::Invalid.named("400, such as for a URL outside of --saga-urls")
        }
        Error::Refused(_) => Cause::Expired.named("409: the transaction has ended"),
        Error::Denied(Denied::NotPermitted) => Cause::Denied.named("403"),
        Error::Denied(_) => Cause::Login.named("401"),
        Error::Disabled => Cause::Unsupported.named("501: sagas are not enabled"),
        Error::TooManyOpen => Cause::Limit.named("503: too many open transactions"),
        Error::Throttled(_) => Cause::Limit.named("429"),
        Error::Full => Cause::Limit.named("507: the quota is used up"),
        Error::Unavailable | Error::Busy | Error::Unknown | Error::Internal(_) => {
            Cause::Unavailable.named("503 or 500")
        }
    }
}

pub(super) fn outcome_of(error: &Error) -> Outcome {
    match error {
        Error::Refused(_) | Error::Denied(_) | Error::Throttled(_) | Error::Disabled => {
            Outcome::Refused
        }
        Error::Unavailable | Error::Busy | Error::TooManyOpen | Error::Full => Outcome::Failed,
        Error::Unknown | Error::Internal(_) => Outcome::Unknown,
    }
}

impl From<Reply> for Response<Body> {
    fn from(Reply(status, value): Reply) -> Self {
        let mut text = value.to_string() + "\n";
        // dtm's clients search the whole body for these words, which a gid or a service's message may have.
        for (word, escaped, own) in [
            ("FAILURE", r"\u0046AILURE", StatusCode::CONFLICT),
            ("ONGOING", r"\u004fNGOING", StatusCode::TOO_EARLY),
        ] {
            if status != own {
                text = text.replace(word, escaped);
            }
        }
        let mut response = synod_frontend::reply::json(status, text);
        let header = match status {
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, r#"Basic realm="synod sagas""#)),
            StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, "1")),
            _ => None,
        };
        response
            .headers_mut()
            .extend(header.map(|(name, value)| (name, HeaderValue::from_static(value))));
        response
    }
}
