//! The signatures here were computed by botocore 1.45.

use super::*;
use crate::head::tests::parts;
use crate::hosts::Addressing;
use jiff::SignedDuration;
use ring::digest::{SHA256, digest};

const SECRET: &str = "secret/of+the=test";
const PUT: &str = "PUT /b//a%20b%2B%C3%BC/../%2A?uploadId=a%2Fb%20c&partNumber=1&a-b=&a";
const HEADERS: [(&str, &str); 6] = [
    ("host", "localhost:9000"),
    ("x-amz-date", "20260131T120000Z"),
    ("x-amz-meta-a", "  one   two "),
    ("x-amz-meta-a", "three"),
    (CONTENT_SHA256, "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"),
    (
        "authorization",
        "AWS4-HMAC-SHA256 Credential=KEY/20260131/US/s3/aws4_request, \
         SignedHeaders=host;x-amz-content-sha256;x-amz-date;x-amz-meta-a, \
         Signature=baaab7fefc2e8fd5ac6497f7d2222c9b570031fbb388a924de78f66aaf2f91e9",
    ),
];
const PRESIGNED: &str = "PUT /b/k?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=KEY%2F20260131%2Fsynod%2Fs3%2Faws4_request\
    &X-Amz-Date=20260131T120000Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host\
    &X-Amz-Signature=ebdc8befde977ebe798c20f9fef63c26bfa56ea25bb1a4853d213f5886014c24";

fn verify(line: &str, headers: &[(&str, &str)], age_seconds: i64) -> Result<SignatureChain, Code> {
    let signed: Timestamp = "2026-01-31T12:00:00Z".parse().unwrap();
    let parts = parts(line, headers);
    let now = signed + SignedDuration::from_secs(age_seconds);
    let signature = Signature::of(&parts, &Head::parse(&parts, Addressing::Path).unwrap(), now);
    let signature = signature.map_err(|error| error.code)?.unwrap();
    assert!(signature.key_id() == "KEY" && signature.verify("another secret").is_none());
    signature.verify(SECRET).ok_or(Code::SignatureDoesNotMatch)
}

/// Verifies the put after a replacement in its request line and the values of its headers.
fn verify_changed(from: &str, to: &str) -> Option<Code> {
    let values = HEADERS.map(|(name, value)| (name, value.replace(from, to)));
    let headers: Vec<_> = values.iter().map(|(name, value)| (*name, value.as_str())).collect();
    verify(&PUT.replace(from, to), &headers, 0).err()
}

/// The chain that follows the signature of the presigned URL.
pub(crate) fn chain() -> SignatureChain {
    verify(PRESIGNED, &HEADERS[..1], 0).unwrap()
}

#[test]
fn equivalent_forms_of_a_request_have_one_signature() {
    for (from, to) in [
        ("PUT", "PUT"),
        (", ", ","),
        ("%2A", "*"),
        ("%C3%BC/", "%c3%bc%2F"),
        ("&a-b=&a", "&a=&a-b"),
    ] {
        assert_eq!(verify_changed(from, to), None, "{from}");
    }
}

#[test]
fn a_path_may_be_signed_as_it_was_sent() {
    let authorization = "AWS4-HMAC-SHA256 Credential=KEY/20260131/synod/s3/aws4_request, \
        SignedHeaders=host;x-amz-content-sha256;x-amz-date, \
        Signature=a566da3d29b5528ecf6face7c6be7d6f83f88e6dea56da2e1d114acf23a75b8d";
    let empty = hex::encode(digest(&SHA256, b"").as_ref());
    let headers =
        [HEADERS[0], HEADERS[1], (CONTENT_SHA256, &empty), ("authorization", authorization)];
    assert!(verify("GET /b/it's(1)!*", &headers, 0).is_ok());
}

#[test]
fn every_change_of_a_request_is_refused() {
    for (from, to, code) in [
        ("PUT", "GET", Code::SignatureDoesNotMatch),
        ("/b//", "/b/", Code::SignatureDoesNotMatch),
        ("partNumber=1", "partNumber=2", Code::SignatureDoesNotMatch),
        ("three", "four", Code::SignatureDoesNotMatch),
        ("2cf2", "2cf3", Code::SignatureDoesNotMatch),
        ("=host;", "=host;range;", Code::SignatureDoesNotMatch),
        ("=host;", "=", Code::AccessDenied),
        (";x-amz-meta-a", "", Code::AccessDenied),
        ("T120000Z", "", Code::AccessDenied),
        ("/20260131/", "/20260130/", Code::AuthorizationHeaderMalformed),
        ("/s3/", "/sts/", Code::AuthorizationHeaderMalformed),
        ("/aws4_request", "", Code::AuthorizationHeaderMalformed),
        ("=baaa", "=", Code::AuthorizationHeaderMalformed),
        ("AWS4-HMAC-SHA256", "Bearer", Code::AuthorizationHeaderMalformed),
        ("AWS4-HMAC-SHA256", "AWS", Code::InvalidRequest),
    ] {
        assert_eq!(verify_changed(from, to), Some(code), "{from} to {to}");
    }
}

#[test]
fn a_signature_is_valid_only_for_its_time() {
    let skewed = Some(Code::RequestTimeTooSkewed);
    assert_eq!(
        [-901, -900, 900, 901].map(|age| verify(PUT, &HEADERS, age).err()),
        [skewed, None, None, skewed]
    );
    let denied = Some(Code::AccessDenied);
    let presigned = |age| verify(PRESIGNED, &HEADERS[..1], age).err();
    assert_eq!([-901, -900, 3600, 3601].map(presigned), [denied, None, None, denied]);
}

#[test]
fn the_holder_of_a_presigned_url_cannot_change_what_it_does() {
    let with = |header| verify(PRESIGNED, &[HEADERS[0], header], 0).err();
    assert_eq!(with(("x-amz-copy-source", "b/secret")), Some(Code::AccessDenied));
    assert_eq!(with(HEADERS[5]), Some(Code::InvalidArgument));
    assert_eq!(with(("content-type", "text/plain")), None);
    for (from, to, code) in [
        ("k?", "k?x-amz-copy-source=b%2Fsecret&", Code::SignatureDoesNotMatch),
        ("=3600", "=3601", Code::SignatureDoesNotMatch),
        ("=3600", "=604801", Code::AuthorizationQueryParametersError),
        ("=3600", "=0", Code::AuthorizationQueryParametersError),
        ("&X-Amz-SignedHeaders=host", "", Code::AuthorizationQueryParametersError),
    ] {
        assert_eq!(
            verify(&PRESIGNED.replace(from, to), &HEADERS[..1], 0).err(),
            Some(code),
            "{to}"
        );
    }
}
