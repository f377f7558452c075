//! Finds the user of a request: by its signature, or else by the certificate of its connection.

use crate::error::{Error, Result};
use crate::{PROTOCOL, cors};
use http::header::AUTHORIZATION;
use http::request::Parts;
use ring::digest::{SHA256, digest};
use ring::hmac;
use std::time::Duration;
use synod_access::{Access, AuditedRequest, Credentials, Failure, Refused};
use synod_auth::Denied;
use synod_contract::files::REGION;
use synod_frontend::{Frontend, Peer};
use synod_sigv4::{
    CLOCK_SKEW_SECONDS_MAX, Claim, HeaderFault, parse_time, signing_key, string_to_sign,
};

const INVALID: &str = "InvalidSignatureException";

/// Returns the region for ARNs, too.
pub(crate) async fn authenticate(
    frontend: &Frontend,
    parts: &Parts,
    body: &[u8],
    operation: &str,
) -> Result<(Access, String)> {
    let (control, peer) = (&frontend.access_control, parts.extensions.get::<Peer>());
    let audited = AuditedRequest::new(
        peer.and_then(|it| it.address),
        format!("{PROTOCOL}/{operation}"),
        String::new(),
    );
    let origin = frontend.origins.with(|origins| cors::allowed_origin(origins, parts));
    let claim = match origin.and_then(|_| claim_of(parts, control.clients_time())) {
        Ok(Some(claim)) => claim,
        unsigned => {
            let certificate = peer.and_then(|it| it.certified_name.as_ref());
            let access = control
                .admit(frontend.context.clone(), Credentials { token: None, certificate })
                .for_request(audited);
            unsigned.inspect_err(|error| access.log_refusal(&error.message))?;
            return access.require_login().await.map(|()| (access, REGION.into())).map_err(refusal);
        }
    };
    // Only a known key makes the node hash the body.
    let verify = |secret: &str| {
        let Ok(headers) = claim.canonical_headers(&parts.headers) else { return false };
        let (start, hash) = (
            format!("POST\n{}\n{}", parts.uri.path(), parts.uri.query().unwrap_or_default()),
            hex::encode(digest(&SHA256, body).as_ref()),
        );
        let request =
            [start.as_bytes(), &headers, claim.signed_headers.as_bytes(), hash.as_bytes()]
                .join(&b'\n');
        hmac::verify(
            &signing_key(secret, &claim.scope),
            string_to_sign(&claim.time_and_scope(), &request).as_bytes(),
            &claim.signature,
        )
        .is_ok()
    };
    match control.admit_key(frontend.context.clone(), &claim.key_id, verify, audited).await {
        Ok(access) => Ok((access, region_in(&claim.scope).into())),
        Err(failure) => Err(match claim.canonical_headers(&parts.headers) {
            Err(HeaderFault::Unsigned(text) | HeaderFault::Missing(text)) => {
                Error::new(INVALID, text)
            }
            Ok(_) => refusal(failure),
        }),
    }
}

/// The region of a signature, if it has the form of those of AWS. Amazon's libraries refuse an ARN with any other.
fn region_in(scope: &str) -> &str {
    let region = scope.split('/').nth(1).unwrap_or_default();
    let words: Vec<&str> = region.split('-').collect();
    match words[..] {
        [_, _, .., number] if number.parse::<u8>().is_ok() => region,
        _ => REGION,
    }
}

fn claim_of(parts: &Parts, now: Duration) -> Result<Option<Claim>> {
    let Some(header) = parts.headers.get(AUTHORIZATION) else { return Ok(None) };
    let incomplete = |text: String| Error::new("IncompleteSignatureException", text);
    let time = parts.headers.get("x-amz-date").and_then(|it| parse_time(it.to_str().ok()?));
    let time = time.ok_or_else(|| {
        incomplete("A signed request needs x-amz-date with a time such as 20260131T235959Z.".into())
    })?;
    let skew_seconds = (now.as_secs().cast_signed() - time.as_second()).abs();
    if skew_seconds > CLOCK_SKEW_SECONDS_MAX {
        return Err(Error::new(
            INVALID,
            format!(
                "Signature expired: its time {time} is {skew_seconds} s from the cluster's clock. Correct the clock that is wrong."
            ),
        ));
    }
    Claim::fields_of(header.to_str().unwrap_or_default())
        .and_then(|it| Claim::new(PROTOCOL, it, time, None))
        .map(Some)
        .map_err(incomplete)
}

fn refusal(failure: Failure) -> Error {
    match failure {
        Failure::Refused(Refused::Denied(Denied::WrongSignature)) => {
            Error::new(INVALID, "The request signature does not match: check the secret access key")
        }
        Failure::Refused(Refused::Denied(Denied::UnknownKey)) => Error::new(
            "UnrecognizedClientException",
            "The access key does not exist: see `synod user key`",
        ),
        Failure::Refused(Refused::Denied(_)) => Error::new(
            "MissingAuthenticationTokenException",
            "The request must be signed with an access key: see `synod user key`",
        ),
        _ => synod_table_rules::Error::Unavailable.into(),
    }
}
