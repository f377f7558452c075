//! Calls the URLs that an operator has set for alerts and heartbeats.
//!
//! # Invariants
//! Such a URL is a secret, so no error has any part of it.

use crate::limits::OUTSIDE_CALL_TIMEOUT;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HOST, USER_AGENT};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::Full;
use hyper_util::rt::TokioIo;
use synod_tls::{ClientFiles, ClientTls, HandshakeError, Stream, Trust, dial};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Why a call has failed.
pub(super) struct Undelivered {
    pub(super) cause: String,
    /// Whether the receiver may take another document.
    pub(super) is_about_document: bool,
}

/// Reads a URL for alerts.
///
/// # Errors
/// It cannot be called. The text does not quote it.
pub fn parse_outside_url(text: &str) -> Result<Uri, String> {
    let is_usable = |url: &Uri| {
        let authority = url.authority().map_or("", |it| it.as_str());
        let has_valid_port = url.port_u16().is_some() || url.host() == Some(authority);
        matches!(url.scheme_str(), Some("http" | "https"))
            && url.host().is_some_and(|host| !host.is_empty())
            && has_valid_port
            && !authority.contains('@')
    };
    let expected =
        "write a URL that begins with https:// or http://, without a user and without spaces";
    text.parse().ok().filter(is_usable).ok_or_else(|| expected.to_owned())
}

/// Posts a JSON document, or without one makes a GET request. Redirects are not followed.
pub(super) async fn call(url: &str, document: Option<String>) -> Result<(), Undelivered> {
    let failed = |cause: String| Undelivered { cause, is_about_document: false };
    let url = parse_outside_url(url).map_err(failed)?;
    let called = timeout(OUTSIDE_CALL_TIMEOUT, exchange(&url, document)).await;
    let status =
        called.unwrap_or_else(|_| Err("it does not respond in time".to_owned())).map_err(failed)?;
    if status.is_success() {
        return Ok(());
    }
    let is_about_document = matches!(status.as_u16(), 400 | 413 | 422);
    Err(Undelivered { cause: format!("it responds with {status}"), is_about_document })
}

async fn exchange(url: &Uri, document: Option<String>) -> Result<StatusCode, String> {
    let broken = |_| "the connection broke".to_owned();
    let stream = TokioIo::new(connect(url).await?);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(stream).await.map_err(broken)?;
    let head = Request::builder()
        .uri(url.path_and_query().map_or("/", |it| it.as_str()))
        .header(HOST, url.authority().map_or("", |it| it.as_str()))
        .header(USER_AGENT, "synod");
    let request = match document {
        Some(document) => {
            let head = head.method(Method::POST).header(CONTENT_TYPE, "application/json");
            head.body(Full::new(Bytes::from(document)))
        }
        None => head.body(Full::default()),
    };
    let response = sender.send_request(request.map_err(|_| "it is no valid URL")?);
    let drive = async {
        // Its end fails the request, unless that has its response.
        let _ = connection.await;
        std::future::pending().await
    };
    tokio::select! {
        response = response => Ok(response.map_err(broken)?.status()),
        never = drive => never,
    }
}

async fn connect(url: &Uri) -> Result<Stream, String> {
    let is_encrypted = url.scheme_str() == Some("https");
    let port = url.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
    let address = format!("{}:{port}", url.host().unwrap_or_default());
    let socket =
        dial(&address).await.map_err(|error| format!("there is no connection: {error}"))?;
    if !is_encrypted {
        return Ok(socket.into());
    }
    let tls = spawn_blocking(system_tls).await.map_err(|error| error.to_string())??;
    tls.connect(&address, socket).await.map_err(|error| match error {
        HandshakeError::Refused(_) => {
            "the CAs of the member's system do not vouch for its certificate".into()
        }
        _ => "the TLS handshake has failed".into(),
    })
}

fn system_tls() -> Result<ClientTls, String> {
    let files = ClientFiles { trust: Trust::System, identity: None, self_signed: None };
    Ok(ClientTls::for_clients(files).map_err(|error| error.to_string())?.without_http2())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_url_is_taken_and_no_error_quotes_it() {
        for good in ["https://a.example/hooks/x?y=1", "http://127.0.0.1:1", "http://[::1]/x"] {
            assert!(parse_outside_url(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "secret",
            "ftp://secret/",
            "https://u:secret@a/",
            "http://a:99999/secret",
            "http://a/se cret",
        ] {
            assert!(!parse_outside_url(bad).unwrap_err().contains("cret"), "{bad}");
        }
    }
}
