//! What a request says of its signature, and the headers that this covers. Errors are sentences for the client.

use crate::{ALGORITHM, CONTENT_SHA256, from_hex};
use http::{HeaderMap, HeaderValue};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;
use std::collections::BTreeSet;

const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// The signed headers of most requests fit into so many bytes.
const USUAL_HEADERS_BYTES: usize = 512;

/// How far the time of a signature may be from that of the cluster, in seconds. As in AWS: it bounds replays.
pub const CLOCK_SKEW_SECONDS_MAX: i64 = 15 * 60;

/// Who signed what, and when.
#[derive(Debug)]
pub struct Claim {
    /// The id of the access key.
    pub key_id: String,
    /// `DATE/REGION/SERVICE/aws4_request`.
    pub scope: String,
    /// When the request was signed.
    pub time: Timestamp,
    /// How long a presigned URL is valid; `None` for a signature in a header.
    pub expires_seconds: Option<i64>,
    /// Their names, separated by semicolons.
    pub signed_headers: String,
    /// The HMAC.
    pub signature: [u8; 32],
}

/// Why the headers of a request do not fit its signature.
#[derive(Debug)]
pub enum HeaderFault {
    /// It must cover `host` and every `x-amz-` header.
    Unsigned(String),
    /// It covers one that is not there.
    Missing(String),
}

impl Claim {
    /// The credential, the signed headers and the signature in an `Authorization` header.
    pub fn fields_of(header: &str) -> Result<[&str; 3], String> {
        // The value may be a secret of another scheme, so the message does not quote it.
        let Some((ALGORITHM, fields)) = header.split_once(' ') else {
            return Err(format!("The Authorization header must begin with {ALGORITHM}."));
        };
        let field = |name: &str| {
            let value =
                fields.split(',').find_map(|it| it.trim().strip_prefix(name)?.strip_prefix('='));
            value.ok_or_else(|| format!("The Authorization header lacks {name}=."))
        };
        Ok([field("Credential")?, field("SignedHeaders")?, field("Signature")?])
    }

    /// Checks the form of the fields, and that they are for `service`.
    pub fn new(
        service: &str,
        [credential, signed_headers, signature]: [&str; 3],
        time: Timestamp,
        expires_seconds: Option<i64>,
    ) -> Result<Self, String> {
        let (key_id, date, scope) = parse_credential(service, credential)?;
        if date != time.strftime("%Y%m%d").to_string() {
            return Err(format!(
                "The credential has the date {}, but the request was signed at {time}.",
                quoted(date)
            ));
        }
        let signature =
            from_hex(signature).ok_or("The signature must have 64 hexadecimal digits.")?;
        Ok(Self {
            key_id: key_id.into(),
            scope,
            time,
            expires_seconds,
            signed_headers: signed_headers.into(),
            signature,
        })
    }

    /// Two lines that every string to sign has.
    #[must_use]
    pub fn time_and_scope(&self) -> String {
        format!("{}\n{}", self.time.strftime(TIME_FORMAT), self.scope)
    }

    /// The lines of the canonical request for these headers.
    pub fn canonical_headers(&self, headers: &HeaderMap) -> Result<Vec<u8>, HeaderFault> {
        let listed = self.signed_headers.to_ascii_lowercase();
        // As a set, so that a name that is listed many times costs its value once.
        let signed: BTreeSet<&str> = listed.split(';').collect();
        let names = headers.keys().map(|name| name.as_str());
        let mut required = names
            .filter(|name| name.starts_with("x-amz-") && *name != CONTENT_SHA256)
            .chain(["host"]);
        if let Some(name) = required.find(|name| !signed.contains(name)) {
            return Err(HeaderFault::Unsigned(format!(
                "The header {} is not signed. Sign it, or do not send it.",
                quoted(name)
            )));
        }
        let mut lines = Vec::with_capacity(USUAL_HEADERS_BYTES);
        for name in signed {
            let mut values = headers.get_all(name).iter();
            let Some(first) = values.next() else {
                return Err(HeaderFault::Missing(format!(
                    "The signed header {} is missing. Send it, and check that no proxy removes it.",
                    quoted(name)
                )));
            };
            lines.extend_from_slice(name.as_bytes());
            lines.push(b':');
            append_words(&mut lines, first);
            for value in values {
                lines.push(b',');
                append_words(&mut lines, value);
            }
            lines.push(b'\n');
        }
        Ok(lines)
    }
}

/// Appends the words of a value, with one space between them.
fn append_words(out: &mut Vec<u8>, value: &HeaderValue) {
    let words = value.as_bytes().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    for (position, word) in words.enumerate() {
        if position > 0 {
            out.push(b' ');
        }
        out.extend_from_slice(word);
    }
}

fn quoted(text: &str) -> String {
    format!("{:?}", format!("{text:.100}"))
}

/// The id of the key, the date and the scope.
pub fn parse_credential<'a>(
    service: &str,
    credential: &'a str,
) -> Result<(&'a str, &'a str, String), String> {
    let parts: Vec<&str> = credential.rsplitn(5, '/').collect();
    // Any region is accepted: s3cmd signs `US`.
    let ["aws4_request", named, region, date, key_id] = parts[..] else {
        return Err(format!(
            "The credential must have the form KEY/DATE/REGION/{service}/aws4_request."
        ));
    };
    if named != service {
        return Err(format!(
            "The credential is for the service {}, not for {service}.",
            quoted(named)
        ));
    }
    Ok((key_id, date, format!("{date}/{region}/{service}/aws4_request")))
}

/// Reads a time such as `20260131T235959Z`.
#[must_use]
pub fn parse_time(text: &str) -> Option<Timestamp> {
    Offset::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, text).ok()?).ok()
}
