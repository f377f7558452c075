//! Parses what a request says of its signature.

use super::ALGORITHM;
use crate::encoding::decimal;
use crate::error::{Code, Error, Result};
use crate::head::Head;
use crate::limits::PRESIGNED_SECONDS_MAX;
use crate::time::parse_http_time;
use jiff::Timestamp;
use synod_sigv4::{Claim, parse_time};

/// The name of the service in credentials.
pub(super) const SERVICE: &str = "s3";

/// `None` if the request is not signed.
pub(super) fn of(head: &Head) -> Result<Option<Claim>> {
    let has = |name| head.query.contains_key(name);
    let is_presigned =
        ["X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Signature"].into_iter().any(has);
    match head.header("authorization")? {
        Some(_) if is_presigned => Err(Code::InvalidArgument.because(
            "The request has a signature in its URL and an Authorization header. Send one of them.",
        )),
        Some(value) => of_header(head, value).map(Some),
        None if is_presigned => of_query(head).map(Some),
        None => Ok(None),
    }
}

fn of_header(head: &Head, value: &str) -> Result<Claim> {
    let code = Code::AuthorizationHeaderMalformed;
    if value.starts_with("AWS ") {
        return Err(version_2());
    }
    let fields = Claim::fields_of(value).map_err(|message| code.because(message))?;
    Claim::new(SERVICE, fields, header_time(head)?, None).map_err(|message| code.because(message))
}

fn of_query(head: &Head) -> Result<Claim> {
    let code = Code::AuthorizationQueryParametersError;
    let field = |name: &str| {
        head.parameter(name).ok_or_else(|| code.because(format!("The presigned URL lacks {name}.")))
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
    Claim::new(SERVICE, fields, time, Some(expires)).map_err(|message| code.because(message))
}

fn version_2() -> Error {
    Code::InvalidRequest.because(format!(
        "Signature version 2 is supported only in presigned URLs and forms. Please use {ALGORITHM}: set the signature version to s3v4."
    ))
}

fn header_time(head: &Head) -> Result<Timestamp> {
    let text = head.header("x-amz-date")?.or(head.header("date")?);
    text.and_then(|text| parse_time(text).or_else(|| parse_http_time(text))).ok_or_else(|| {
        Code::AccessDenied
            .because("A signed request needs x-amz-date with a time such as 20260131T235959Z.")
    })
}
