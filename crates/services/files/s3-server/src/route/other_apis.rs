//! Recognizes calls of the other APIs that clients send to an S3 endpoint, which would look like requests for objects.

use crate::error::{Error, Result};
use crate::head::Head;
use crate::hosts::Addressing;
use http::Method;

/// How the paths of MinIO's own APIs begin behind `/minio/`, and what to tell their users.
const MINIO_APIS: [(&[&str], &str); 3] = [
    (
        &["admin/v2/", "admin/v3/", "admin/v4/"],
        "MinIO's admin API (`mc admin`). Use `synod status`, `synod user` and `synod role`",
    ),
    (&["kms/v1/"], "MinIO's API for keys. Start the nodes with --files-key-file"),
    (
        &["v2/metrics/", "metrics/v3", "prometheus/metrics"],
        "MinIO's metrics. Read /metrics on the client port",
    ),
];

/// Refuses such a call by the name of its API.
pub(super) fn check(head: &Head) -> Result<()> {
    if matches!(head.addressing, Addressing::Host(_)) {
        return Ok(());
    }
    match head.bucket.as_str() {
        "" if head.headers.contains_key("x-amz-target") => Err(Error::unsupported(
            "calls with X-Amz-Target on the port for S3. Use that of --listen-dynamodb-urls for DynamoDB",
        )),
        "" if is_of_query_api(head) => {
            Err(Error::unsupported("STS and IAM. Use an access key of `synod user key create`")
                .of_query_api())
        }
        "v20180820" if head.headers.contains_key("x-amz-account-id") => {
            Err(Error::unsupported("the S3 Control API"))
        }
        "minio" => {
            let has_path = |starts: &[&str]| starts.iter().any(|start| head.key.starts_with(start));
            let found = MINIO_APIS.iter().find(|(starts, _)| has_path(starts));
            found.map_or(Ok(()), |(_, api)| Err(Error::unsupported(api)))
        }
        _ => Ok(()),
    }
}

fn is_of_query_api(head: &Head) -> bool {
    let content_type = head.header("content-type").ok().flatten().unwrap_or_default();
    let is_form = content_type.starts_with("application/x-www-form-urlencoded");
    head.query.contains_key("Action") || (head.method == Method::POST && is_form)
}
