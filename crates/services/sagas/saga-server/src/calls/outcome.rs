//! Says what the response of a service means. Pure.
//!
//! dtm takes the words `FAILURE` and `ONGOING` anywhere in a body for its result, so services that were written for it rename
//! and wrap the field `dtm_result`. But a word may also be part of an order that the service echoes.
//!
//! # Invariants
//! - A word counts as the result only if it is the whole body, or the value of some spelling of that field.
//! - A response that may mean anything but success is never [`Outcome::Done`].

use crate::limits::QUOTED_BYTES_MAX;
use bytes::Bytes;
use http::header::CONTENT_ENCODING;
use http::{Response, StatusCode};
use serde::Deserialize;
use serde_json::Value;
use synod_saga_rules::Outcome;

const FAILURE: &str = "FAILURE";
const ONGOING: &str = "ONGOING";
const SUCCESS: &str = "SUCCESS";

/// The field with the result, in lower case and without separators.
const FIELD: &[u8] = b"dtmresult";

/// The bytes before a word in which the field's name is looked for. They bound the work for a body that repeats the word.
const FIELD_DISTANCE_BYTES_MAX: usize = 64;

pub(super) fn outcome(response: &Response<Bytes>) -> Outcome {
    let (status, body) = (response.status(), String::from_utf8_lossy(response.body()));
    let body = body.trim_start_matches('\u{feff}').trim();
    let quoted = &body[..body.floor_char_boundary(QUOTED_BYTES_MAX)];
    let text = format!("HTTP {} {quoted}", status.as_u16()).trim_end().to_owned();
    if status.is_redirection() {
        let code = status.as_u16();
        return Outcome::Unknown(format!("HTTP {code}, a redirect, which is not followed"));
    }
    if status == StatusCode::TOO_EARLY || has_result(body, ONGOING) {
        return Outcome::Ongoing(text);
    }
    if status == StatusCode::CONFLICT || has_result(body, FAILURE) {
        return Outcome::Refused(text);
    }
    if !status.is_success() {
        return Outcome::Unknown(text);
    }
    match doubt_in_head(response).or_else(|| doubt_in_body(body)) {
        Some(doubt) => Outcome::Unknown(format!("{doubt}: {text}")),
        None => Outcome::Done,
    }
}

fn has_result(body: &str, word: &str) -> bool {
    if !body.contains(word) {
        return false;
    }
    // Such a body may echo any text, so only a real field overrules its success.
    if let Ok(json) = serde_json::from_str::<Value>(body)
        && json["dtm_result"] == SUCCESS
    {
        return has_field(&json, word);
    }
    let is_value = |(position, _)| ends_with_field(&body.as_bytes()[..position]);
    body.trim_matches('"') == word || body.match_indices(word).any(is_value)
}

/// Whether some spelling of the field has this value, at any depth. The parser has limited the depth.
fn has_field(json: &Value, word: &str) -> bool {
    let is_field = |name: &str| {
        let letters = name.bytes().filter(u8::is_ascii_alphanumeric);
        letters.map(|letter| letter.to_ascii_lowercase()).eq(FIELD.iter().copied())
    };
    match json {
        Value::Object(fields) => fields
            .iter()
            .any(|(name, value)| (value == word && is_field(name)) || has_field(value, word)),
        Value::Array(values) => values.iter().any(|value| has_field(value, word)),
        _ => false,
    }
}

/// Skips all punctuation, so it also finds the field in XML, in a form, and in JSON within a string of JSON.
fn ends_with_field(text: &[u8]) -> bool {
    let backwards = text.iter().rev().take(FIELD_DISTANCE_BYTES_MAX);
    // After one of these, the word belongs to another field.
    let same_field = backwards.take_while(|byte| !b",{}[]<&".contains(byte));
    let letters =
        same_field.filter(|byte| byte.is_ascii_alphanumeric()).map(u8::to_ascii_lowercase);
    letters.take(FIELD.len()).eq(FIELD.iter().rev().copied())
}

/// Why a status 2xx may not mean success.
fn doubt_in_head(response: &Response<Bytes>) -> Option<&'static str> {
    let differs = |name, usual: &str| {
        let value = response.headers().get(name);
        value.is_some_and(|value| !value.as_bytes().eq_ignore_ascii_case(usual.as_bytes()))
    };
    if differs("grpc-status", "0") {
        return Some("the header grpc-status reports an error");
    }
    if differs(CONTENT_ENCODING.as_str(), "identity") && !response.body().is_empty() {
        return Some("the body is compressed, which hides its result; obey Accept-Encoding");
    }
    None
}

