//! Signed requests to one endpoint of S3 or DynamoDB, over HTTP/1.1.

mod payload;
mod signer;

pub(crate) use payload::Payload;

use super::connection::{CONNECT_TIMEOUT, Endpoint};
use super::failure::Failure;
use bytes::Bytes;
use http::{HeaderMap, Method, Request, StatusCode, header};
use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;
use signer::Signer;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use synod_sigv4::{UNSIGNED_PAYLOAD, encode_component, encode_path};
use synod_tls::ClientTls;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The maximum number of connections to one endpoint. Each request in flight needs one; further requests wait. With three
/// endpoints, this stays below the usual limit of 1,024 file descriptors.
const CONNECTIONS_MAX: usize = 320;

/// The longest XML response: a page of 1,000 names of 1,024 bytes, all of them escaped.
const DOCUMENT_BYTES_MAX: usize = 8 << 20;

/// The bucket of a benchmark, and how requests to it are signed.
#[derive(Clone, PartialEq, Eq)]
pub struct S3Bucket {
    /// The name of the bucket.
    pub name: String,
    /// The region in signatures.
    pub region: String,
    /// The id of the access key.
    pub key_id: String,
    /// The secret of the access key.
    pub secret: String,
    /// Whether signatures cover the SHA-256 of bodies.
    pub signs_payload: bool,
}

impl fmt::Debug for S3Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "S3Bucket({:?})", self.name)
    }
}

/// A request to the bucket or to one of its objects.
#[derive(Default)]
pub(crate) struct S3Request<'a> {
    pub(crate) method: Method,
    /// Empty for the bucket itself.
    pub(crate) key: &'a str,
    /// Sorted by name, as the signature needs it.
    pub(crate) query: &'a [(&'a str, &'a str)],
    /// Headers that the signature need not cover.
    pub(crate) headers: HeaderMap,
    pub(crate) payload: Payload,
}

/// The connections to one endpoint, opened as requests need them. Clones share them.
#[derive(Clone)]
pub(crate) struct S3Channel(Arc<Shared>);

struct Shared {
    address: String,
    tls: Option<ClientTls>,
    bucket: S3Bucket,
    signer: Signer,
    idle: Mutex<Vec<SendRequest<Payload>>>,
    permits: Semaphore,
}

impl S3Channel {
    /// Opens the first connection.
    pub(super) async fn open(endpoint: &Endpoint, bucket: &S3Bucket) -> Result<Self, Failure> {
        let shared = Shared {
            address: endpoint.address.clone(),
            tls: endpoint.tls.clone().map(ClientTls::without_http2),
            bucket: bucket.clone(),
            signer: Signer::new(bucket),
            idle: Mutex::default(),
            permits: Semaphore::new(CONNECTIONS_MAX),
        };
        let first = timeout(CONNECT_TIMEOUT, shared.connect()).await;
        shared.idle().push(first.unwrap_or(Err(Failure::TimedOut))?);
        Ok(Self(Arc::new(shared)))
    }

    /// Sends a request, and returns the response as soon as its head has arrived.
    pub(crate) async fn send(&self, request: S3Request<'_>) -> Result<S3Response<'_>, Failure> {
        self.exchange(self.0.signed(request).await?).await
    }

    /// Sends an operation of DynamoDB's API, and returns the body of its successful response.
    pub(crate) async fn post(&self, operation: &str, body: String) -> Result<Bytes, Failure> {
        let (payload, target) =
            (Payload([body.into()].into()), format!("DynamoDB_20120810.{operation}"));
        let signed = self.0.signer.headers(
            &Method::POST,
            (&self.0.address, "/", ""),
            &payload.sha256().await,
            Some(&target),
        );
        let request = Request::post("/").header(header::CONTENT_TYPE, "application/x-amz-json-1.0");
        let request = signed.into_iter().fold(request, |it, (name, value)| it.header(name, value));
        let response = self.exchange(request.body(payload).map_err(broken)?).await?;
        let (status, body) = (response.status, response.document().await?);
        if status.is_success() {
            return Ok(body);
        }
        let error: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        let code =
            error["__type"].as_str().and_then(|it| it.rsplit('#').next()).unwrap_or_default();
        Err(Failure::Refused(format!("{status}: {}", code.escape_debug())))
    }

    async fn exchange(&self, request: Request<Payload>) -> Result<S3Response<'_>, Failure> {
        let shared = &*self.0;
        let permit = shared.permits.acquire().await.expect("the semaphore is never closed");
        let mut sender = shared.sender().await?;
        let (head, body) = sender.send_request(request).await.map_err(broken)?.into_parts();
        Ok(S3Response { status: head.status, body, sender, shared, _permit: permit })
    }

    /// Sends a request, and returns the body of its successful response.
    pub(crate) async fn call(&self, request: S3Request<'_>) -> Result<Bytes, Failure> {
        self.send(request).await?.success().await?.document().await
    }
}

