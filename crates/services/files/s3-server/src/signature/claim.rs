//! Parses what a request says of its signature.

use super::ALGORITHM;
use crate::REGION;
use crate::encoding::{decimal, from_hex};
use crate::error::{Code, Error, Result, quoted};
use crate::head::Head;
use crate::limits::PRESIGNED_SECONDS_MAX;
use crate::time::parse_http_time;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// Who signed what, and when.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) key_id: String,
    /// `DATE/REGION/s3/aws4_request`.
    pub(super) scope: String,
    pub(super) time: Timestamp,
    /// How long a presigned URL is valid; `None` for a signature in a header.
    pub(super) expires_seconds: Option<i64>,
    pub(super) signed_headers: String,
    pub(super) signature: [u8; 32],
}

impl Claim {
    /// `None` if the request is not signed.
    pub(super) fn of(head: &Head) -> Result<Option<Self>> {
        let has = |name| head.query.contains_key(name);
        let is_presigned =
            ["X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Signature"].into_iter().any(has);
        match head.header("authorization")? {
            Some(_) if is_presigned => Err(Code::InvalidArgument
                .because("The request has a signature in its URL and an Authorization header. Send one of them.")),
            Some(value) => Self::of_header(head, value).map(Some),
            None if is_presigned => Self::of_query(head).map(Some),
            None => Ok(None),
        }
    }

    /// Two lines that every string to sign has.
    pub(super) fn time_and_scope(&self) -> String {
        format!("{}\n{}", self.time.strftime(TIME_FORMAT), self.scope)
    }

    fn of_header(head: &Head, value: &str) -> Result<Self> {
        let code = Code::AuthorizationHeaderMalformed;
        let fields = match value.split_once(' ') {
            Some((ALGORITHM, fields)) => fields,
            Some(("AWS", _)) => return Err(version_2()),
            // The value may be a secret of another scheme, so the message does not quote it.
            _ => {
                return Err(
                    code.because(format!("The Authorization header must begin with {ALGORITHM}."))
                );
            }
        };
        let field = |name: &str| {
            let value =
                fields.split(',').find_map(|it| it.trim().strip_prefix(name)?.strip_prefix('='));
            value.ok_or_else(|| code.because(format!("The Authorization header lacks {name}=.")))
        };
        let fields = [field("Credential")?, field("SignedHeaders")?, field("Signature")?];
        Self::new(fields, header_time(head)?, None).map_err(|message| code.because(message))
    }

    fn of_query(head: &Head) -> Result<Self> {
        let code = Code::AuthorizationQueryParametersError;
        let field = |name: &str| {
            head.parameter(name)
                .ok_or_else(|| code.because(format!("The presigned URL lacks {name}.")))
        };
        if field("X-Amz-Algorithm")? != ALGORITHM {
            return Err(code.because(format!("X-Amz-Algorithm must be {ALGORITHM}.")));
        }
        let time = parse_time(field("X-Amz-Date")?)
            .ok_or_else(|| code.because("X-Amz-Date must be a time such as 20260131T235959Z."))?;
        let expires =
            decimal(field("X-Amz-Expires")?).filter(|it| (1..=PRESIGNED_SECONDS_MAX).contains(it));
        let expires = expires.ok_or_else(|| {
            code.because(format!("X-Amz-Expires must be 1 to {PRESIGNED_SECONDS_MAX} seconds."))
        })?;
        let fields =
            [field("X-Amz-Credential")?, field("X-Amz-SignedHeaders")?, field("X-Amz-Signature")?];
        Self::new(fields, time, Some(expires)).map_err(|message| code.because(message))
    }

    fn new(
        [credential, signed_headers, signature]: [&str; 3],
        time: Timestamp,
        expires_seconds: Option<i64>,
    ) -> Result<Self, String> {
        let (key_id, date, scope) = parse_credential(credential)?;
        if date != time.strftime("%Y%m%d").to_string() {
            return Err(format!(
                "The credential has the date {}, but the request was signed at {time}.",
                quoted(date)
            ));
        }
        Ok(Self {
            key_id: key_id.into(),
            scope,
            time,
            expires_seconds,
            signed_headers: signed_headers.into(),
            signature: from_hex(signature)
                .ok_or("The signature must have 64 hexadecimal digits.")?,
        })
    }
}

/// The id of the key, the date and the scope.
pub(super) fn parse_credential(credential: &str) -> Result<(&str, &str, String), String> {
    let parts: Vec<&str> = credential.rsplitn(5, '/').collect();
    // Any region is accepted: s3cmd signs `US`.
    let ["aws4_request", service, region, date, key_id] = parts[..] else {
        return Err("The credential must have the form KEY/DATE/REGION/s3/aws4_request.".into());
    };
    if service != "s3" {
        return Err(format!("The credential is for the service {}, not for s3.", quoted(service)));
    }
    Ok((key_id, date, format!("{date}/{region}/s3/aws4_request")))
}

fn version_2() -> Error {
    Code::InvalidRequest.because(format!(
        "Signature version 2 is supported only in presigned URLs and forms. Please use {ALGORITHM}: set the region to \"{REGION}\", or the signature \
         version to s3v4."
    ))
}

fn header_time(head: &Head) -> Result<Timestamp> {
    let text = head.header("x-amz-date")?.or(head.header("date")?);
    text.and_then(|text| parse_time(text).or_else(|| parse_http_time(text))).ok_or_else(|| {
        Code::AccessDenied
            .because("A signed request needs x-amz-date with a time such as 20260131T235959Z.")
    })
}

fn parse_time(text: &str) -> Option<Timestamp> {
    Offset::UTC.to_timestamp(DateTime::strptime(TIME_FORMAT, text).ok()?).ok()
}
