//! Calls a service, and says what its response means.

mod connect;
mod failed;

use crate::AllowList;
use crate::limits::{IDLE_TIMEOUT, QUOTED_BYTES_MAX, RESPONSE_BYTES_MAX};
use bytes::Bytes;
pub(crate) use connect::Connector;
use connect::Dialler;
use failed::FailedAddresses;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{Extensions, HeaderName, HeaderValue, Method, Request, StatusCode};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;
use synod_saga_rules::limits::SERVICE_CALLS_MAX;
use synod_saga_rules::{Call, Definition, Outcome};
use tokio::time::timeout;

/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

type BoxError = Box<dyn Error + Send + Sync>;

/// The connections to services.
pub(crate) struct Caller {
    client: Client<Dialler, Full<Bytes>>,
    failed: FailedAddresses,
}

/// A request that is ready to be sent, or why it cannot be.
pub(crate) struct Prepared {
    request: Result<Request<Full<Bytes>>, String>,
    timeout_seconds: u32,
}

impl Prepared {
    /// The member that accepted the transaction may have had another list, so this one checks again.
    pub(crate) fn new(
        gid: &str,
        definition: &Definition,
        call: &Call,
        allowed: &AllowList,
    ) -> Self {
        let build = |()| request(gid, definition, call).map_err(|error| error.to_string());
        let timeout_seconds = definition.options.request_timeout_seconds();
        Self { request: allowed.check(&call.url).and_then(build), timeout_seconds }
    }
}

fn request(
    gid: &str,
    definition: &Definition,
    call: &Call,
) -> Result<Request<Full<Bytes>>, http::Error> {
    let [gid, step] = [gid, &call.step_id].map(|it| utf8_percent_encode(it, ESCAPED));
    let (url, kind, operation) = (&call.url, definition.kind.name(), call.operation);
    let separator = if url.contains('?') { '&' } else { '?' };
    let mut request = Request::builder()
        .method(if call.body.is_some() { Method::POST } else { Method::GET })
        .uri(format!("{url}{separator}branch_id={step}&gid={gid}&op={operation}&trans_type={kind}"))
        .header(CONTENT_TYPE, "application/json")
        .header(USER_AGENT, "synod")
        .body(Full::new(call.body.clone().unwrap_or_default()))?;
    if let Some(body) = &call.body {
        // Also for an empty body, which some servers refuse without it.
        request.headers_mut().insert(http::header::CONTENT_LENGTH, body.len().into());
    }
    for (name, value) in &definition.options.headers {
        request.headers_mut().insert(HeaderName::try_from(name)?, HeaderValue::try_from(value)?);
    }
    Ok(request)
}

impl Caller {
    pub(crate) fn new(connector: Connector) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        builder.pool_max_idle_per_host(SERVICE_CALLS_MAX);
        let failed = FailedAddresses::default();
        Self { client: builder.build(Dialler { connector, failed: failed.clone() }), failed }
    }

    pub(crate) async fn call(&self, Prepared { request, timeout_seconds }: Prepared) -> Outcome {
        let mut request = match request {
            Ok(request) => request,
            Err(reason) => return Outcome::Unknown(reason),
        };
        let connection = capture_connection(&mut request);
        let exchange = timeout(Duration::from_secs(timeout_seconds.into()), self.exchange(request));
        let reason = match exchange.await {
            Ok(Ok((status, body))) => return outcome(status, &body),
            Ok(Err(error)) => describe(&*error),
            Err(_) => format!("no response within {timeout_seconds} s"),
        };
        if let Some(address) = address_of(&connection) {
            self.failed.add(address);
        }
        Outcome::Unknown(reason)
    }

    async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<(StatusCode, Bytes), BoxError> {
        let (head, body) = self.client.request(request).await?.into_parts();
        Ok((head.status, Limited::new(body, RESPONSE_BYTES_MAX).collect().await?.to_bytes()))
    }
}

/// Where a request was sent, if it got a connection.
fn address_of(connection: &CaptureConnection) -> Option<SocketAddr> {
    let mut extras = Extensions::new();
    connection.connection_metadata().as_ref()?.get_extras(&mut extras);
    extras.remove()
}

/// The innermost cause says most.
fn describe(error: &(dyn Error + 'static)) -> String {
    match error.source() {
        Some(cause) => describe(cause),
        None if error.is::<LengthLimitError>() => {
            format!("the response has more than {RESPONSE_BYTES_MAX} bytes")
        }
        None => error.to_string(),
    }
}

/// Services for older versions of dtm put the result into the body, whatever their status.
fn result_in(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Body {
        dtm_result: String,
    }
    match body.trim_ascii() {
        word @ (b"FAILURE" | b"ONGOING") => String::from_utf8(word.to_vec()).ok(),
        text @ [b'"', ..] => serde_json::from_slice(text).ok(),
        object @ [b'{', ..] => serde_json::from_slice(object).ok().map(|it: Body| it.dtm_result),
        _ => None,
    }
}

fn outcome(status: StatusCode, body: &[u8]) -> Outcome {
    let text = || {
        let quoted = String::from_utf8_lossy(&body[..body.len().min(QUOTED_BYTES_MAX)]);
        format!("HTTP {} {}", status.as_u16(), quoted.trim()).trim_end().to_owned()
    };
    match (status.as_u16(), result_in(body).as_deref()) {
        (code @ 300..400, _) => {
            Outcome::Unknown(format!("HTTP {code}, a redirect, which is not followed"))
        }
        (425, _) | (_, Some("ONGOING")) => Outcome::Ongoing(text()),
        (409, _) | (_, Some("FAILURE")) => Outcome::Refused(text()),
        (200..300, _) => Outcome::Done,
        _ => Outcome::Unknown(text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_status_and_the_result_decide() {
        for (status, body, expected) in [
            (200, "", "Done"),
            (204, "", "Done"),
            (200, r#"{"dtm_result": "SUCCESS", "note": "FAILURE"}"#, "Done"),
            (200, r#"["FAILURE"]"#, "Done"),
            (200, r#"{"order": 1, "dtm_result": "FAILURE"}"#, "Refused"),
            (200, "FAILURE\n", "Refused"),
            (500, r#""FAILURE""#, "Refused"),
            (409, "out of stock", r#"Refused("HTTP 409 out of stock")"#),
            (425, "", r#"Ongoing("HTTP 425")"#),
            (200, r#"{"dtm_result": "ONGOING"}"#, "Ongoing"),
            (302, "FAILURE", "Unknown"),
            (404, "", "Unknown"),
            (500, "", "Unknown"),
        ] {
            let found =
                format!("{:?}", outcome(StatusCode::from_u16(status).unwrap(), body.as_bytes()));
            assert!(found.starts_with(expected), "{status} {body}: {found}");
        }
    }
}
