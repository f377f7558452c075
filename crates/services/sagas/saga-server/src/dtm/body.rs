//! Reads the JSON of requests. Pure. As in dtm, `null` counts as absent, and unknown fields of a transaction are ignored.

use crate::AllowList;
use crate::limits::HEADER_BYTES_MAX;
use http::{HeaderName, HeaderValue};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use synod_saga_rules::limits::SECONDS_MAX;
use synod_saga_rules::{Definition, Invalid, Kind, Options, Request, Step, check_id};

/// The headers that decide where a request goes or where it ends.
const RESERVED_HEADERS: [&str; 9] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "keep-alive",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Prepare,
    Submit,
    Abort,
    Register,
}

#[derive(Debug)]
pub(super) struct Parsed {
    pub(super) gid: String,
    pub(super) request: Request,
    /// Whether the client waits for the end of the transaction.
    pub(super) waits: bool,
}

pub(super) fn parse(
    operation: Operation,
    body: &[u8],
    allowed: &AllowList,
    now_ms: u64,
) -> Result<Parsed, Invalid> {
    let fields = Fields::of(body, "the body")?;
    let (gid, kind) = (fields.get::<String>("gid")?, kind(&fields)?);
    check_id("gid", &gid)?;
    let request = match operation {
        Operation::Prepare => Request::Prepare(definition(&fields, kind, allowed, now_ms)?),
        Operation::Submit => Request::Submit(definition(&fields, kind, allowed, now_ms)?),
        Operation::Abort => Request::Abort(kind, fields.get("rollback_reason")?),
        Operation::Register => Request::Register(kind, branch(&fields, kind, allowed)?),
    };
    Ok(Parsed { gid, request, waits: fields.get("wait_result")? })
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn of(text: &[u8], name: &str) -> Result<Self, Invalid> {
        // Tools on Windows begin files with a byte order mark.
        let parsed =
            serde_json::from_slice(text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text));
        parsed.map(Self).map_err(|error| Invalid(format!("{name} is not a JSON object: {error}")))
    }

    fn get<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T, Invalid> {
        let value = self.0.get(name).filter(|value| !value.is_null());
        value
            .map_or(Ok(T::default()), T::deserialize)
            .map_err(|error| Invalid(format!("`{name}`: {error}")))
    }

    fn seconds(&self, name: &str) -> Result<u32, Invalid> {
        let seconds = self.get(name).ok().filter(|seconds| *seconds <= SECONDS_MAX);
        seconds.ok_or_else(|| {
            Invalid(format!("`{name}` must be a whole number of seconds, from 0 to {SECONDS_MAX}"))
        })
    }

    /// An empty URL needs no call.
    fn url(&self, name: &str, allowed: &AllowList) -> Result<String, Invalid> {
        let url: String = self.get(name)?;
        if !url.is_empty() {
            allowed.check(&url).map_err(|reason| Invalid(format!("`{name}`: {reason}")))?;
        }
        Ok(url)
    }

    fn required_url(&self, name: &str, allowed: &AllowList) -> Result<String, Invalid> {
        match self.0.get(name) {
            None | Some(Value::Null) => {
                Err(Invalid(format!("`{name}` is missing: give a URL, or \"\" for no call")))
            }
            Some(_) => self.url(name, allowed),
        }
    }
}

fn kind(fields: &Fields) -> Result<Kind, Invalid> {
    let (name, protocol) = (fields.get::<String>("trans_type")?, fields.get::<String>("protocol")?);
    if !["", "http"].contains(&protocol.as_str()) {
        return Err(Invalid(
            "`protocol` must be `http`: gRPC and JSON-RPC are not supported".into(),
        ));
    }
    let found = Kind::ALL.into_iter().find(|kind| kind.name() == name);
    found.ok_or_else(|| match name.as_str() {
        "workflow" => Invalid("workflows are not supported: use `saga` or `tcc`".into()),
        _ => Invalid(format!("`trans_type` is {name:?}, and must be `saga`, `tcc`, `msg` or `xa`")),
    })
}

