//! A connection to one broker, with any number of requests in flight.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use synod_kafka_wire::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use synod_kafka_wire::{
    ApiKey, MAX_FRAME_BYTES, Request, RequestHeader, Response, decode_response, encode_request,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use crate::{Error, Options, sasl};

/// The client id in every request.
const CLIENT_ID: &str = "synod";

/// Receives the outcome of a request, exactly once.
pub(crate) type Reply = Box<dyn FnOnce(Result<Response, Error>) + Send>;

struct Submitted {
    version: i16,
    request: Request,
    reply: Reply,
}

struct Awaited {
    header: RequestHeader,
    /// How long the request lets the broker wait.
    wait: Duration,
    reply: Reply,
}

/// A handle of a connection, which closes with its last handle. Callers limit their requests.
#[derive(Clone)]
pub(crate) struct Connection {
    requests: mpsc::UnboundedSender<Submitted>,
    offered: Arc<[ApiVersion]>,
}

impl Connection {
    /// Connects, learns the broker's versions and logs in.
    pub(crate) async fn open(address: &str, options: &Options) -> Result<Self, Error> {
        let limit = options.attempt_timeout();
        let dialed = timeout(limit, dial(address, options)).await;
        let (reader, writer) = dialed
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
            .map_err(|error| Error::Unavailable(format!("cannot connect to {address}: {error}")))?;
        let (requests, submitted) = mpsc::unbounded_channel();
        tokio::spawn(drive(address.to_owned(), reader, writer, submitted, limit));
        // Every broker reads version 0.
        let first = ApiVersion { api_key: ApiKey::ApiVersions.code(), ..ApiVersion::default() };
        let mut connection = Self { requests, offered: Arc::new([first]) };
        let versions: ApiVersionsResponse =
            connection.call(ApiVersionsRequest::default()).await.map_err(|error| {
                let need = if options.tls.is_some() { "a client certificate" } else { "TLS" };
                Error::Unavailable(format!(
                    "{error}; is it a port for Kafka's clients, and does it need {need}?"
                ))
            })?;
        Error::check(versions.error_code, None)?;
        connection.offered = versions.api_keys.into();
        if let Some(login) = &options.login {
            sasl::log_in(&connection, login).await?;
        }
        Ok(connection)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    /// The highest version that both sides have.
    fn version(&self, api: ApiKey) -> Option<i16> {
        let (min, max) = match api {
            // Later versions of these have another layout, for many groups at once.
            ApiKey::FindCoordinator => (0, 3),
            ApiKey::OffsetFetch => (2, 7),
            ApiKey::DeleteTopics => (1, 5),
            // Later versions have only the ids of topics.
            ApiKey::Fetch => (4, 12),
            // Earlier versions of these lack what this client relies on.
            ApiKey::Produce => (3, *api.versions().end()),
            ApiKey::Metadata | ApiKey::CreateTopics => (4, *api.versions().end()),
            _ => api.versions().into_inner(),
        };
        let offered = self.offered.iter().find(|offered| offered.api_key == api.code())?;
        Some(max.min(offered.max_version)).filter(|both| *both >= min.max(offered.min_version))
    }

    /// Sends a request after all that were submitted before. Responses arrive in the same order.
    pub(crate) fn submit(&self, request: Request, reply: Reply) {
        let Some(version) = self.version(request.api()) else {
            let text = format!("the broker has no suitable version of {}", request.api().name());
            return reply(Err(Error::Refused(text)));
        };
        if let Err(unsent) = self.requests.send(Submitted { version, request, reply }) {
            (unsent.0.reply)(Err(closed()));
        }
    }

    pub(crate) async fn call<R: TryFrom<Response>>(
        &self,
        request: impl Into<Request>,
    ) -> Result<R, Error> {
        let (sender, receiver) = oneshot::channel();
        self.submit(request.into(), Box::new(|outcome| drop(sender.send(outcome))));
        body(receiver.await.unwrap_or_else(|_| Err(closed())))
    }
}

/// Unwraps the response of a known call.
pub(crate) fn body<R: TryFrom<Response>>(outcome: Result<Response, Error>) -> Result<R, Error> {
    R::try_from(outcome?).map_err(|_| Error::incomplete())
}

fn closed() -> Error {
    Error::Unavailable("the connection to the broker has closed".into())
}

type ReadHalf = Box<dyn AsyncRead + Send + Unpin>;
type WriteHalf = Box<dyn AsyncWrite + Send + Unpin>;

async fn dial(address: &str, options: &Options) -> io::Result<(ReadHalf, WriteHalf)> {
    let socket = synod_tls::dial(address).await?;
    socket.set_nodelay(true)?;
    let Some(tls) = &options.tls else {
        let (reader, writer) = socket.into_split();
        return Ok((Box::new(reader), Box::new(writer)));
    };
    let stream = tls.clone().without_http2().connect(address, socket).await?;
    let (reader, writer) = tokio::io::split(stream);
    Ok((Box::new(reader), Box::new(writer)))
}

/// Runs a connection until it fails or has no handle, and then fails its open requests.
async fn drive(
    address: String,
    reader: ReadHalf,
    writer: WriteHalf,
    mut submitted: mpsc::UnboundedReceiver<Submitted>,
    limit: Duration,
) {
    let (sent, mut awaited) = mpsc::unbounded_channel();
    let mut current = None;
    let ended = tokio::select! {
        ended = write_requests(writer, &mut submitted, sent) => ended,
        ended = read_responses(reader, &mut awaited, &mut current, limit) => ended,
    };
    let error = match ended {
        Ok(()) => closed(),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            Error::Unavailable(format!("{address} closed the connection"))
        }
        Err(error) => Error::Unavailable(format!("{address}: {error}")),
    };
    submitted.close();
    while let Some(request) = current.take().or_else(|| awaited.try_recv().ok()) {
        (request.reply)(Err(error.clone()));
    }
    while let Some(request) = submitted.recv().await {
        (request.reply)(Err(error.clone()));
    }
}

