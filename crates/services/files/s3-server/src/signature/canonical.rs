//! The canonical request, whose hash a client signs.

use super::claim::Claim;
use super::{CONTENT_SHA256, UNSIGNED_PAYLOAD};
use crate::encoding::{decode_path, encode_component, encode_path};
use crate::error::{Code, Result, quoted};
use crate::head::{AMZ, Head};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use std::collections::BTreeSet;

/// The canonical request, and another with the path as received if that differs: some clients do not encode `!'()*`.
pub(super) fn requests(parts: &Parts, head: &Head, claim: &Claim) -> Result<Vec<Vec<u8>>> {
    let headers = headers(&parts.headers, &claim.signed_headers)?;
    let (query, payload) = (query(head), payload_hash(head, claim)?);
    let received = parts.uri.path();
    let encoded =
        decode_path(received).map(|path| encode_path(&path)).filter(|path| path != received);
    let request = |path: &str| {
        let (method, names) = (parts.method.as_str(), claim.signed_headers.as_bytes());
        [method.as_bytes(), path.as_bytes(), query.as_bytes(), &headers, names, payload.as_bytes()]
            .join(&b'\n')
    };
    Ok(encoded.as_deref().into_iter().chain([received]).map(request).collect())
}

fn query(head: &Head) -> String {
    let signed = head.query.iter().filter(|(name, _)| *name != "X-Amz-Signature");
    let sorted: BTreeSet<_> =
        signed.map(|(name, value)| (encode_component(name), encode_component(value))).collect();
    sorted.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
}

fn headers(headers: &HeaderMap, signed: &str) -> Result<Vec<u8>> {
    // As a set, so that a name that is listed many times costs its value once.
    let signed: BTreeSet<String> = signed.split(';').map(str::to_ascii_lowercase).collect();
    let names = headers.keys().map(|name| name.as_str());
    let mut required =
        names.filter(|name| name.starts_with(AMZ) && *name != CONTENT_SHA256).chain(["host"]);
    if let Some(name) = required.find(|name| !signed.contains(*name)) {
        let message =
            format!("The header {} is not signed. Sign it, or do not send it.", quoted(name));
        return Err(Code::AccessDenied.because(message));
    }
    let mut lines = Vec::new();
    for name in &signed {
        let values: Vec<_> = headers.get_all(name).iter().map(collapse_spaces).collect();
        if values.is_empty() {
            return Err(Code::SignatureDoesNotMatch.because(format!(
                "The signed header {} is missing. Send it, and check that no proxy removes it.",
                quoted(name)
            )));
        }
        lines.extend([name.as_bytes(), b":", &values.join(&b','), b"\n"].concat());
    }
    Ok(lines)
}

fn collapse_spaces(value: &HeaderValue) -> Vec<u8> {
    let words = value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join(&b' ')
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
