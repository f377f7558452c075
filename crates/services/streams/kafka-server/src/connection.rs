//! One client: reads its requests, and writes their responses in the same order.
//!
//! The batches of a Produce request are queued when it is read, so that several requests share a commit. Every other
//! request runs once those before it have their responses.

use crate::append_queue::AppendQueues;
use crate::arrival::Arrivals;
use crate::dispatch::dispatch;
use crate::errors::of_topics;
use crate::frames::{Frames, Reservation, invalid};
use crate::limits::{BUFFER_BYTES, CLOSED_GRACE, FRAME_TIMEOUT, REQUESTS_IN_FLIGHT_MAX};
use crate::login::Login;
use crate::throttling::{Heartbeats, ThrottledRequest, is_about_membership};
use crate::transactions::Channel;
use crate::{Call, Streams, accounting, audit, produce, versions};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use synod_access::AuditedRequest;
use synod_auth::Need;
use synod_frontend::accounting::Cause;
use synod_frontend::{
    Accepted, Frontend, Outcome, Peer, ProtocolCounters, RequestId, RunningRequest,
};
use synod_kafka_rules::brokers::Listener;
use synod_kafka_wire::{
    Problem, Request, RequestHeader, Response, decode_request, encode_response,
};
use synod_memory::Pool;
use synod_mvcc::Revision;
use synod_tls::Stream;
use tokio::io::{AsyncWriteExt, BufWriter, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

/// What the connections of a listening socket share.
pub(crate) struct Port {
    pub(crate) listener: Listener,
    pub(crate) frontend: Frontend,
    pub(crate) streams: Streams,
    pub(crate) counters: Arc<ProtocolCounters>,
}

/// Yields the parts of a response; none if the client expects none. An error closes the connection.
type Pending = BoxFuture<'static, io::Result<Vec<Bytes>>>;

struct Connection {
    port: Arc<Port>,
    peer: Peer,
    login: Login,
    channel: Channel,
    appends: AppendQueues,
    heartbeats: Heartbeats,
    /// What the client called itself last.
    client_id: Option<String>,
    /// How long the first `JoinGroup` of a member waits.
    first_join_delay: Duration,
}

/// kafka-python 3.0 joins its group before it knows the topics, and learns them after its backoff of 100 ms. It then joins again, and
/// loses that assignment if `poll` times out meanwhile. Kafka's initial rebalance delay, which other clients need not pay here, prevents that.
const KAFKA_PYTHON_JOIN_DELAY: Duration = Duration::from_millis(500);

/// How long a request that waits on purpose may go on once the node stops: what a fetch waits by default, and a margin.
const LONG_POLL_GRACE: Duration = Duration::from_millis(600);

/// How long a node that stops discards requests after its last response. Closing a socket with unread bytes resets it, and the
/// client could lose responses.
const LINGER_TIMEOUT: Duration = Duration::from_millis(100);

/// Serves a client until it leaves, or the node stops or cannot do its work.
///
/// Clients keep asking a broker for metadata as long as it responds, even if it never names a leader. So such a node
/// acts like a broker that has failed.
pub(crate) async fn serve(port: Arc<Port>, accepted: Accepted) -> io::Result<()> {
    let streams = port.streams.clone();
    tokio::select! {
        biased;
        () = streams.until_unable() => Err(io::Error::other("this node cannot do its work")),
        served = serve_requests(port, accepted) => served,
    }
}

async fn serve_requests(port: Arc<Port>, accepted: Accepted) -> io::Result<()> {
    let _counted = port.counters.connect();
    let (peer, address) = (accepted.peer(), accepted.stream.socket().peer_addr()?);
    let (input, output) = tokio::io::split(accepted.stream);
    let (mut frames, closing) =
        (Frames::new(input, port.frontend.memory.clone()), port.frontend.closing.clone());
    let (login, memory) =
        (Login::new(&port.frontend, &peer), port.frontend.memory.kafka_responses.clone());
    let mut connection = Connection {
        channel: Channel::open(&port.streams),
        port,
        peer,
        login,
        appends: AppendQueues::default(),
        heartbeats: Heartbeats::default(),
        client_id: None,
        first_join_delay: Duration::ZERO,
    };
    let (sender, receiver) = mpsc::channel(REQUESTS_IN_FLIGHT_MAX);
    let mut writing = std::pin::pin!(write_responses(output, receiver, &memory));
    let (result, is_writing) = tokio::select! {
        read = connection.read_requests(&mut frames, sender) => (read, true),
        written = &mut writing => (written, false),
    };
    connection.report(address, &result);
    if is_writing {
        // A client may close right after its last commit.
        _ = timeout(CLOSED_GRACE, writing).await;
    }
    if closing.is_given() {
        _ = timeout(LINGER_TIMEOUT, frames.discard()).await;
    }
    result
}

impl Connection {
    fn report(&self, address: SocketAddr, result: &io::Result<()>) {
        let fault = result.as_ref().err().filter(|error| error.kind() == ErrorKind::InvalidData);
        let refusal = match fault {
            _ if self.login.has_failed() => Some(Cause::Login.named("SASL has failed")),
            None => None,
            Some(_) if !self.login.access().allows(&Need::Login) => {
                Some(Cause::Login.named("no valid login"))
            }
            Some(_) => Some(Cause::Invalid.named("the member closed the connection")),
        };
        if let Some(refusal) = refusal {
            self.port.counters.refuse("", self.peer.address, refusal);
        }
        if let Some(error) = fault {
            let client_id = format!("{:.128}", self.client_id.as_deref().unwrap_or_default());
            warn!(client = %address, ?client_id, "closing the connection of a Kafka client: {error}");
        }
    }

    async fn read_requests(
        &mut self,
        frames: &mut Frames,
        responses: mpsc::Sender<(Pending, Reservation)>,
    ) -> io::Result<()> {
        let mut closed = std::pin::pin!(self.port.frontend.closing.clone().signal());
        let mut arrivals = Arrivals::new(&self.port.streams);
        let channel = self.channel.clone();
        let mut outdated = std::pin::pin!(channel.until_outdated());
        loop {
            let bytes_max = self.login.frame_bytes_max();
            let arrived_after = tokio::select! {
                biased;
                () = &mut closed => return Ok(()),
                () = &mut outdated => return Ok(()),
                arrived_after = arrivals.next(frames) => arrived_after?,
            };
            let next = tokio::select! {
                biased;
                () = &mut closed => None,
                next = frames.next(bytes_max) => next?,
            };
            let Some((frame, reservation)) = next else { return Ok(()) };
            let pending = self.begin(frame, arrived_after).await?;
            if responses.send((pending, reservation)).await.is_err() || self.login.has_failed() {
                return Ok(());
            }
        }
    }

    async fn begin(&mut self, frame: Bytes, arrived_after: Revision) -> io::Result<Pending> {
        if self.login.expects_bare_message() {
            let response = self.login.bare_message(&frame).await.map_err(invalid)?;
            return Ok(ready(Ok(vec![response])).boxed());
        }
        let received_bytes = frame.len() as u64;
        let (header, request) = match decode_request(frame) {
            Ok(decoded) => decoded,
            Err(bad) => {
                self.client_id = bad.client_id.clone().or(self.client_id.take());
                if let Problem::Unsupported(request) = &bad.problem {
                    versions::note_unsupported(
                        &self.port,
                        self.peer.address,
                        self.client_id.as_deref(),
                        request,
                    );
                }
                if !bad.has_response() {
                    return Err(invalid(bad.to_string()));
                }
                // It can be far larger than its request, so it is made only when it is written.
                return Ok(async move { Ok(bad.response().unwrap_or_default()) }.boxed());
            }
        };
        self.client_id.clone_from(&header.client_id);
        if let Some(response) = self.before_login(&header, &request).await? {
            return Ok(ready(Ok(encode_response(&header, &response))).boxed());
        }
        let throttled = self.await_turn(&request, received_bytes).await?;
        let mut running =
            self.port.counters.begin(header.api.name()).named(RequestId::None, self.peer.address);
        running.entry.set_user(self.login.access());
        running.entry.whole.received_bytes = received_bytes;
        let call = self.call(header, arrived_after).await?;
        accounting::asked(&mut running.entry, &request);
        if let Request::Produce(request) = request {
            let (is_answered, appended) =
                (request.acks != 0, produce::begin(&call, request, &mut self.appends).await);
            return Ok(Box::pin(async move {
                let response = appended.await;
                let (outcome, error) =
                    (produce::outcome(&response), produce::first_error(&response));
                let parts = finish(&call, response.into(), running, outcome, throttled);
                match error {
                    _ if is_answered => Ok(parts),
                    None => Ok(Vec::new()),
                    // Only so does such a producer learn that it must look for another leader.
                    Some(code) => Err(io::Error::other(format!(
                        "a batch with acks=0 failed: {}",
                        code.name()
                    ))),
                }
            }));
        }
        let closing = self.port.frontend.closing.clone();
        let delay = match &request {
            Request::JoinGroup(join) if join.member_id.is_empty() => self.first_join_delay,
            _ => Duration::ZERO,
        };
        Ok(Box::pin(async move {
            // These wait on purpose, which says nothing about the cluster's speed.
            let is_long_poll = matches!(
                request,
                Request::Fetch(_) | Request::JoinGroup(_) | Request::SyncGroup(_)
            );
            if is_long_poll {
                running.measure(ready(())).await;
            }
            if !delay.is_zero() {
                sleep(delay).await;
            }
            let (is_change, group) = (audit::is_change(&request), audit::group_of(&request));
            let response = tokio::select! {
                biased;
                response = dispatch(&call, request) => response?,
                () = closing.signal().then(|()| sleep(LONG_POLL_GRACE)), if is_long_poll => {
                    return Err(io::Error::other("the node stops"));
                }
            };
            if is_change {
                audit::log(&call, &group, &response).await;
            }
            Ok(finish(&call, response, running, Outcome::Done, throttled))
        }))
    }

    /// Holds a request back for as long as the limits of its user demand. Returns `None` if no limit applies.
    async fn await_turn(
        &mut self,
        request: &Request,
        bytes: u64,
    ) -> io::Result<Option<ThrottledRequest>> {
        if is_about_membership(request) {
            self.heartbeats.note(Instant::now());
            return Ok(None);
        }
        let Port { frontend, counters, .. } = &*self.port;
        let throttle = frontend.metrics.accounting().throttle(counters.name(), self.login.access());
        let Some(throttle) = throttle else { return Ok(None) };
        if let Err(reason) = throttle.admit_connection(&self.peer.connection).await {
            counters.refuse("", self.peer.address, Cause::Limit.named("the limits of the user"));
            return Err(io::Error::other(reason.to_string()));
        }
        let wait = self.heartbeats.allow(Instant::now(), throttle.reserve(bytes));
        if !wait.is_zero() {
            // A node that stops answers at once.
            _ = timeout(wait, frontend.closing.clone().signal()).await;
        }
        let pause_max = self.heartbeats.wait_max(Instant::now());
        Ok(Some(ThrottledRequest { throttle, pause_max }))
    }

    /// Responds to the calls that need no login; `None` for the others.
    async fn before_login(
        &mut self,
        header: &RequestHeader,
        request: &Request,
    ) -> io::Result<Option<Response>> {
        Ok(Some(match request {
            Request::ApiVersions(request) => {
                if request.client_software_name == "kafka-python" {
                    self.first_join_delay = KAFKA_PYTHON_JOIN_DELAY;
                }
                versions::offered(&self.port.streams).into()
            }
            Request::SaslHandshake(request) => {
                self.login.handshake(header.version, &request.mechanism).into()
            }
            Request::SaslAuthenticate(request) => {
                self.login.authenticate(&request.auth_bytes).await.map_err(invalid)?.into()
            }
            _ => return Ok(None),
        }))
    }

    async fn call(&self, header: RequestHeader, arrived_after: Revision) -> io::Result<Call> {
        self.login.admit(header.api).await.map_err(invalid)?;
        let (access, streams) = (self.login.access(), self.port.streams.clone());
        let service = streams.begin().await;
        let service = service.map_err(|failure| {
            invalid(format!("streams are not available: {}", of_topics(&failure)))
        })?;
        let audited = AuditedRequest::new(
            self.peer.address,
            format!("kafka/{}", header.api.name()),
            String::new(),
        );
        let access = access.in_group(service).for_request(audited);
        let call = Call::new(streams, access, header, arrived_after, self.channel.clone());
        Ok(Call { listener: self.port.listener, ..call })
    }
}

/// Encodes a response, and counts its request.
fn finish(
    call: &Call,
    mut response: Response,
    mut running: RunningRequest,
    outcome: Outcome,
    throttled: Option<ThrottledRequest>,
) -> Vec<Bytes> {
    if let Some(throttled) = &throttled {
        throttled.set_throttle_time(&mut response);
    }
    let parts = encode_response(&call.header, &response);
    if let Some(throttled) = &throttled {
        throttled.charge(&parts);
    }
    running.entry.whole.sent_bytes = parts.iter().map(|it| it.len() as u64).sum();
    accounting::answered(&mut running.entry, &response, call.refusal.get());
    running.end(outcome);
    parts
}

async fn write_responses(
    output: WriteHalf<Stream>,
    mut responses: mpsc::Receiver<(Pending, Reservation)>,
    memory: &Pool,
) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
    // A client that has gone must not cancel its remaining requests.
    let mut written = Ok(());
    while let Some((mut pending, reservation)) =
        flushed(&mut output, &mut written, memory, responses.recv()).await?
    {
        let parts = flushed(&mut output, &mut written, memory, &mut pending).await?;
        drop(reservation);
        if parts.is_err() {
            in_time(memory, output.flush()).await??;
        }
        let parts = parts?;
        let _charged = memory.charge(parts.iter().map(Bytes::len).sum());
        for mut part in parts {
            // Each write has its own timeout, so a slow client that keeps reading stays.
            while written.is_ok() && !part.is_empty() {
                written = in_time(memory, output.write_buf(&mut part)).await?.map(drop);
            }
        }
    }
    written?;
    output.shutdown().await
}

/// A client that reads nothing would keep the memory of its response and of its further requests from all others.
async fn in_time<T>(memory: &Pool, write: impl Future<Output = T>) -> io::Result<T> {
    let late = |_| invalid(format!("it has not read a response in {FRAME_TIMEOUT:?}"));
    tokio::select! {
        biased;
        written = timeout(FRAME_TIMEOUT, write) => written.map_err(late),
        () = memory.stalled() => Err(invalid("it does not read its response, and other clients lack memory".to_owned())),
    }
}

/// Awaits `next`, and sends what is buffered unless it is ready at once: responses that are ready together share a write.
async fn flushed<T>(
    output: &mut BufWriter<WriteHalf<Stream>>,
    written: &mut io::Result<()>,
    memory: &Pool,
    next: impl Future<Output = T>,
) -> io::Result<T> {
    let mut next = std::pin::pin!(next);
    if let Some(result) = (&mut next).now_or_never() {
        return Ok(result);
    }
    if written.is_ok() {
        *written = in_time(memory, output.flush()).await?;
    }
    Ok(next.await)
}
