//! The streams of tables. Each is a feed whose topic has one partition, and a name that only administrators may use.
//!
//! The topic is the only record of a stream, so a table and its stream cannot disagree. A stream is enabled while its feed runs. That
//! feed has no user: the protocol checks each reader's right to the table.

mod catch_up;
mod expiry;

use crate::limits::{DRAIN_WAIT, KEEP_HISTORY_DEFAULT, STREAM_RETENTION, STREAM_TABLE_BYTES_MAX};
use crate::{Feeds, NewFeed, WantedStart};
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_access::Feature;
use synod_auth::TABLE_STREAM_PREFIX;
use synod_consensus::GroupId;
use synod_feed_rules::{split_source, stream_label, stream_source};
use synod_kafka_rules::feed::{Feed, Start, State, Stop, TABLE_SCHEME, TableStart};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::Revision;
use synod_service::quota::Measured;
use synod_table_rules::{Error, Result, Stream, StreamPage, StreamView, Table};
use synod_table_server::TableStreams;
use tokio::time::timeout;

/// The series of a stream from before cluster version 6.
const COMMON_SERIES: u64 = 1;

/// A series is the time in milliseconds, followed by four digits of the table's id. A sequence number then has 37 of DynamoDB's 40.
const SERIES_PER_MILLISECOND: u64 = 10_000;

/// The name has nothing that a request chooses, such as the view. So requests that enable a table's stream at once create the same
/// topic, and only one succeeds.
fn topic_name(table: &str, table_id: u64, number: u64) -> String {
    format!("{}{table_id:016x}.{number}", topic_prefix(table))
}

/// What the topics of all tables with this name begin with. Those of other tables may, too.
fn topic_prefix(table: &str) -> String {
    format!("{TABLE_STREAM_PREFIX}{table:.STREAM_TABLE_BYTES_MAX$}.")
}

fn topic_settings() -> std::result::Result<Settings, synod_kafka_rules::Error> {
    let retention_ms = STREAM_RETENTION.as_millis().to_string();
    Settings::parse([("retention.ms", retention_ms.as_str())])
}

/// The stream that a topic stores, if it stores one.
fn stream_of(topic: &Topic) -> Option<Stream> {
    let (_, number) = topic.name.strip_prefix(TABLE_STREAM_PREFIX)?.rsplit_once('.')?;
    let feed = topic.feed.as_ref()?;
    let (source, view) = split_source(feed);
    let start = feed.table.as_ref()?;
    let created_ms = topic.created_ms?;
    Some(Stream {
        table: source.strip_prefix(TABLE_SCHEME)?.to_owned(),
        table_id: start.id,
        number: number.parse().ok()?,
        series: start.series.unwrap_or(COMMON_SERIES),
        view: view?,
        created_ms: created_ms.unsigned_abs(),
        label: stream_label(created_ms),
        is_enabled: feed.stop().is_none(),
    })
}

/// The streams of the tables that have or had a name, or else of all tables, with their topics.
fn streams_in(topics: &Topics, table: Option<&str>) -> Vec<(Arc<Topic>, Stream)> {
    let prefix = table.map_or_else(|| TABLE_STREAM_PREFIX.to_owned(), topic_prefix);
    topics
        .with_prefix(&prefix)
        .filter_map(|topic| Some((Arc::clone(topic), stream_of(topic)?)))
        .filter(|(_, stream)| table.is_none_or(|table| stream.table == table))
        .collect()
}

/// The streams of one table, without those of earlier tables with its name.
fn own_streams(topics: &Topics, table: &Table) -> Vec<(Arc<Topic>, Stream)> {
    let mut streams = streams_in(topics, Some(&table.name));
    streams.retain(|(_, stream)| stream.table_id == table.id);
    streams
}

/// The number for a table's next stream. Fails if one of its `earlier` ones is enabled.
fn next_number(table: &Table, earlier: &[(Arc<Topic>, Stream)]) -> Result<u64> {
    if earlier.iter().any(|(_, stream)| stream.is_enabled) {
        return Err(Error::stream_exists(&table.name));
    }
    let last = earlier.iter().map(|(_, stream)| stream.number).max().unwrap_or(0);
    Ok(last.saturating_add(1))
}

/// Whether a feed is that of a stream, and so runs by the rights of the node.
pub(crate) fn needs_no_user(topic: &str, feed: &Feed) -> bool {
    topic.starts_with(TABLE_STREAM_PREFIX) && feed.user.is_empty() && feed.table.is_some()
}

