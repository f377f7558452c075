//! Calls a service, and says what its response means.

mod connect;
mod failed;
mod outcome;
mod transport;

pub(crate) use connect::Connector;
pub(crate) use transport::HttpTransport;

use crate::AllowList;
use bytes::Bytes;
use http::header::{ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use http::{HeaderName, HeaderValue, Method, Request};
use outcome::outcome;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use std::time::Duration;
use synod_saga_rules::{Call, Definition, Outcome};

/// Everything but the unreserved characters of RFC 3986.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A request that is ready to be sent, or why it cannot be.
pub(crate) struct Prepared {
    request: Result<Request<Bytes>, String>,
    timeout: Duration,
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
        let timeout = Duration::from_secs(definition.options.request_timeout_seconds().into());
        Self { request: allowed.check(&call.url).and_then(build), timeout }
    }

    pub(crate) async fn send(self, transport: &HttpTransport) -> Outcome {
        let request = match self.request {
            Ok(request) => request,
            Err(reason) => return Outcome::Unknown(reason),
        };
        match transport.send(request, self.timeout).await {
            Ok(response) => outcome(&response),
            Err(reason) => Outcome::Unknown(reason),
        }
    }
}

fn request(gid: &str, definition: &Definition, call: &Call) -> Result<Request<Bytes>, http::Error> {
    let Call { url, operation, .. } = call;
    let gid = utf8_percent_encode(gid, ESCAPED);
    let step = utf8_percent_encode(&call.step_id, ESCAPED);
    let kind = definition.kind.name();
    let separator = if url.contains('?') { '&' } else { '?' };
    let mut request = Request::builder()
        .method(if call.body.is_some() { Method::POST } else { Method::GET })
        .uri(format!("{url}{separator}branch_id={step}&gid={gid}&op={operation}&trans_type={kind}"))
        .header(CONTENT_TYPE, "application/json")
        .header(USER_AGENT, "synod")
        .body(call.body.clone().unwrap_or_default())?;
    if let Some(body) = &call.body {
        // Also for an empty body, which some servers refuse without it.
        request.headers_mut().insert(CONTENT_LENGTH, body.len().into());
    }
    for (name, value) in &definition.options.headers {
        request.headers_mut().insert(HeaderName::try_from(name)?, HeaderValue::try_from(value)?);
    }
    // After the client's headers: the result in a compressed body could not be read.
    request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("identity"));
    Ok(request)
}
