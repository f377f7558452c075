//! A request of a protocol with ports of its own, from its arrival until it is counted.
//!
//! Its latency leaves out the transfer of large bodies, which depends on their size and on the client: it runs from the end of a
//! large upload to the head of the response.

use super::activity::RequestDetails;
use super::outcome::Outcome;
use super::protocols::RequestCounters;
use super::request_id::RequestId;
use crate::accounting::{Cause, Entry};
use bytes::Bytes;
use http_body::{Body as _, Frame};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use synod_metrics::stages;
use tonic::body::Body;

/// The transfer of a body up to this size counts as latency: about the largest request of the other protocols.
const SMALL_BODY_BYTES_MAX: u64 = 1 << 20;

/// A request that is counted when it is dropped: as abandoned, unless it has ended.
#[derive(Debug)]
pub struct RunningRequest {
    counters: Arc<RequestCounters>,
    since: Instant,
    /// Of a large body: when its newest part was read, or `since` until then, and its bytes so far.
    received: Option<Arc<Mutex<(Instant, u64)>>>,
    /// When the head of its response was ready.
    answered: Option<Instant>,
    outcome: Outcome,
    /// Whether the limits of its user have refused it.
    is_throttled: bool,
    details: RequestDetails,
    /// What the accounting gets. The protocol adds the user, the object, the error and the bytes that it sends.
    pub entry: Entry,
}

impl RunningRequest {
    pub(super) fn begin(counters: Arc<RequestCounters>) -> Self {
        let (since, details) = (Instant::now(), RequestDetails::default());
        Self {
            entry: counters.entry(None),
            counters,
            since,
            received: None,
            answered: None,
            outcome: Outcome::Abandoned,
            is_throttled: false,
            details,
        }
    }

    /// Names the request and its client.
    #[must_use]
    pub fn named(mut self, id: RequestId, client: Option<IpAddr>) -> Self {
        (self.details.id, self.details.client, self.entry.address) = (id, client, client);
        self
    }

    /// Returns the body of the request, whose transfer is no latency if it is large.
    pub fn receive(&mut self, body: Body) -> Body {
        if let Some(bytes @ ..=SMALL_BODY_BYTES_MAX) = body.size_hint().upper() {
            self.entry.whole.received_bytes = bytes;
            return body;
        }
        let received = Arc::clone(self.received.insert(Arc::new(Mutex::new((self.since, 0)))));
        Body::new(body.map_frame(move |frame: Frame<Bytes>| {
            let (newest, bytes) = &mut *received.lock();
            *bytes += frame.data_ref().map_or(0, |data| data.len() as u64);
            if *bytes > SMALL_BODY_BYTES_MAX {
                *newest = Instant::now();
                stages::restart();
            }
            frame
        }))
    }

    /// Runs the `work` that yields the head of the response, and notes where its time goes.
    pub async fn measure<F: Future + Unpin>(&mut self, work: F) -> F::Output {
        let output = stages::measure(&mut self.details.stages, work).await;
        self.answered = Some(Instant::now());
        output
    }

    /// The limits of its user have held the request back, which is no latency. Their refusal is no failure, whatever error the
    /// protocol has for it.
    pub(crate) fn note_throttling(&mut self, waited: Duration, is_refused: bool) {
        self.since += waited;
        self.is_throttled = is_refused;
    }

    /// Counts the request with its outcome.
    pub fn end(mut self, outcome: Outcome) {
        self.outcome = outcome;
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        let (from, bytes) = self.received.as_ref().map_or((self.since, 0), |it| *it.lock());
        let mut entry = std::mem::take(&mut self.entry);
        entry.whole.received_bytes += bytes;
        if self.is_throttled {
            self.outcome = Outcome::Refused;
            entry.whole.error = Some(Cause::Limit.named("the limits of the user"));
        }
        let from = from.max(self.since);
        let latency = self.answered.unwrap_or_else(Instant::now).saturating_duration_since(from);
        let outcome = if std::thread::panicking() { Outcome::Unknown } else { self.outcome };
        self.counters
            .count_transfer(self.since, Some(latency), outcome, entry, || self.details.clone());
    }
}
