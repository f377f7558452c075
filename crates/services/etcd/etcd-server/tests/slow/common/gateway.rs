//! Requests to the JSON gateway, and a record of the answers. It omits values that differ between
//! any two servers, and two differences between etcd 3.4, which wrote the record, and 3.5, which
//! Synod follows: the order of the fields of an error, and 412 instead of 400 for a failed
//! precondition.

use super::http::{Answer, Lines, get, post};
use serde_json::Value;
use std::fmt::Write;

/// What is asked, in order. `foo` is `Zm9v`.
const REQUESTS: &[(&str, &str)] = &[
    ("kv/put", r#"{"key":"Zm9v","value":"YmFy"}"#),
    ("kv/put", r#"{"key":"Zm9v","value":"YmF6","prevKv":true}"#),
    ("kv/put", r#"{"key":"Zm9v","value":"eA==","ignore_value":true}"#),
    ("kv/range", r#"{"key":"Zm9v"}"#),
    ("kv/range", r#"{"key":"Zm9v","revision":2,"keysOnly":true}"#),
    (
        "kv/range",
        r#"{"key":"AA==","range_end":"AA==","limit":"1","sortOrder":"DESCEND","sort_target":"MOD"}"#,
    ),
    ("kv/range", r#"{"key":"Zm9v","rangeEnd":"Zm9w","countOnly":true}"#),
    ("kv/range", r#"{"key":"Zm9v","unknown":[{"a":1}],"limit":null}"#),
    ("kv/range", r#"{"key":"Zm9v","revision":"99"}"#),
    ("kv/range", r#"{"key":"Zm9v"} and more"#),
    ("kv/range", r#"{"key":"Zm9v","sort_order":2}"#),
    ("kv/range", r#"{"key":""}"#),
    ("kv/range", "null"),
    ("kv/range", ""),
    ("kv/range", r#"{"key":"#),
    (
        "kv/txn",
        r#"{"compare":[{"target":"VALUE","key":"Zm9v","value":"YmF6"}],"success":[{"requestPut":{"key":"Zm9v","value":"cXV4"}},{"request_range":{"key":"Zm9v"}}]}"#,
    ),
    (
        "kv/txn",
        r#"{"compare":[{"target":"VERSION","result":"GREATER","key":"Zm9v","version":"9"}],"failure":[{"request_delete_range":{"key":"Zm9v","prev_kv":true}}]}"#,
    ),
    ("kv/txn", r#"{"success":[{"request_txn":{"success":[{"request_put":{"key":"YQ=="}}]}}]}"#),
    ("kv/txn", r#"{"success":[{}]}"#),
    ("kv/deleterange", r#"{"key":"bm9uZQ=="}"#),
    ("kv/deleterange", r#"{"key":"YQ==","prev_kv":true}"#),
    ("lease/grant", r#"{"TTL":600,"ID":"77"}"#),
    ("lease/grant", r#"{"TTL":600,"ID":77}"#),
    ("lease/grant", r#"{"TTL":9000000001}"#),
    ("lease/leases", "{}"),
    ("kv/lease/leases", "{}"),
    ("lease/keepalive", r#"{"ID":77}"#),
    ("lease/keepalive", "{\"ID\":77}{\"ID\":\"78\"}\n"),
    ("lease/keepalive", r#"{"ID":77}{"ID":"x"}{"ID":77}"#),
    ("lease/keepalive", ""),
    ("lease/timetolive", r#"{"ID":79,"keys":true}"#),
    ("kv/lease/timetolive", r#"{"ID":79}"#),
    ("kv/lease/revoke", r#"{"ID":77}"#),
    ("lease/revoke", r#"{"ID":77}"#),
    ("kv/compaction", r#"{"revision":"3"}"#),
    ("kv/range", r#"{"key":"Zm9v","revision":"2"}"#),
    ("maintenance/defragment", "{}"),
    ("maintenance/transfer-leadership", r#"{"targetID":"1"}"#),
    ("lock/lock", r#"{"name":"TA==","lease":"5"}"#),
    ("lock/unlock", r#"{"key":"TA=="}"#),
    ("election/leader", r#"{"name":"RQ=="}"#),
    ("election/proclaim", "{}"),
    ("nothing", "{}"),
    ("kv/range/", "{}"),
];

/// Watches, and how many lines each says.
const WATCHES: &[(&str, usize)] = &[
    (r#"{"create_request":{"key":"AA==","range_end":"AA==","start_revision":"3"}}"#, 2),
    (r#"{"createRequest":{"key":"Zm9v","startRevision":1}}"#, 2),
    (r#"{"create_request":{"key":"Zm9v","range_end":"Zm9v"}}"#, 1),
    (r#"{"create_request":{"key":"Zm9v"}}{"cancel_request":{}}"#, 2),
];

/// Has the conversation.
pub async fn converse(endpoint: &str) -> String {
    let mut text = String::new();
    for (path, body) in REQUESTS {
        let answer = post(endpoint, &format!("/v3/{path}"), body).await;
        writeln!(text, "{path} {body}\n    {}", said(&answer)).unwrap();
    }
    for (body, lines) in WATCHES {
        writeln!(text, "watch {body}").unwrap();
        let mut watch = Lines::open(endpoint, "/v3/watch", body).await;
        for _ in 0..*lines {
            writeln!(text, "    {}", normal(&watch.next().await)).unwrap();
        }
    }
    let answer = post(endpoint, "/v3/watch", "nonsense").await;
    writeln!(text, "watch nonsense\n    {}", said(&answer).split(':').next().unwrap()).unwrap();
    for path in ["/v3/kv/range", "/v3/watch", "/", "/nothing"] {
        writeln!(text, "GET {path}\n    {}", said(&get(endpoint, path).await)).unwrap();
    }
    let answer = post(endpoint, "/v3beta/kv/range", r#"{"key":"YQ=="}"#).await;
    writeln!(text, "v3beta\n    {}", said(&answer)).unwrap();
    text
}

fn said(answer: &Answer) -> String {
    let error: Option<Value> = serde_json::from_str(&answer.body).ok();
    let Some(code) = error.as_ref().and_then(|error| error["code"].as_u64()) else {
        return format!("{} {}", answer.status, normal(answer.body.trim_end()));
    };
    let status = if answer.status == 412 { 400 } else { answer.status };
    let error = error.unwrap();
    assert_eq!(error["error"], error["message"]);
    format!("{status} code {code}: {}", error["message"])
}

/// Numbers that differ between any two servers become `_`.
fn normal(json: &str) -> String {
    let mut json = json.replace('\n', "\n    ");
    for name in ["cluster_id", "member_id", "raft_term"] {
        let begin = format!("\"{name}\":\"");
        let parts: Vec<&str> = json.split(&begin).collect();
        let rest =
            parts[1..].iter().map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit()));
        let rest: Vec<&str> = rest.collect();
        json = [&parts[..1], &rest[..]].concat().join(&format!("{begin}_"));
    }
    json
}
