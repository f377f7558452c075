//! Signs requests with AWS Signature Version 4.

use super::S3Bucket;
use http::Method;
use jiff::Timestamp;
use ring::hmac;
use synod_sigv4::{ALGORITHM, CONTENT_SHA256, signing_key, string_to_sign};

/// The length of the date at the beginning of a time.
const DATE_BYTES: usize = "YYYYMMDD".len();

/// Signs with one access key.
pub(super) struct Signer {
    bucket: S3Bucket,
}

impl Signer {
    pub(super) fn new(bucket: &S3Bucket) -> Self {
        Self { bucket: bucket.clone() }
    }

    /// Returns the signed headers and `Authorization`. Path and query are encoded, and the query is sorted. Only DynamoDB has a `target`.
    pub(super) fn headers(
        &self,
        method: &Method,
        (host, path, query): (&str, &str, &str),
        payload_hash: &str,
        target: Option<&str>,
    ) -> [(&'static str, String); 4] {
        let time = (Timestamp::UNIX_EPOCH + synod_clock::machine_time())
            .strftime("%Y%m%dT%H%M%SZ")
            .to_string();
        let (service, names, [second, third]) = match target {
            None => (
                "s3",
                "host;x-amz-content-sha256;x-amz-date",
                [(CONTENT_SHA256, payload_hash), ("x-amz-date", &time)],
            ),
            Some(target) => (
                "dynamodb",
                "host;x-amz-date;x-amz-target",
                [("x-amz-date", &*time), ("x-amz-target", target)],
            ),
        };
        let scope =
            format!("{}/{}/{service}/aws4_request", &time[..DATE_BYTES], self.bucket.region);
        let request = format!(
            "{method}\n{path}\n{query}\nhost:{host}\n{}:{}\n{}:{}\n\n{names}\n{payload_hash}",
            second.0, second.1, third.0, third.1
        );
        let text = string_to_sign(&format!("{time}\n{scope}"), request.as_bytes());
        let authorization = format!(
            "{ALGORITHM} Credential={}/{scope}, SignedHeaders={names}, Signature={}",
            self.bucket.key_id,
            self.sign(&scope, &text)
        );
        [
            ("host", host.to_owned()),
            (second.0, second.1.to_owned()),
            (third.0, third.1.to_owned()),
            ("authorization", authorization),
        ]
    }

    fn sign(&self, scope: &str, text: &str) -> String {
        hex::encode(hmac::sign(&signing_key(&self.bucket.secret, scope), text.as_bytes()).as_ref())
    }
}
