//! The policy of a form: what its signer lets the browser send.

use super::Fields;
use crate::error::{Code, Error, Result, quoted};
use crate::time::parse_xml_time;
use base64::Engine;
use base64::prelude::BASE64_STANDARD as BASE64;
use serde_json::Value;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// The fields that need no condition, beside those that begin with `x-ignore-`.
const UNCOVERED: [&str; 4] = ["awsaccesskeyid", "policy", "signature", "x-amz-signature"];

/// Checks the fields against the form's policy, if it has one. Returns the sizes that its file may have.
pub(crate) fn check_policy(
    fields: &Fields,
    bucket: &str,
    now_ms: u64,
) -> Result<RangeInclusive<u64>> {
    let mut sizes = 0..=u64::MAX;
    let Some(text) = fields.get("policy") else { return Ok(sizes) };
    let json = BASE64
        .decode(text.split_whitespace().collect::<String>())
        .map_err(|_| invalid("it is not base64"))?;
    let policy: Value = serde_json::from_slice(&json)
        .map_err(|error| invalid(format_args!("it is not JSON: {error}")))?;
    let (Some(expiration), Some(conditions), Some(2)) = (
        policy["expiration"].as_str(),
        policy["conditions"].as_array(),
        policy.as_object().map(|it| it.len()),
    ) else {
        return Err(invalid("it must have expiration and a list of conditions, and nothing else"));
    };
    if parse_xml_time("expiration", expiration)
        .map_err(|error| invalid(error.message.trim_end_matches('.')))?
        < now_ms
    {
        // Clients look for these texts.
        return Err(denied("Policy expired."));
    }
    let mut covered = BTreeSet::new();
    for condition in conditions {
        let holds = match parse(condition).ok_or_else(|| {
            invalid(format_args!("the condition {} is not supported", shown(condition)))
        })? {
            Condition::Size(least, most) => {
                sizes = least.max(*sizes.start())..=most.min(*sizes.end());
                true
            }
            Condition::Field { name, wanted, is_prefix } => {
                let value = if name == "bucket" {
                    bucket
                } else {
                    fields.get(&name).map_or("", String::as_str)
                };
                // A browser takes the last of several types.
                let is_list = is_prefix && name == "content-type";
                let matches =
                    |it: &str| if is_prefix { it.starts_with(wanted) } else { it == wanted };
                covered.insert(name);
                if is_list {
                    value.split(',').map(str::trim_start).all(matches)
                } else {
                    matches(value)
                }
            }
        };
        if !holds {
            return Err(denied(format_args!("Policy Condition failed: {}", shown(condition))));
        }
    }
    let is_extra = |name: &&str| {
        !covered.contains(*name) && !UNCOVERED.contains(name) && !name.starts_with("x-ignore-")
    };
    match fields.keys().map(String::as_str).chain(["bucket"]).find(is_extra) {
        Some(name) => Err(denied(format_args!("Extra input fields: {}", quoted(name)))),
        None => Ok(sizes),
    }
}

enum Condition<'a> {
    Field { name: String, wanted: &'a str, is_prefix: bool },
    Size(u64, u64),
}

fn parse(condition: &Value) -> Option<Condition<'_>> {
    if let Some(pairs) = condition.as_object() {
        let (name, wanted) = pairs.iter().next().filter(|_| pairs.len() == 1)?;
        return Some(Condition::Field {
            name: name.to_ascii_lowercase(),
            wanted: wanted.as_str()?,
            is_prefix: false,
        });
    }
    let [operator, first, second] = condition.as_array()?.as_slice() else { return None };
    let number = |it: &Value| it.as_u64().or_else(|| it.as_str()?.parse().ok());
    let is_prefix = match operator.as_str()?.to_ascii_lowercase().as_str() {
        "content-length-range" => return Some(Condition::Size(number(first)?, number(second)?)),
        "starts-with" => true,
        "eq" => false,
        _ => return None,
    };
    Some(Condition::Field {
        name: first.as_str()?.strip_prefix('$')?.to_ascii_lowercase(),
        wanted: second.as_str()?,
        is_prefix,
    })
}

/// A condition for a message. One on a customer's key has that key, which the audit log must not get.
fn shown(condition: &Value) -> String {
    let text = condition.to_string();
    if text.to_ascii_lowercase().contains("customer-key") {
        "one on the customer's key".into()
    } else {
        text.chars().take(200).collect()
    }
}

fn invalid(reason: impl std::fmt::Display) -> Error {
    Code::InvalidPolicyDocument.because(format!("The policy of the form is not valid: {reason}."))
}

fn denied(reason: impl std::fmt::Display) -> Error {
    Code::AccessDenied.because(format!("Invalid according to Policy: {reason}"))
}