fn definition(
    fields: &Fields,
    kind: Kind,
    allowed: &AllowList,
    now_ms: u64,
) -> Result<Definition, Invalid> {
    let custom = match fields.get::<String>("custom_data")? {
        text if text.is_empty() || kind.registers_steps() => Fields::default(),
        text => Fields::of(text.as_bytes(), "`custom_data`")?,
    };
    let is_concurrent = match kind {
        Kind::Saga => custom.get("concurrent")?,
        Kind::Message => fields.get("concurrent")?,
        Kind::Tcc | Kind::Xa => false,
    };
    let options = Options {
        is_concurrent,
        timeout_seconds: fields.seconds("timeout_to_fail")?,
        request_timeout_seconds: fields.seconds("request_timeout")?,
        retry_interval_seconds: fields.seconds("retry_interval")?,
        retry_limit: fields.get("retry_limit")?,
        delay_seconds: custom.seconds("delay")?,
        headers: headers(fields)?,
    };
    if kind == Kind::Saga && options.delay_seconds > 0 {
        return Err(Invalid("only a `msg` has a `delay`: let the saga's first step respond with 425 until it is time".into()));
    }
    let mut steps = steps(fields, kind, allowed)?;
    if kind == Kind::Saga && is_concurrent {
        for (index, after) in custom.get::<BTreeMap<usize, Option<BTreeSet<usize>>>>("orders")? {
            let absent = || {
                Invalid(format!(
                    "`orders` names step {index}, which does not exist; it counts from 0"
                ))
            };
            steps.get_mut(index).ok_or_else(absent)?.after = after.into_iter().flatten().collect();
        }
    }
    let query_url = fields.url("query_prepared", allowed)?;
    Ok(Definition { options, steps, query_url, ..Definition::new(kind, now_ms) })
}

fn steps(fields: &Fields, kind: Kind, allowed: &AllowList) -> Result<Vec<Step>, Invalid> {
    let (steps, mut payloads) =
        (fields.get::<Vec<Map<String, Value>>>("steps")?, fields.get::<Vec<Value>>("payloads")?);
    if kind.registers_steps() && !steps.is_empty() {
        return Err(Invalid(format!(
            "`{}` has no `steps`: call registerBranch for each",
            kind.name()
        )));
    }
    if payloads.is_empty() {
        // Older clients put them here.
        payloads.extend(steps.iter().filter_map(|step| step.get("data").cloned()));
    }
    if payloads.len() != steps.len() {
        let (payloads, steps) = (payloads.len(), steps.len());
        return Err(Invalid(format!(
            "`payloads` has {payloads} entries for {steps} steps: give one for each"
        )));
    }
    let read = |(index, (fields, payload)): (usize, _)| {
        let id = format!("{:02}", index + 1);
        step(&id, &Fields(fields), &payload, kind, allowed)
            .map_err(|reason| Invalid(format!("step {id}: {reason}")))
    };
    steps.into_iter().zip(payloads).enumerate().map(read).collect()
}

fn step(
    id: &str,
    fields: &Fields,
    given: &Value,
    kind: Kind,
    allowed: &AllowList,
) -> Result<Step, Invalid> {
    let is_known = |name: &str| ["action", "data"].contains(&name) || Some(name) == kind.backward();
    // A misspelled `compensate` would otherwise leave the step without one.
    if let Some((name, _)) =
        fields.0.iter().find(|(name, value)| !is_known(name) && *value != "" && !value.is_null())
    {
        let known = if kind == Kind::Saga { "`action` and `compensate`" } else { "only `action`" };
        return Err(Invalid(format!(
            "{name:?} is unknown: a step of a `{}` has {known}",
            kind.name()
        )));
    }
    let (forward, backward) =
        (fields.required_url("action", allowed)?, fields.url("compensate", allowed)?);
    Ok(Step { id: id.to_owned(), forward, backward, payload: payload(given)?, after: Vec::new() })
}

fn branch(fields: &Fields, kind: Kind, allowed: &AllowList) -> Result<Step, Invalid> {
    let id: String = fields.get("branch_id")?;
    check_id("branch_id", &id)?;
    let read = || {
        let url = |name| {
            if kind.registers_steps() {
                fields.required_url(name, allowed)
            } else {
                Ok(String::new())
            }
        };
        let (forward, backward) = if kind == Kind::Xa {
            (url("url")?, url("url")?)
        } else {
            (url("confirm")?, url("cancel")?)
        };
        Ok(Step {
            id: id.clone(),
            forward,
            backward,
            payload: payload(&fields.get("data")?)?,
            after: Vec::new(),
        })
    };
    read().map_err(|reason: Invalid| Invalid(format!("branch {id}: {reason}")))
}

