//! Runs the change feeds of a node. `synod-feed-rules` decides what they write.
//!
//! | part | runs on | module |
//! |---|---|---|
//! | creating, stopping and resuming feeds | any member | `changes` |
//! | following a source | the leader of its group | `supervisor`, `runner` |
//! | bringing feeds up to date before a compaction | the member that compacts | `history` |
//! | reporting lag | the members that run the feed | `lags`, `health` |
//! | stopping a feed whose source is gone | the leader of the service group | `stops` |
//! | removing the positions of deleted feeds | the leader of each data group | `positions` |
//! | the streams of tables, for DynamoDB's API | any member | `table_streams` |
//!
//! # Invariants
//! - A feed neither loses nor repeats a change, however many members run it at a time: each entry compares the stored position.
//! - A feed holds back the compaction of its source only up to its limit. Then it stops.
//! - A change is published only if the feed's user may read it, by rights that are at least as new as the change. The stream of a table
//!   has no user, and only administrators may read its topic.
//! - A stopped feed continues only when a user asks for that, and skips changes only if that user names a new start.
//! - A stream that has ended never continues.
//!
//! # Tests
//! `tests/slow/feeds.rs` of `synod-sim-nodes` changes and stalls leaders, and lets held history expire.
//! `tests/transactions/test_feeds.py` and `test_orders.py`, and `tests/tables/test_streams.py`, run real nodes and clients.

mod changes;
mod health;
mod history;
mod lags;
mod limits;
mod positions;
mod rights;
mod runner;
mod sources;
mod stops;
mod supervisor;
mod table_streams;

pub use changes::{NewFeed, WantedStart};
pub use synod_feed_rules::{TopicKeys, read_stream};
pub use synod_table_rules::StreamPage;
pub use table_streams::reported_stop;

use futures::future::BoxFuture;
use lags::Lags;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use supervisor::FeedList;
use synod_access::{Access, AccessControl, Context, GroupFinder, HistoryReader};
use synod_consensus::GroupId;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::Streams;
use synod_partitions::PartitionId;
use synod_table_server::{TableStreams, Tables};
use tokio::sync::watch;

/// Reads topics, also in data groups that this node does not host.
pub trait TopicReader: std::fmt::Debug + Send + Sync {
    /// [`TopicKeys::read`] on a confirmed state; `None` if the group does not respond.
    fn keys(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
    ) -> BoxFuture<'_, Option<TopicKeys>>;

    /// [`read_stream`] on a confirmed state; `None` if the group does not respond.
    fn values(
        &self,
        group: GroupId,
        partition: PartitionId,
        from: i64,
        count_max: u32,
    ) -> BoxFuture<'_, Option<StreamPage>>;

    /// The size of each partition of these topics. Those of a group that does not respond are missing.
    fn sizes<'a>(&'a self, topics: &'a [Arc<Topic>]) -> BoxFuture<'a, BTreeMap<PartitionId, u64>>;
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
    list: watch::Sender<FeedList>,
    lags: Lags,
}

impl Feeds {
    /// Makes the node's compactions wait for feeds, and the quotas of its tables count their streams. Call [`Feeds::run`].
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
            list: watch::Sender::default(),
            lags: Lags::default(),
        });
        let history_reader = Arc::clone(&feeds) as Arc<dyn HistoryReader>;
        feeds.node.environment().history_reader.install(Arc::downgrade(&history_reader));
        let table_streams = Arc::clone(&feeds) as Arc<dyn TableStreams>;
        feeds.tables.count_streams(Arc::downgrade(&table_streams));
        feeds
    }

    /// For how long the slowest feed that this node runs has not been up to date, within about a second.
    #[must_use]
    pub fn lag(&self) -> Duration {
        self.lags.longest().saturating_sub(limits::CHECK_INTERVAL)
    }
}