/// Why a feed has stopped, if an operator should know that. It is normal for a stream to be disabled, or to lose its table.
#[must_use]
pub fn reported_stop(topic: &Topic) -> Option<Stop> {
    let why = topic.feed.as_ref()?.stop()?;
    let is_normal = matches!(why, Stop::Requested | Stop::Deleted) && stream_of(topic).is_some();
    (!is_normal).then_some(why)
}

fn of_topics(error: synod_kafka_rules::Error) -> Error {
    match error.code {
        ErrorCode::REQUEST_TIMED_OUT => Error::Unknown,
        ErrorCode::LEADER_NOT_AVAILABLE => Error::Unavailable,
        ErrorCode::POLICY_VIOLATION => Error::DiskFull,
        _ => Error::Limit(format!("The stream cannot be changed: {}", error.text)),
    }
}

/// For an error in the creation of a stream's topic.
fn of_creation(error: synod_kafka_rules::Error, table: &Table) -> Error {
    match error.code {
        ErrorCode::TOPIC_ALREADY_EXISTS => Error::stream_exists(&table.name),
        _ => of_topics(error),
    }
}

impl TableStreams for Feeds {
    fn list<'a>(&'a self, table: Option<&'a str>) -> BoxFuture<'a, Result<Vec<Stream>>> {
        Box::pin(async move {
            let topics = self.confirmed_topics().await?;
            Ok(streams_in(&topics, table).into_iter().map(|(_, stream)| stream).collect())
        })
    }

    fn prepare<'a>(&'a self, table: &'a Table, view: StreamView) -> BoxFuture<'a, Result<Stream>> {
        Box::pin(self.create_stream(table, 1, view, self.feed_of_new(table)))
    }

    fn check_enable<'a>(&'a self, table: &'a Table) -> BoxFuture<'a, Result<()>> {
        Box::pin(async {
            let number = next_number(table, &self.streams_of(table).await?)?;
            let name = topic_name(&table.name, table.id, number);
            let checked = self.streams.check_new_feed(&self.node, &name, 1, topic_settings()).await;
            checked.map_err(|error| of_creation(error, table))
        })
    }

    fn enable<'a>(&'a self, table: &'a Table, view: StreamView) -> BoxFuture<'a, Result<Stream>> {
        Box::pin(self.enable_stream(table, view))
    }

    fn disable<'a>(&'a self, table: &'a Table) -> BoxFuture<'a, Result<()>> {
        Box::pin(async {
            for (topic, _) in self.streams_of(table).await? {
                self.end_stream(&topic, table).await?;
            }
            Ok(())
        })
    }

    fn remove<'a>(&'a self, stream: &'a Stream) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { self.delete_stream(&*self.topic_of(stream)?).await })
    }

    fn sizes<'a>(&'a self, tables: &'a [&Table]) -> BoxFuture<'a, BTreeMap<u64, Measured>> {
        Box::pin(self.measure_streams(tables))
    }

    fn read<'a>(
        &'a self,
        stream: &'a Stream,
        from: i64,
        count_max: u32,
    ) -> BoxFuture<'a, Result<StreamPage>> {
        Box::pin(async move {
            let topic = self.topic_of(stream)?;
            self.await_acknowledged_changes(&topic).await;
            self.read_page(&topic, from, count_max).await
        })
    }
}

impl Feeds {
    async fn confirmed_topics(&self) -> Result<Arc<Topics>> {
        self.streams.current_topics().await.map_err(|_| Error::Unavailable)
    }

    async fn streams_of(&self, table: &Table) -> Result<Vec<(Arc<Topic>, Stream)>> {
        let topics = self.confirmed_topics().await?;
        Ok(own_streams(&topics, table))
    }

    async fn measure_streams(&self, tables: &[&Table]) -> BTreeMap<u64, Measured> {
        let known = self.streams.topics().unwrap_or_default();
        let (topics, streams): (Vec<_>, Vec<_>) =
            tables.iter().flat_map(|table| own_streams(&known, table)).unzip();
        let partitions = self.topic_reader.sizes(&topics).await;
        let mut sizes = BTreeMap::new();
        for (topic, stream) in topics.iter().zip(streams) {
            let (partition, _) = topic.partition(0).expect("every topic has a partition");
            let size =
                sizes.entry(stream.table_id).or_insert(Measured { bytes: 0, is_complete: true });
            match partitions.get(&partition) {
                Some(bytes) => size.bytes += bytes,
                None => size.is_complete = false,
            }
        }
        sizes
    }

