//! A watch stream of one server, with its messages sorted by watch.
//!
//! Only the messages of each watch are compared between servers, in their order. The order between
//! watches, and the number of events in a message, may differ.

use super::answer::Answer;
use super::method::{Method, Reply};
use super::raw;
use super::tamper::Tamper;
use bytes::Bytes;
use pb::watch_request::RequestUnion;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::mvccpb;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};

/// A server that says nothing for so long has nothing to say. Only a difference takes that long.
const SILENCE: Duration = Duration::from_secs(10);

/// The watch that every stream has of its own, on [`SENTINEL_KEY`].
pub const SENTINEL_WATCH: i64 = 7_777_777;

/// What is written to learn that a watch has told all that was written before.
pub const SENTINEL_KEY: &[u8] = b"~settle";

/// Fences are watches with ids from here on, of a key that nobody writes.
const FENCES_FROM: i64 = 8_000_000;
const FENCE_KEY: &[u8] = b"~fence";

/// What one watch said.
#[derive(Clone, PartialEq, Debug)]
pub enum Said {
    /// A message without events.
    Message(Box<Answer>),
    /// An event, and whether its message's header was behind it.
    Event { event: mvccpb::Event, behind: bool },
}

pub struct Watching {
    requests: mpsc::Sender<Bytes>,
    opening: Option<JoinHandle<Result<Streaming<Bytes>, Status>>>,
    responses: Option<Streaming<Bytes>>,
    /// By watch.
    pub said: BTreeMap<i64, Vec<Said>>,
    /// How the stream ended, if it has.
    pub end: Option<Answer>,
    progress: usize,
    settled: i64,
    /// The newest fence, and whether its end was told.
    fence: i64,
    fenced: bool,
    /// Watches that were ended by a compaction: etcd goes on to know their ids until they are
    /// cancelled, which is done at once, and answers that, which is not compared.
    lost: BTreeSet<i64>,
    /// What is done to what it says, in tests of the comparison.
    tamper: Option<Tamper>,
}

fn encoded(union: RequestUnion) -> Bytes {
    pb::WatchRequest { request_union: Some(union) }.encode_to_vec().into()
}

fn progress_request() -> Bytes {
    encoded(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))
}

fn create_request(key: &[u8], watch_id: i64, start_revision: i64) -> Bytes {
    let key = key.to_vec().into();
    let create = pb::WatchCreateRequest { key, watch_id, start_revision, ..Default::default() };
    encoded(RequestUnion::CreateRequest(create))
}

/// Whether it creates a watch that may have a past to tell.
pub fn has_past(message: &[u8]) -> bool {
    let request = pb::WatchRequest::decode(message).ok();
    matches!(
        request.and_then(|request| request.request_union),
        Some(RequestUnion::CreateRequest(create)) if create.start_revision != 0
    )
}

fn cancel_request(watch_id: i64) -> Bytes {
    encoded(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id }))
}

impl Watching {
    pub async fn open(channel: &Channel, tamper: Option<Tamper>) -> Self {
        let (requests, receiver) = mpsc::channel(16);
        let channel = channel.clone();
        let opening = tokio::spawn(async move {
            raw::streaming(&channel, Method::Watch.path(), ReceiverStream::new(receiver)).await
        });
        let mut watching = Self {
            requests,
            opening: Some(opening),
            responses: None,
            said: BTreeMap::new(),
            end: None,
            progress: 0,
            settled: 0,
            fence: FENCES_FROM,
            fenced: true,
            lost: BTreeSet::new(),
            tamper,
        };
        watching.send(create_request(SENTINEL_KEY, SENTINEL_WATCH, 0)).await;
        watching
    }

    /// Sends a message, and waits until the server has answered it, if it does: a fence, a watch that
    /// is created and cancelled at once, is answered after it.
    pub async fn send(&mut self, message: Bytes) {
        self.fence += 1;
        self.fenced = false;
        let fence = [create_request(FENCE_KEY, self.fence, 0), cancel_request(self.fence)];
        for message in std::iter::once(message).chain(fence) {
            // The server may have ended the stream; then that is what will be read.
            let _ = self.requests.send(message).await;
        }
        self.listen_until(|watching| watching.fenced).await;
    }

    /// Waits until the watch of its own has told of `revision`, and all others have told what was
    /// before, if the server does promise that: not while a watch has yet to begin.
    pub async fn settle(&mut self, revision: i64, may_ask_progress: bool) {
        self.listen_until(|watching| watching.settled >= revision).await;
        if may_ask_progress {
            let told = self.progress;
            let _ = self.requests.send(progress_request()).await;
            self.listen_until(|watching| watching.progress > told).await;
        }
    }

    /// Waits until the server, that takes all watches with a past together, has come to one that was
    /// created just now, from the past at `revision`: then it has come to all before.
    pub async fn catch_up(&mut self, revision: i64) {
        self.fence += 1;
        let probe = self.fence;
        let _ = self.requests.send(create_request(SENTINEL_KEY, probe, revision)).await;
        self.listen_to(probe, 2).await;
        self.send(cancel_request(probe)).await;
    }

    /// Waits until this watch has said so much.
    pub async fn listen_to(&mut self, watch: i64, count: usize) {
        self.listen_until(|watching| watching.said.get(&watch).map_or(0, Vec::len) >= count).await;
    }

    async fn listen_until(&mut self, enough: impl Fn(&Self) -> bool) {
        while self.end.is_none() && !enough(self) {
            match tokio::time::timeout(SILENCE, self.next()).await {
                Ok(Ok(Some(message))) => self.take(message).await,
                Ok(Ok(None)) => self.end = Some(Answer::End),
                Ok(Err(status)) => self.end = Some(Answer::of(Method::Watch, Err(status))),
                Err(_) => self.end = Some(Answer::Silence),
            }
        }
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if let Some(opening) = &mut self.opening {
            let opened = opening.await.unwrap();
            self.opening = None;
            self.responses = Some(opened?);
        }
        self.responses.as_mut().unwrap().message().await
    }

    async fn take(&mut self, message: Bytes) {
        let answer = Answer::of(Method::Watch, Ok(message));
        let Answer::Reply(Reply::Watch(mut response)) = answer else {
            self.end = Some(answer);
            return;
        };
        if let Some(tamper) = self.tamper {
            let mut reply = Reply::Watch(response);
            tamper.apply(&mut reply);
            let Reply::Watch(tampered) = reply else { unreachable!("it stays what it is") };
            response = tampered;
            response.events.iter_mut().for_each(|event| tamper.event(event));
        }
        let watch = response.watch_id;
        let told = response.header.as_ref().map_or(0, |header| header.revision);
        let events = std::mem::take(&mut response.events);
        if response.created {
            self.lost.remove(&watch);
        }
        if response.compact_revision != 0 {
            self.lost.insert(watch);
            let _ = self.requests.send(cancel_request(watch)).await;
        } else if response.canceled && self.lost.remove(&watch) {
            return;
        }
        self.fenced |= watch == self.fence && response.canceled;
        if watch == -1 && !response.created && !response.canceled {
            self.progress += 1;
        }
        let said = self.said.entry(watch).or_default();
        if events.is_empty() {
            said.push(Said::Message(Box::new(Answer::Reply(Reply::Watch(response)))));
        }
        for event in events {
            let revision = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
            if watch == SENTINEL_WATCH {
                self.settled = revision;
            }
            said.push(Said::Event { event, behind: told < revision });
        }
    }
}
