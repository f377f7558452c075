//! The Watch service: gRPC asks a [`Session`] for one message after another, and the sans-IO
//! [`synod_mvcc::WatchStream`] decides what they are.
//!
//! A message is made only when there is room to send it. So a slow client costs its cursors and one
//! response, whatever is written meanwhile. When a client disconnects, its session is dropped.

use crate::convert;
use crate::proto::etcdserverpb as pb;
use crate::usage::{WatchProgress, account};
use crate::wakeups::{Wakeups, Watches};
use bytes::Bytes;
use futures::stream::{BoxStream, unfold};
use pb::watch_request::RequestUnion;
use prost::Message;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use synod_auth::Denied;
use synod_frontend::GRPC_PROTOCOL;
use synod_frontend::accounting::{Cause, Held, Object, Resource};
use synod_frontend::grpc::{GrpcCall, address_of};
use synod_memory::Reservation;
use synod_mvcc::{CancelReason, KeySet, Reader, WatchMessage, WatchPoll};
use synod_service::errors::{Error, failure};
use synod_service::{Call, ServiceBase, header};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::codegen::http::Uri;
use tonic::{Request, Response, Status, Streaming};

const PATH: &str = "/etcdserverpb.Watch/Watch";

/// The service.
pub(crate) struct Watch {
    pub(crate) base: ServiceBase,
    pub(crate) wakeups: Wakeups,
}

#[tonic::async_trait]
impl pb::watch_server::Watch for Watch {
    type WatchStream = BoxStream<'static, Result<pb::WatchResponse, Status>>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let demands_leader = header::demands_leader(request.metadata());
        let address = address_of(request.extensions());
        let (call, requests) = self.base.admit_stream(request).await?;
        let session = Session::new(call, &self.wakeups, requests, demands_leader, address)?;
        Ok(Response::new(Box::pin(unfold(Some(session), Session::next))))
    }
}

/// One stream of one client.
struct Session {
    base: Call,
    /// Where the client is.
    address: Option<IpAddr>,
    requests: Streaming<pb::WatchRequest>,
    watches: Watches,
    /// The memory of those.
    memory: Reservation,
    /// Why watches are refused, if they are.
    denied: Denied,
    /// No keys.
    nothing: Arc<KeySet>,
    /// Whether the stream may have a message to send.
    has_messages: bool,
    /// Whether the client is still sending.
    client_sends: bool,
    progress: Interval,
    sent: WatchProgress,
    held: Held,
    /// The keys of the newest watch. One that begins too early is cancelled at once.
    newest: Object,
    demands_leader: bool,
    /// See [`Wakeups::leaderless`].
    leaderless: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// See [`Call::until_streams_end`]. It is kept because a new wait costs more than resuming one.
    ended: Pin<Box<dyn Future<Output = Status> + Send>>,
}

impl Session {
    fn new(
        base: Call,
        wakeups: &Wakeups,
        requests: Streaming<pb::WatchRequest>,
        demands_leader: bool,
        address: Option<IpAddr>,
    ) -> Result<Self, Status> {
        Ok(Self {
            address,
            requests,
            watches: wakeups.open()?,
            memory: base.access.environment().memory.etcd_watches.charge(0),
            denied: Denied::NotPermitted,
            nothing: Arc::default(),
            has_messages: false,
            client_sends: true,
            progress: progress_ticks(base.limits().watch_progress_interval),
            sent: WatchProgress::follow(&base)?,
            held: base.accounting.hold(Resource::Watches, GRPC_PROTOCOL, address),
            newest: Object::default(),
            demands_leader,
            leaderless: Box::pin(wakeups.leaderless()),
            ended: Box::pin(base.until_streams_end()),
            base,
        })
    }

    /// The next message, or the error that ends the stream.
    async fn next(
        session: Option<Self>,
    ) -> Option<(Result<pb::WatchResponse, Status>, Option<Self>)> {
        let mut session = session?;
        loop {
            match session.handle_event().await {
                Ok(Some(message)) => return Some((Ok(message), Some(session))),
                Ok(None) => {}
                Err(status) => return Some((Err(status), None)),
            }
        }
    }

    /// Handles the first event that is ready, and returns the message that it leads to, if any.
    async fn handle_event(&mut self) -> Result<Option<pb::WatchResponse>, Status> {
        let may_receive = self.client_sends && self.watches.stream().accepts_requests();
        tokio::select! {
            request = self.requests.message(), if may_receive => {
                self.handle_request(request?).await?;
            }
            // Yields to other tasks of the runtime when this one has used up its budget.
            () = consume_budget(), if self.has_messages => return self.next_message().await,
            news = self.watches.news(), if !self.has_messages => {
                news?;
                self.has_messages = !self.watches.stream().is_empty();
            }
            _ = self.progress.tick() => self.tick_progress(),
            () = &mut self.leaderless, if self.demands_leader => return Err(Error::NoLeader.into()),
            status = &mut self.ended => return Err(status),
        }
        Ok(None)
    }