async fn write_requests(
    writer: WriteHalf,
    submitted: &mut mpsc::UnboundedReceiver<Submitted>,
    sent: mpsc::UnboundedSender<Awaited>,
) -> io::Result<()> {
    let mut writer = BufWriter::new(writer);
    let mut correlation_id = 0_i32;
    while let Some(Submitted { version, request, reply }) = submitted.recv().await {
        correlation_id = correlation_id.wrapping_add(1);
        let client_id = Some(CLIENT_ID.into());
        let header = RequestHeader { api: request.api(), version, correlation_id, client_id };
        let parts = encode_request(&header, &request);
        let wait_ms = if let Request::Fetch(fetch) = &request { fetch.max_wait_ms } else { 0 };
        let wait = Duration::from_millis(wait_ms.unsigned_abs().into());
        // The receiver outlives this function.
        drop(sent.send(Awaited { header, wait, reply }));
        for part in parts {
            writer.write_all(&part).await?;
        }
        if submitted.is_empty() {
            writer.flush().await?;
        }
    }
    Ok(())
}

/// Keeps the request whose response it reads in `current`, so that cancelling loses no reply.
async fn read_responses(
    reader: ReadHalf,
    awaited: &mut mpsc::UnboundedReceiver<Awaited>,
    current: &mut Option<Awaited>,
    limit: Duration,
) -> io::Result<()> {
    let mut reader = BufReader::new(reader);
    while let Some(next) = awaited.recv().await {
        let request = current.insert(next);
        let frame = read_frame(&mut reader, limit + request.wait).await?;
        let response = decode_response(&request.header, frame)
            .map_err(|why| io::Error::other(format!("a response is invalid: {why}")))?;
        if let Some(request) = current.take() {
            (request.reply)(Ok(response));
        }
    }
    Ok(())
}

/// `limit` applies to each read, so that a large response may take longer on a slow link.
async fn read_frame(reader: &mut BufReader<ReadHalf>, limit: Duration) -> io::Result<Bytes> {
    let silent = |_| io::Error::other(format!("no response within {limit:.1?}"));
    let length = timeout(limit, reader.read_u32()).await.map_err(silent)?? as usize;
    if length > MAX_FRAME_BYTES {
        return Err(io::Error::other("a response has an invalid length"));
    }
    let mut frame = Vec::with_capacity(length).limit(length);
    while frame.has_remaining_mut() {
        if timeout(limit, reader.read_buf(&mut frame)).await.map_err(silent)?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(frame.into_inner().into())
}
