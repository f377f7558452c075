//! Clients that watch all keys during a run; each receives every write.
//!
//! A run ends with an additional write to a separate key, and is over when every watcher has
//! received it. So a server cannot improve its figures by delaying events, and only delivered
//! events count. All watchers must have received the same number of events.

use super::executor::watch_everything;
use super::messages::Consumers;
use super::znodes;
use crate::record::Delivery;
use crate::wire::{Channel, Connection, Failure, ResponseStream, ZookeeperChannel};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use synod_api::etcdserverpb as pb;
use synod_workload::KEY_PREFIX;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Returns the key of the last write, which no workload uses.
fn last_key() -> Bytes {
    format!("{KEY_PREFIX}the last one").into()
}

/// The running watchers.
pub(super) struct Watchers {
    events: Arc<AtomicU64>,
    watching: JoinSet<Result<u64, Failure>>,
    /// Those of a ZooKeeper, which count their events themselves.
    sessions: Vec<ZookeeperChannel>,
    /// Those of a topic.
    consumers: Option<Consumers>,
    count: u32,
}

impl Watchers {
    /// Starts `count` watchers, distributed over all connections. They receive every write after
    /// this call.
    pub(super) async fn start(pool: &[Connection], count: u32) -> Result<Self, Failure> {
        let (events, mut watching) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
        let mut sessions = Vec::new();
        let Some(connection) = pool.first().filter(|_| count > 0) else {
            return Ok(Self { events, watching, sessions, consumers: None, count });
        };
        if let Channel::Kafka(channel) = connection.channel().await {
            let consumers = Some(Consumers::start(channel, count, events.clone()).await?);
            return Ok(Self { events, watching, sessions, consumers, count });
        }
        if let Channel::Zookeeper(_) = connection.channel().await {
            for connection in pool.iter().take(count as usize) {
                let Channel::Zookeeper(session) = connection.channel().await else { continue };
                znodes::watch_everything(&session).await?;
                sessions.push(session);
            }
            if sessions.len() < count as usize {
                let text = "each watcher of a ZooKeeper needs a session: use more --connections";
                return Err(Failure::Refused(text.into()));
            }
            return Ok(Self { events, watching, sessions, consumers: None, count });
        }
        // The explicit revision excludes earlier writes, which a member that lags would report.
        let newest = pb::RangeRequest { key: last_key(), ..pb::RangeRequest::default() };
        let newest =
            connection.channel().await.call(&newest).await?.header.unwrap_or_default().revision;
        for connection in pool.iter().cycle().take(count as usize) {
            let mut changes =
                connection.channel().await.stream(&watch_everything(newest + 1)).await?;
            // Only writes after the first response are certain to be reported.
            changes.next().await?;
            watching.spawn(listen(changes, events.clone()));
        }
        Ok(Self { events, watching, sessions, consumers: None, count })
    }

    /// Ends the warm-up. Returns the number of events so far, and the time.
    pub(super) fn begin_counting(&self) -> (u64, Instant) {
        drop(self.consumers.as_ref().map(Consumers::take_latency));
        (self.delivered(), Instant::now())
    }

    /// Returns the number of events received so far by all watchers together.
    fn delivered(&self) -> u64 {
        let of_sessions = self.sessions.iter().map(ZookeeperChannel::events).sum::<u64>();
        self.events.load(Ordering::Relaxed) + of_sessions
    }

    /// Waits until every watcher has received every event. `delivered_before` and `since` are the number
    /// of events and the time at which counting began.
    pub(super) async fn finish(
        mut self,
        connection: &Connection,
        time_limit: Duration,
        (delivered_before, since): (u64, Instant),
    ) -> Result<Delivery, Failure> {
        let last = pb::PutRequest { key: last_key(), ..pb::PutRequest::default() };
        let heard = timeout(time_limit, async {
            if let Some(consumers) = &mut self.consumers {
                return consumers.finish().await;
            }
            for session in &self.sessions {
                znodes::sync(session).await?;
            }
            if !self.sessions.is_empty() {
                return Ok(());
            }
            connection.channel().await.call(&last).await?;
            let mut counts = BTreeSet::new();
            while let Some(ended) = self.watching.join_next().await {
                counts.insert(ended.expect("a watcher does not panic")?);
            }
            match counts.len() {
                1 => Ok(()),
                _ => Err(Failure::InvalidResponse(format!(
                    "watchers received different numbers of events: {counts:?}"
                ))),
            }
        });
        heard.await.unwrap_or(Err(Failure::TimedOut))?;
        Ok(Delivery {
            watchers: self.count,
            events: self.delivered() - delivered_before,
            lasted: since.elapsed(),
            latency: self.consumers.as_ref().map(Consumers::take_latency),
        })
    }
}

/// Counts events up to the last key, which is not counted. The same response may contain later
/// writes, of operations that the generator had given up.
async fn listen(
    mut changes: ResponseStream<pb::WatchResponse>,
    events: Arc<AtomicU64>,
) -> Result<u64, Failure> {
    let (last, mut heard) = (last_key(), 0);
    while let Some(change) = changes.next().await? {
        let written = change.events.iter().filter_map(|event| event.kv.as_ref());
        let delivered = written.take_while(|pair| pair.key != last).count();
        events.fetch_add(delivered as u64, Ordering::Relaxed);
        heard += delivered as u64;
        if delivered < change.events.len() {
            return Ok(heard);
        }
    }
    Err(Failure::Broken("a watch ended".into()))
}
