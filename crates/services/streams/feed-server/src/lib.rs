//! Runs the change feeds of a node. `synod-feed-rules` decides what they write.
//!
//! The leader of a source's group follows its feeds (`supervisor.rs`, `runner.rs`). A node that is about to compact the source first
//! brings them up to date itself (`history.rs`). `changes.rs` creates, stops and resumes feeds.
//!
//! # Invariants
//! - A change is published only if the feed's user may read it, by rights that are at least as new as the change.
//! - A stopped feed continues only when a user asks for that, and skips changes only if that user names a new start.
//!
//! # Tests
//! `tests/transactions/test_feeds.py` and `test_orders.py` run real nodes and clients.

mod changes;
mod history;
mod limits;
mod rights;
mod runner;
mod sources;
mod supervisor;

pub use changes::{NewFeed, WantedStart};
pub use synod_feed_rules::TopicKeys;

use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use synod_access::{Access, AccessControl, Context, GroupFinder, HistoryReader};
use synod_consensus::GroupId;
use synod_feed_rules::Lane;
use synod_kafka_server::Streams;
use synod_partitions::{PartitionId, TopicId};
use synod_table_server::Tables;
use tokio::time::Instant;

/// Reads topics, also in data groups that this node does not host.
pub trait TopicReader: std::fmt::Debug + Send + Sync {
    /// [`TopicKeys::read`] on a confirmed state; `None` if the group does not respond.
    fn keys(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
    ) -> BoxFuture<'_, Option<TopicKeys>>;
}

/// The change feeds, through one node.
#[derive(Debug)]
pub struct Feeds {
    access_control: AccessControl,
    /// The node's own access to the default key space.
    node: Access,
    streams: Streams,
    files: GroupFinder,
    tables: Tables,
    topic_reader: Box<dyn TopicReader>,
    /// When each runner of this node last had written all changes.
    caught_up: Mutex<BTreeMap<(TopicId, Lane), Instant>>,
}

impl Feeds {
    /// Makes the node's compactions wait for feeds. Call [`Feeds::run`].
    #[must_use]
    pub fn new(
        access_control: &AccessControl,
        streams: Streams,
        tables: Tables,
        topic_reader: Box<dyn TopicReader>,
    ) -> Arc<Self> {
        let feeds = Arc::new(Self {
            access_control: access_control.clone(),
            node: access_control.as_node(Context::new(GroupId::DEFAULT)),
            streams,
            tables,
            topic_reader,
            files: GroupFinder::new(access_control, &synod_files_rules::FILES),
            caught_up: Mutex::default(),
        });
        feeds
            .node
            .environment()
            .history_reader
            .install(Arc::downgrade(&(Arc::clone(&feeds) as Arc<dyn HistoryReader>)));
        feeds
    }

    /// For how long the slowest feed that this node runs has not been up to date, within about a second.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.caught_up()
            .values()
            .map(Instant::elapsed)
            .max()
            .unwrap_or_default()
            .saturating_sub(limits::CHECK_INTERVAL)
    }

    fn caught_up(&self) -> MutexGuard<'_, BTreeMap<(TopicId, Lane), Instant>> {
        self.caught_up.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
