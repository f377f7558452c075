//! Creates connections. Implement [`Dial`] for TLS, Unix sockets and other transports.

use crate::Error;
use crate::options::{PROBE_INTERVAL, PROBE_TIMEOUT};
use std::future::Future;
use std::pin::Pin;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// The reason why a connection failed.
pub type DialError = Box<dyn std::error::Error + Send + Sync>;

/// Connects to an address, in the form that was passed to [`crate::Client`].
pub trait Dial: Send + Sync + 'static {
    /// Connects within `timeout`. The caller discards connections that break later.
    fn dial(
        &self,
        address: &str,
        timeout: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<Channel, DialError>> + Send>>;
}

/// TCP without TLS.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plain;

impl Dial for Plain {
    fn dial(
        &self,
        address: &str,
        timeout: Duration,
    ) -> Pin<Box<dyn Future<Output = Result<Channel, DialError>> + Send>> {
        let endpoint = endpoint(address);
        Box::pin(async move {
            let endpoint = endpoint?.connect_timeout(timeout).tcp_nodelay(true);
            let endpoint = endpoint
                .http2_keep_alive_interval(PROBE_INTERVAL)
                .keep_alive_timeout(PROBE_TIMEOUT);
            Ok(endpoint.connect().await?)
        })
    }
}

/// Parses an address like etcd's tools do: `host:port`, with or without `http://`.
pub(crate) fn endpoint(address: &str) -> Result<Endpoint, Error> {
    let bare = address.trim().trim_end_matches('/');
    let bare = bare.strip_prefix("http://").unwrap_or(bare);
    if bare.is_empty() || bare.contains("://") {
        let text = format!("`{address}` is not an endpoint; write HOST:PORT or http://HOST:PORT");
        return Err(Error::Invalid(text));
    }
    Endpoint::from_shared(format!("http://{bare}"))
        .map_err(|_| Error::Invalid(format!("`{address}` is not an endpoint; write HOST:PORT")))
}

/// Returns the text of the last cause, which says what happened; the outer ones only say where.
pub(crate) fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut error = error;
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}
