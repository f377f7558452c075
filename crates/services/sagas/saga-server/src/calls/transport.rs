//! Carries requests to services over HTTP.

use super::connect::{Connector, Dialler};
use super::failed::FailedAddresses;
use crate::limits::{IDLE_TIMEOUT, RESPONSE_BYTES_MAX};
use bytes::Bytes;
use http::{Extensions, Request, Response};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{CaptureConnection, capture_connection};
use hyper_util::rt::{TokioExecutor, TokioTimer};
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;
use synod_saga_rules::limits::SERVICE_CALLS_MAX;

/// A pool of connections to services.
pub(crate) struct HttpTransport {
    client: Client<Dialler, Full<Bytes>>,
    failed: FailedAddresses,
}

impl HttpTransport {
    pub(crate) fn new(connector: Connector) -> Self {
        let failed = FailedAddresses::default();
        let client = Client::builder(TokioExecutor::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(SERVICE_CALLS_MAX)
            .build(Dialler { connector, failed: failed.clone() });
        Self { client, failed }
    }

    async fn exchange(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Bytes>, Box<dyn Error + Send + Sync>> {
        let (head, body) = self.client.request(request).await?.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }

    /// Sends a request that the allow list has passed, and follows no redirect. After an error, the service may have got it or not.
    pub(crate) async fn send(
        &self,
        request: Request<Bytes>,
        timeout: Duration,
    ) -> Result<Response<Bytes>, String> {
        let mut request = request.map(Full::new);
        let connection = capture_connection(&mut request);
        let reason = match tokio::time::timeout(timeout, self.exchange(request)).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(error)) => describe(&*error),
            Err(_) => format!("no response within {} s", timeout.as_secs()),
        };
        if let Some(address) = address_of(&connection) {
            self.failed.add(address);
        }
        Err(reason)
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