    /// By this node's topics, from which the caller has the stream.
    fn topic_of(&self, stream: &Stream) -> Result<Arc<Topic>> {
        let topics = self.streams.topics().map_err(|_| Error::Unavailable)?;
        let name = topic_name(&stream.table, stream.table_id, stream.number);
        let gone =
            || Error::NotFound("Requested resource not found: the stream has expired".into());
        topics.by_name(&name).cloned().ok_or_else(gone)
    }

    async fn read_page(&self, topic: &Topic, from: i64, count_max: u32) -> Result<StreamPage> {
        let (partition, group) = topic.partition(0).expect("every topic has a partition");
        self.topic_reader.values(group, partition, from, count_max).await.ok_or(Error::Unavailable)
    }

    /// A feed that names no group, and so follows each from when it gets a part in the table.
    fn feed_of_new(&self, table: &Table) -> Feed {
        Feed {
            key_space: String::new(),
            source: format!("{TABLE_SCHEME}{}", table.name),
            start: Start {
                epoch: 0,
                cluster: self.node.identity().cluster_id,
                group: GroupId::DEFAULT,
                revision: Revision(0),
                has_snapshot: false,
            },
            user: String::new(),
            source_user: String::new(),
            channel: None,
            keep_history_ms: KEEP_HISTORY_DEFAULT.as_secs() * 1000,
            state: State::Running,
            table: Some(TableStart { id: table.id, revisions: Vec::new(), series: None }),
        }
    }

    async fn enable_stream(&self, table: &Table, view: StreamView) -> Result<Stream> {
        let earlier = self.streams_of(table).await?;
        let number = next_number(table, &earlier)?;
        let new = NewFeed {
            topic: topic_name(&table.name, table.id, number),
            partitions: 1,
            settings: topic_settings(),
            key_space: String::new(),
            source: format!("{TABLE_SCHEME}{}", table.name),
            keep_history: None,
        };
        let now = WantedStart { has_snapshot: false, revision: None, login: None };
        let defined = self.define(&self.node, new, &now).await;
        let feed = defined.map_err(|error| of_creation(error, table))?;
        if feed.table.as_ref().is_none_or(|start| start.id != table.id) {
            return Err(Error::Conflict);
        }
        let stream = self.create_stream(table, number, view, feed).await?;
        for (topic, _) in &earlier {
            // Health no longer reports one that a fault has stopped. After a failure, it does so until that stream expires.
            _ = self.end_stream(topic, table).await;
        }
        Ok(stream)
    }

    /// See [`Stream::series`]. A later stream has a greater one.
    fn new_series(&self, table: &Table) -> Option<u64> {
        let now_ms = self.node.environment().clock.now_ms();
        let series = now_ms * SERIES_PER_MILLISECOND + table.id % SERIES_PER_MILLISECOND;
        self.node.status().supports(Feature::ScopedStreams).then_some(series)
    }

    async fn create_stream(
        &self,
        table: &Table,
        number: u64,
        view: StreamView,
        feed: Feed,
    ) -> Result<Stream> {
        let name = topic_name(&table.name, table.id, number);
        let series = self.new_series(table);
        let start = feed.table.map(|start| TableStart { series, ..start });
        let feed = Feed { source: stream_source(&table.name, view), table: start, ..feed };
        let creating =
            self.streams.create_topic(&self.node, &name, 1, topic_settings(), Some(feed));
        let topic = creating.await.map_err(|error| of_creation(error, table))?;
        Ok(stream_of(&topic).expect("it has the name and the feed of a stream"))
    }

    /// Lets a stream get the table's acknowledged changes, unless it has stopped, and notes that a user has ended it.
    async fn end_stream(&self, topic: &Arc<Topic>, table: &Table) -> Result<()> {
        let Some(feed) = &topic.feed else { return Ok(()) };
        match feed.stop() {
            Some(Stop::Requested) => return Ok(()),
            Some(_) => {}
            None => {
                let drained = timeout(DRAIN_WAIT, self.drain(topic, feed, &table.name)).await;
                drained.map_err(|_| Error::Unavailable)??;
            }
        }
        let ended = Feed { state: State::Stopped(Stop::Requested), ..feed.clone() };
        match self.streams.replace_feed(&self.node, topic, ended).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Error::Unavailable),
            Err(failure) => Err(of_topics(synod_kafka_server::error_of(&failure))),
        }
    }

    async fn delete_stream(&self, topic: &Topic) -> Result<()> {
        let deleted = self.streams.delete_topic(&self.node, &topic.name, Some(topic.id)).await;
        deleted.map(drop).map_err(of_topics)
    }
}