/// Why the body of a response with a status 2xx may not mean success.
fn doubt_in_body(body: &str) -> Option<&'static str> {
    #[derive(Deserialize)]
    struct Body {
        dtm_result: Option<Value>,
    }

    let parsed = body.starts_with('{').then(|| serde_json::from_str::<Body>(body));
    let result = match parsed {
        // A body without a length ends with its connection, even if that broke.
        Some(Err(error)) if error.is_eof() => return Some("the body is cut off"),
        Some(Ok(Body { dtm_result })) => dtm_result.filter(|result| result != ""),
        Some(Err(_)) | None => None,
    };
    match result {
        Some(Value::String(word)) if word.eq_ignore_ascii_case(SUCCESS) => None,
        Some(_) => Some("`dtm_result` must be SUCCESS, FAILURE or ONGOING"),
        None if body.contains(FAILURE) || body.contains(ONGOING) => Some(
            "the body has FAILURE or ONGOING outside of `dtm_result`; respond with 409 or 425, or set `dtm_result` to SUCCESS",
        ),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: u16, body: &str) -> Response<Bytes> {
        Response::builder().status(status).body(body.to_owned().into()).unwrap()
    }

    #[track_caller]
    fn assert_means(expected: &str, responses: &[(u16, &str)]) {
        for (status, body) in responses {
            let found = format!("{:?}", outcome(&response(*status, body)));
            assert!(found.starts_with(expected), "{status} {body}: {found}");
        }
    }

    #[test]
    fn a_clear_success_is_done() {
        assert_means(
            "Done",
            &[
                (200, ""),
                (202, ""),
                (204, ""),
                (201, r#"{"order": 1}"#),
                (200, "[INFO] no failure"),
                (200, r#"{"dtm_result": ""}"#),
                (200, r#"{"dtm_result": null}"#),
                (200, r#"{"data": {"dtmResult": "SUCCESS"}}"#),
                (200, r#"{"dtm_result": "SUCCESS", "note": "FAILURE"}"#),
                (200, r#"{"dtm_result": "SUCCESS", "note": "dtm result: FAILURE"}"#),
                (200, r#"{"dtm_result": "SUCCESS", "previous_dtm_result": "ONGOING"}"#),
            ],
        );
    }

    #[test]
    fn a_result_counts_under_any_spelling_and_in_any_wrapper() {
        assert_means(r#"Refused("HTTP 409 out of stock")"#, &[(409, "out of stock")]);
        assert_means(r#"Ongoing("HTTP 425")"#, &[(425, "")]);
        for (word, expected) in [(FAILURE, "Refused"), (ONGOING, "Ongoing")] {
            for form in [
                "WORD\n",
                r#""WORD""#,
                "\u{feff}WORD",
                r#"{"order": 1, "dtm_result": "WORD"}"#,
                r#"{"DtmResult":"WORD"}"#,
                r#"{"code": 0, "data": [{"dtm-result": "WORD"}]}"#,
                r#"{"dtm_result": "SUCCESS", "data": {"dtm_result": "WORD"}}"#,
                r#"{"data": "{\"dtmResult\":\"WORD\"}"}"#,
                "<reply><dtm_result>WORD</dtm_result></reply>",
                r#"{"dtm_result": "WORD", "mess"#,
            ] {
                let body = form.replace("WORD", word);
                assert_means(expected, &[(200, &body), (500, &body)]);
            }
        }
    }

    #[test]
    fn an_ambiguous_response_is_retried() {
        assert_means(
            "Unknown",
            &[
                (200, r#"{"result": "FAILURE"}"#),
                (200, r#"{"dtm_result": "", "note": "ONGOING"}"#),
                (200, r#"{"data": {"dtm_result": "SUCCESS"}, "error": "no money. FAILURE"}"#),
                (200, r#"["dtm_result", "FAILURE"]"#),
                (200, r#"{"dtm_result": "failure"}"#),
                (200, r#"{"dtm_result": false}"#),
                (200, r#"{"dtm_result": "FAIL"#),
                (302, "FAILURE"),
                (404, ""),
                (500, r#"{"dtm_result": "SUCCESS"}"#),
            ],
        );
        for (name, value) in [("content-encoding", "gzip"), ("grpc-status", "10")] {
            let mut response = response(200, "?");
            response.headers_mut().insert(name, value.parse().unwrap());
            assert!(matches!(outcome(&response), Outcome::Unknown(_)), "{name}");
        }
    }
}