fn payload(given: &Value) -> Result<bytes::Bytes, Invalid> {
    let Some(text) = Option::<&str>::deserialize(given).ok().map(Option::unwrap_or_default) else {
        return Err(Invalid(
            r#"the payload must be JSON inside a string, such as "{\"amount\": 30}""#.into(),
        ));
    };
    if let (Err(error), false) = (serde_json::from_str::<IgnoredAny>(text), text.is_empty()) {
        return Err(Invalid(format!("the payload is not JSON: {error}")));
    }
    Ok(text.to_owned().into())
}

/// Errors never quote a value, which may be secret.
fn headers(fields: &Fields) -> Result<Vec<(String, String)>, Invalid> {
    let wrong = |text: String| Invalid(format!("`branch_headers`: {text}"));
    let headers = fields.get::<BTreeMap<String, String>>("branch_headers");
    let headers = headers.map_err(|_| wrong("write an object whose values are strings".into()))?;
    if headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
        > HEADER_BYTES_MAX
    {
        return Err(wrong(format!(
            "they have more than {HEADER_BYTES_MAX} bytes: pass data in the payload"
        )));
    }
    for (name, value) in &headers {
        match (HeaderName::try_from(name), HeaderValue::try_from(value)) {
            (Ok(known), Ok(_)) if !RESERVED_HEADERS.contains(&known.as_str()) => {}
            (Ok(_), Ok(_)) => {
                return Err(wrong(format!("the node sets {name} by itself: leave it out")));
            }
            _ => {
                return Err(wrong(format!(
                    "{name:?} or its value has characters that HTTP does not allow"
                )));
            }
        }
    }
    Ok(headers.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn submit(changes: Value) -> Result<Definition, String> {
        let step = json!({ "action": "http://s/do", "compensate": "http://s/undo" });
        let mut body = json!({ "gid": "g", "trans_type": "saga", "steps": [step, step], "payloads": ["{}", ""] });
        body.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let allowed = AllowList(vec!["http://s".parse().unwrap()]);
        match parse(Operation::Submit, body.to_string().as_bytes(), &allowed, 0) {
            Ok(Parsed { request: Request::Submit(definition), .. }) => Ok(definition),
            other => Err(other.unwrap_err().0),
        }
    }

    #[test]
    fn null_is_absent_and_custom_data_orders_the_steps() {
        let plain =
            submit(json!({ "custom_data": null, "protocol": null, "passthrough_headers": [] }))
                .unwrap();
        assert_eq!((plain.options, &*plain.steps[1].id), (Options::default(), "02"));
        let ordered =
            submit(json!({ "custom_data": r#"{"concurrent": true, "orders": {"1": [0, 0]}}"# }))
                .unwrap();
        assert!(ordered.options.is_concurrent && ordered.steps[1].after == [0]);
    }

    #[test]
    fn a_refusal_names_the_step_and_the_reason() {
        for (changes, reason) in [
            (json!({ "gid": "" }), "`gid` must have"),
            (json!({ "gid": 7 }), "`gid`: invalid type"),
            (json!({ "trans_type": "workflow" }), "workflows are not supported"),
            (json!({ "trans_type": "Saga" }), "must be `saga`"),
            (json!({ "trans_type": "tcc" }), "call registerBranch"),
            (json!({ "trans_type": "msg" }), "step 01: \"compensate\" is unknown"),
            (json!({ "protocol": "grpc" }), "gRPC"),
            (json!({ "payloads": ["{}"] }), "1 entries for 2 steps"),
            (json!({ "payloads": ["{}", "{"] }), "step 02: the payload is not JSON"),
            (
                json!({ "payloads": [{}, "{}"] }),
                "step 01: the payload must be JSON inside a string",
            ),
            (json!({ "steps": [{ "action": "" }, {}] }), "step 02: `action` is missing"),
            (
                json!({ "steps": [{ "action": "", "compensate": "http://t/" }, {}] }),
                "step 01: `compensate`: http://t/ is not",
            ),
            (json!({ "timeout_to_fail": -1 }), "whole number of seconds"),
            (json!({ "custom_data": r#"{"delay": 60}"# }), "only a `msg`"),
            (json!({ "custom_data": "x" }), "`custom_data` is not a JSON object"),
            (
                json!({ "custom_data": r#"{"concurrent": true, "orders": {"2": [0]}}"# }),
                "names step 2",
            ),
            (json!({ "branch_headers": { "Host": "t" } }), "sets Host by itself"),
            (json!({ "branch_headers": { "A": "b\r\nC: d" } }), "does not allow"),
        ] {
            let refusal = submit(changes).unwrap_err();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
}
