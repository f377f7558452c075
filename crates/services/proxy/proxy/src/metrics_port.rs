//! Serves `/metrics` on a port of its own, because every path of the clients' port belongs to the servers.

use crate::answer::{Answer, own};
use crate::limits::{ACCEPT_RETRY_DELAY, SCRAPE_TIMEOUT, SCRAPES_MAX};
use crate::service::Service;
use http::header::{ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::sync::Arc;
use synod_metrics::{Text, process};
use tokio::net::TcpListener;
use tokio::task::{JoinError, JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

/// Answers one request on each connection, until the task is aborted.
pub(crate) async fn serve(listener: TcpListener, service: Arc<Service>) {
    let mut scrapes = JoinSet::new();
    loop {
        if scrapes.len() == SCRAPES_MAX {
            scrapes.join_next().await;
        }
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY_DELAY).await;
            continue;
        };
        let service = Arc::clone(&service);
        let answer = service_fn(move |request| answer(Arc::clone(&service), request));
        let connection =
            http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), answer);
        scrapes.spawn(timeout(SCRAPE_TIMEOUT, connection));
    }
}

async fn answer(
    service: Arc<Service>,
    request: Request<Incoming>,
) -> Result<Response<Answer>, JoinError> {
    if request.uri().path() != "/metrics" {
        return Ok(own(StatusCode::NOT_FOUND, "this port has only /metrics"));
    }
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        let mut response = own(StatusCode::METHOD_NOT_ALLOWED, "use GET");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return Ok(response);
    }
    // It reads files of the system.
    let page = spawn_blocking(move || page(&service)).await?;
    let mut response = Response::new(Answer::Own(Some(page.into())));
    let content_type = HeaderValue::from_static(synod_metrics::CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    Ok(response)
}

fn page(service: &Service) -> String {
    let mut text = Text::default();
    service.counters.write(&mut text, &service.status());
    if let Some(expiry) = service.tls.as_ref().and_then(|tls| tls.expiry_seconds()) {
        let name = "synod_certificate_expiry_timestamp_seconds";
        text.family(name, "gauge", "When this proxy's certificate expires, since 1970.");
        text.sample(name, &[("port", "proxy")], expiry);
    }
    process::write(&mut text);
    text.finish()
}