    /// Handles a request. `None` means that the client sends no more requests; its watches
    /// continue.
    async fn handle_request(&mut self, request: Option<pb::WatchRequest>) -> Result<(), Status> {
        let Some(request) = request else {
            self.client_sends = false;
            return Ok(());
        };
        let reader = self.reader().await?;
        self.has_messages = true;
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => {
                let range = convert::watch_request(request.clone()).range;
                let error = (!reader.shows(&range)).then(|| {
                    self.audit_refusal(RequestUnion::CreateRequest(request.clone()));
                    Cause::Denied.named("permission denied")
                });
                self.newest = Object::prefix_of(&request.key);
                account(&self.base, "WatchCreate", self.newest.clone(), error);
                let (request, stream) = (convert::watch_request(request), self.watches.awake());
                if self.memory.try_keep(stream.bytes(Some(&request))) {
                    stream.create(request, &reader);
                } else {
                    stream.reject_for_memory();
                }
            }
            Some(RequestUnion::CancelRequest(request)) => {
                self.watches.awake().cancel(request.watch_id)
            }
            Some(RequestUnion::ProgressRequest(_)) => self.watches.awake().request_progress(),
            None => {}
        }
        Ok(())
    }

    /// Each watch is a request of its own, which is refused or ended within the stream.
    fn audit_refusal(&self, watch: RequestUnion) {
        let message = Bytes::from(pb::WatchRequest { request_union: Some(watch) }.encode_to_vec());
        let audited = GrpcCall::new(Uri::from_static(PATH), self.address, message);
        self.base.access.clone().for_request(audited).refuse_with(self.denied);
    }

    /// The next message, if there is one.
    async fn next_message(&mut self) -> Result<Option<pb::WatchResponse>, Status> {
        self.base.responses().until_within_limit().await;
        let reader = self.reader().await?;
        match self.watches.poll(&reader)? {
            WatchPoll::Message(message) => {
                if let WatchMessage::Canceled { id, reason: CancelReason::NotPermitted } = message {
                    let cancel = pb::WatchCancelRequest { watch_id: id };
                    self.audit_refusal(RequestUnion::CancelRequest(cancel));
                }
                self.account_message(&message);
                if let WatchMessage::Events { id, revision, .. } = message {
                    self.sent.events(id, self.watches.stream(), revision);
                }
                let header = |revision| header::at(&self.base, revision);
                return Ok(Some(convert::response(
                    message,
                    reader.revision(),
                    self.denied,
                    header,
                )));
            }
            WatchPoll::Busy => {}
            WatchPoll::Idle => {
                self.has_messages = false;
                self.sent.everything(reader.revision());
            }
        }
        Ok(None)
    }

    fn account_message(&mut self, message: &WatchMessage) {
        self.memory.resize(self.watches.stream().bytes(None));
        match message {
            WatchMessage::Created { .. } => self.held.set(self.held.count() + 1),
            WatchMessage::Canceled { reason, .. } => {
                self.held.set(self.held.count().saturating_sub(1));
                if matches!(reason, CancelReason::Compacted { .. }) {
                    let error = Cause::OutOfRange.named("required revision has been compacted");
                    account(&self.base, "WatchCancel", self.newest.clone(), Some(error));
                }
            }
            _ => {}
        }
    }

    /// The local state. A client without any right gets one that shows nothing: it learns from the answer
    /// to each watch what it lacks, and may use the stream once it has it.
    async fn reader(&mut self) -> Result<Reader, Status> {
        self.watches.awake();
        let (reader, denied) = self.base.access.reader_or(&self.nothing).await.map_err(failure)?;
        self.denied = denied;
        Ok(reader)
    }

    fn tick_progress(&mut self) {
        // The setting may have changed.
        self.progress = progress_ticks(self.base.limits().watch_progress_interval);
        self.watches.awake().tick_progress();
        self.has_messages = true;
    }
}

/// Ticks for progress notifications. Up to a tenth is added to the interval, so that streams opened
/// together do not send together.
fn progress_ticks(interval: Duration) -> Interval {
    let thousandth = u32::try_from(RandomState::new().hash_one(interval) % 100).expect("below 100");
    let period = interval + interval / 1000 * thousandth;
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn progress_comes_at_the_interval_or_up_to_a_tenth_later() {
        let interval = Duration::from_secs(600);
        for _ in 0..100 {
            let period = progress_ticks(interval).period();
            assert!(period >= interval && period < interval + interval / 10);
        }
    }
}