impl Shared {
    fn idle(&self) -> MutexGuard<'_, Vec<SendRequest<Payload>>> {
        self.idle.lock()
    }

    async fn signed(&self, asked: S3Request<'_>) -> Result<Request<Payload>, Failure> {
        let S3Request { method, key, query, headers, payload } = asked;
        let slash = if key.is_empty() { "" } else { "/" };
        let path = encode_path(&format!("/{}{slash}{key}", self.bucket.name));
        let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode_component(value));
        let query = query.iter().map(pair).collect::<Vec<_>>().join("&");
        let hash = match self.bucket.signs_payload {
            true => Cow::Owned(payload.sha256().await),
            false => Cow::Borrowed(UNSIGNED_PAYLOAD),
        };
        let signed = self.signer.headers(&method, (&self.address, &path, &query), &hash, None);
        let uri = if query.is_empty() { path } else { format!("{path}?{query}") };
        let mut request = Request::builder().uri(uri);
        if method == Method::PUT {
            // hyper omits a length of zero, and servers require it.
            request = request.header(header::CONTENT_LENGTH, payload.len());
        }
        let request = signed.into_iter().fold(request, |it, (name, value)| it.header(name, value));
        let mut request = request.method(method).body(payload).map_err(|error| {
            Failure::Refused(format!("no request can have this key, region or endpoint: {error}"))
        })?;
        request.headers_mut().extend(headers);
        Ok(request)
    }

    /// Returns an idle connection that the server has not closed, or else a new one.
    async fn sender(&self) -> Result<SendRequest<Payload>, Failure> {
        loop {
            let Some(mut sender) = self.idle().pop() else { break };
            if sender.ready().await.is_ok() {
                return Ok(sender);
            }
        }
        self.connect().await
    }

    async fn connect(&self) -> Result<SendRequest<Payload>, Failure> {
        let socket = synod_tls::dial(&self.address).await.map_err(broken)?;
        socket.set_nodelay(true).map_err(broken)?;
        match &self.tls {
            None => drive(socket).await,
            Some(tls) => drive(tls.connect(&self.address, socket).await.map_err(broken)?).await,
        }
    }
}

/// Runs the connection in the background. Its error is ignored, because its requests report it.
async fn drive<S>(socket: S) -> Result<SendRequest<Payload>, Failure>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (sender, connection) = handshake(TokioIo::new(socket)).await.map_err(broken)?;
    tokio::spawn(connection);
    Ok(sender)
}

fn broken(error: impl ToString) -> Failure {
    Failure::Broken(error.to_string())
}

/// A response. Its connection is used again only if the whole body is read.
pub(crate) struct S3Response<'a> {
    pub(crate) status: StatusCode,
    body: Incoming,
    sender: SendRequest<Payload>,
    shared: &'a Shared,
    _permit: SemaphorePermit<'a>,
}

impl S3Response<'_> {
    /// The length that the head declares.
    pub(crate) fn length(&self) -> Option<u64> {
        self.body.size_hint().exact()
    }

    /// Turns an error response into a failure with its status and code.
    pub(crate) async fn success(self) -> Result<Self, Failure> {
        let status = self.status;
        if status.is_success() {
            return Ok(self);
        }
        let document = self.document().await.unwrap_or_default();
        let code = texts(&document, "Code").unwrap_or_default().pop();
        let code = code.map_or_else(String::new, |code| format!(": {}", code.escape_debug()));
        Err(Failure::Refused(format!("{status}{code}")))
    }

    /// Passes the body to `on_data` as it arrives.
    pub(crate) async fn stream(
        mut self,
        mut on_data: impl FnMut(&[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        while let Some(frame) = self.body.frame().await {
            frame.map_err(broken)?.data_ref().map_or(Ok(()), |data| on_data(data))?;
        }
        self.shared.idle().push(self.sender);
        Ok(())
    }

    /// Reads a short body.
    pub(crate) async fn document(self) -> Result<Bytes, Failure> {
        let body = Limited::new(self.body, DOCUMENT_BYTES_MAX).collect().await.map_err(broken)?;
        self.shared.idle().push(self.sender);
        Ok(body.to_bytes())
    }
}

/// Returns the texts of all elements with this name in an XML document.
pub(crate) fn texts<'a>(document: &'a [u8], name: &str) -> Result<Vec<Cow<'a, str>>, Failure> {
    let invalid = || Failure::InvalidResponse("the response is not valid XML".into());
    let mut reader = Reader::from_str(str::from_utf8(document).map_err(|_| invalid())?);
    let mut found = Vec::new();
    loop {
        match reader.read_event().map_err(|_| invalid())? {
            Event::Start(start) if start.name().0 == name => {
                let text = reader.read_text(start.name()).map_err(|_| invalid())?.into_inner();
                found.push(match text.contains('&') {
                    true => unescape(&text).map_err(|_| invalid())?.into_owned().into(),
                    false => text,
                });
            }
            Event::Eof => return Ok(found),
            _ => {}
        }
    }
}
