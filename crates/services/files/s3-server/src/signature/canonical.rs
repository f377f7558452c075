//! The canonical request, whose hash a client signs.

use super::{CONTENT_SHA256, UNSIGNED_PAYLOAD};
use crate::encoding::{decode_path, encode_component, encode_path};
use crate::error::{Code, Result};
use crate::head::{EVENTS, Head};
use http::request::Parts;
use synod_sigv4::{Claim, HeaderFault};

/// The canonical request, and others with the path as received if that differs: some clients do not encode `!'()*`.
pub(super) fn requests(parts: &Parts, head: &Head, claim: &Claim) -> Result<Vec<Vec<u8>>> {
    let headers = claim.canonical_headers(&parts.headers).map_err(|fault| match fault {
        HeaderFault::Unsigned(message) => Code::AccessDenied.because(message),
        HeaderFault::Missing(message) => Code::SignatureDoesNotMatch.because(message),
    })?;
    let (queries, payload) = (queries(head), payload_hash(head, claim)?);
    let received = parts.uri.path();
    let encoded =
        decode_path(received).map(|path| encode_path(&path)).filter(|path| path != received);
    let request = |path: &str, query: &str| {
        let (method, names) = (parts.method.as_str(), claim.signed_headers.as_bytes());
        [method.as_bytes(), path.as_bytes(), query.as_bytes(), &headers, names, payload.as_bytes()]
            .join(&b'\n')
    };
    let paths = encoded.as_deref().into_iter().chain([received]);
    Ok(paths.flat_map(|path| queries.iter().map(|query| request(path, query))).collect())
}

/// The canonical query, and another if MinIO's SDK for Go has signed the values of a repeated parameter in their order.
fn queries(head: &Head) -> Vec<String> {
    let single =
        head.query.iter().filter(|(name, _)| !["X-Amz-Signature", EVENTS].contains(&name.as_str()));
    let single = single.map(|(name, value)| (name.as_str(), value));
    let signed = single.chain(head.events.iter().map(|value| (EVENTS, value)));
    let mut pairs: Vec<_> =
        signed.map(|(name, value)| (encode_component(name), encode_component(value))).collect();
    let joined = |pairs: &[(String, String)]| {
        pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    };
    pairs.sort_by(|(name, _), (other, _)| name.cmp(other));
    let in_order = joined(&pairs);
    if pairs.is_sorted() {
        return vec![in_order];
    }
    pairs.sort();
    vec![joined(&pairs), in_order]
}

fn payload_hash<'a>(head: &'a Head, claim: &Claim) -> Result<&'a str> {
    let declared = head.header(CONTENT_SHA256)?;
    if claim.expires_seconds.is_none() {
        let missing = || {
            Code::InvalidRequest
                .because(format!("A signed request needs the header {CONTENT_SHA256}."))
        };
        return declared.ok_or_else(missing);
    }
    let is_signed = head.query.contains_key("X-Amz-Content-Sha256")
        || claim.signed_headers.split(';').any(|name| name == CONTENT_SHA256);
    Ok(declared.filter(|_| is_signed).unwrap_or(UNSIGNED_PAYLOAD))
}
