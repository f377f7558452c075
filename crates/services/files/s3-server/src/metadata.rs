//! The headers that are stored with an object and returned with it.

use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::limits::USER_METADATA_BYTES_MAX;
use crate::storage_class;
use http::HeaderValue;
use synod_files_server::Headers;

const USER_PREFIX: &str = "x-amz-meta-";

/// The standard headers that an object keeps. A download may replace each by a parameter `response-NAME`.
pub(crate) const STANDARD: [&str; 6] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-type",
    "expires",
];

/// The headers of a request that its object keeps.
pub(crate) fn stored(head: &Head) -> Result<Headers> {
    let (mut headers, mut user_bytes) = (Headers::new(), 0);
    for name in head.headers.keys().map(|name| name.as_str()) {
        let values: Vec<_> = head.headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
        let mut value = values.join(&b',');
        if name == "content-encoding" {
            value = without_aws_chunked(&value);
        }
        if let Some(key) = name.strip_prefix(USER_PREFIX) {
            user_bytes += key.len() + value.len();
        } else if !STANDARD.contains(&name) || value.is_empty() {
            continue;
        }
        headers.push((name.into(), value.into()));
    }
    if user_bytes > USER_METADATA_BYTES_MAX {
        return Err(Code::MetadataTooLarge.because(format!(
            "The {USER_PREFIX} headers have {user_bytes} bytes, but at most {USER_METADATA_BYTES_MAX} are allowed."
        )));
    }
    headers.extend(storage_class::chosen(head)?);
    Ok(headers)
}

/// The headers that the `response-` parameters of a download ask for.
pub(crate) fn overrides(head: &Head) -> Result<Vec<(&'static str, &str)>> {
    let mut headers = Vec::new();
    for name in STANDARD {
        let parameter = format!("response-{name}");
        let Some(value) = head.parameter(&parameter) else { continue };
        HeaderValue::try_from(value)
            .map_err(|_| Error::invalid(&parameter, value, "free of control characters"))?;
        headers.push((name, value));
    }
    Ok(headers)
}

/// `aws-chunked` describes the request, not the object. Browsers and curl fail if a download has it.
fn without_aws_chunked(codings: &[u8]) -> Vec<u8> {
    let all = codings.split(|byte| *byte == b',');
    let others: Vec<_> =
        all.filter(|coding| !coding.trim_ascii().eq_ignore_ascii_case(b"aws-chunked")).collect();
    others.join(&b',').trim_ascii().into()
}
