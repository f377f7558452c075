//! Change feeds of the default key space, on the cluster in memory.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use futures::future::{BoxFuture, ready};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use synod_access::{Access, Context, Failure, Refused};
use synod_consensus::GroupId;
use synod_feed_rules::Position;
use synod_feed_server::{Feeds, NewFeed, StreamPage, TopicKeys, TopicReader, WantedStart};
use synod_items::Scalar;
use synod_kafka_rules::feed::{State, Stop};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::{Streams, StreamsOptions};
use synod_kafka_wire::records;
use synod_memory_cluster::{MemoryCluster, eventually};
use synod_mvcc::{Command, Put};
use synod_partitions::PartitionId;
use synod_table_rules::{Attribute, KeySchema, Table};
use synod_table_server::Tables;
use tokio::time::sleep;

const SOURCE: GroupId = GroupId::DEFAULT;
const TOPIC: &str = "changes";

/// Clients use this member, which no test pauses.
const CLIENT: usize = 2;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

const NOW: WantedStart = WantedStart { has_snapshot: false, revision: None, login: None };
const SNAPSHOT: WantedStart = WantedStart { has_snapshot: true, revision: None, login: None };

const HISTORY_NEEDED: Result<(), Failure> = Err(Failure::Refused(Refused::HistoryNeeded));

/// Finds no keys in a topic, or does not respond.
#[derive(Clone, Debug, Default)]
struct EmptyTopics {
    is_silent: Arc<AtomicBool>,
}

impl TopicReader for EmptyTopics {
    fn keys(&self, _: GroupId, _: PartitionId, _: i64) -> BoxFuture<'_, Option<TopicKeys>> {
        let responds = !self.is_silent.load(Ordering::Relaxed);
        Box::pin(ready(responds.then(TopicKeys::default)))
    }

    fn values(
        &self,
        _: GroupId,
        _: PartitionId,
        _: i64,
        _: u32,
    ) -> BoxFuture<'_, Option<StreamPage>> {
        Box::pin(ready(None))
    }

    fn sizes(&self, _: &[Arc<Topic>]) -> BoxFuture<'_, BTreeMap<PartitionId, u64>> {
        Box::pin(ready(BTreeMap::new()))
    }
}

struct Fixture {
    cluster: MemoryCluster,
    feeds: Vec<Arc<Feeds>>,
    streams: Streams,
    tables: Tables,
    client: Access,
    topic_reader: EmptyTopics,
    /// It has one partition.
    topic: Topic,
}

impl Fixture {
    /// Member 0 leads the source, and runs the feed.
    async fn start(cleanup_policy: &str) -> Self {
        let cluster = MemoryCluster::start(&[]);
        let topic_reader = EmptyTopics::default();
        let mut feeds = Vec::new();
        let mut all_streams = Vec::new();
        let mut all_tables = Vec::new();
        for member in cluster.members() {
            let access_control = member.access_control();
            let options = StreamsOptions { auto_create_topics: false, ..StreamsOptions::default() };
            let streams = Streams::new(&access_control, Vec::new(), options);
            let tables = Tables::new(&access_control, member.peers(), u64::MAX);
            let server = Feeds::new(
                &access_control,
                streams.clone(),
                tables.clone(),
                Box::new(topic_reader.clone()),
            );
            tokio::spawn(streams.clone().run());
            tokio::spawn(Arc::clone(&server).run());
            feeds.push(server);
            all_streams.push(streams);
            tokio::spawn(tables.clone().run_tasks());
            all_tables.push(tables);
        }
        let streams = all_streams.swap_remove(CLIENT);
        let tables = all_tables.swap_remove(CLIENT);
        let client = cluster.members()[CLIENT].access_control().as_node(Context::new(SOURCE));

        let settings = Settings::parse([("cleanup.policy", cleanup_policy)]);
        let new = NewFeed {
            topic: TOPIC.into(),
            partitions: 1,
            settings: settings.clone(),
            key_space: String::new(),
            source: "k/".into(),
            keep_history: Some(DAY),
        };
        let feed = feeds[CLIENT].define(&client, new, &NOW).await.unwrap();
        let topic = streams.create_topic(&client, TOPIC, 1, settings, Some(feed)).await.unwrap();
        sleep(SECOND).await;
        Self { cluster, feeds, streams, tables, client, topic_reader, topic }
    }

    async fn put(&self, numbers: Range<u32>) {
        for number in numbers {
            let put = Put { key: key(number).into(), value: "v".into(), ..Put::default() };
            self.client.propose(&Command::Put(put)).await.unwrap().result.unwrap();
        }
    }

    /// The keys of the topic's messages, in order.
    fn published(&self) -> Vec<String> {
        let (partition, group) = self.topic.partition(0).unwrap();
        let mut keys = Vec::new();
        for stored in self.cluster.state_of(group).batches(partition, 0, 1 << 30).unwrap() {
            for record in records::read(stored.batch.bytes(), usize::MAX).unwrap() {
                keys.push(String::from_utf8(record.unwrap().key.unwrap().to_vec()).unwrap());
            }
        }
        keys
    }

    /// Waits for the last of these changes, and then for two seconds of virtual time, so that a duplicate would show.
    async fn expect_published_once(&self, numbers: Range<u32>) {
        let expected: Vec<_> = numbers.map(key).collect();
        let last = expected.last().unwrap();
        eventually("the last change is published", async || self.published().contains(last)).await;
        sleep(2 * SECOND).await;
        assert_eq!(self.published(), expected);
    }

    fn state(&self) -> State {
        self.streams.topics().unwrap().by_name(TOPIC).unwrap().feed.as_ref().unwrap().state
    }

    async fn compact_source(&self) -> Result<(), Failure> {
        let revision = self.cluster.state_of(SOURCE).revision();
        self.client.propose(&Command::Compact { revision }).await?.result.unwrap();
        Ok(())
    }

    /// Gives the feed of a compacted topic a new start. It then cannot go on before it has read the topic's keys.
    async fn block_feed(&self) {
        self.topic_reader.is_silent.store(true, Ordering::Relaxed);
        self.feeds[CLIENT].stop(&self.client, TOPIC).await.unwrap();
        self.feeds[CLIENT].resume(&self.client, TOPIC, &SNAPSHOT).await.unwrap();
        sleep(SECOND).await;
    }
}

fn key(number: u32) -> String {
    format!("k/{number}")
}

#[tokio::test(start_paused = true)]
async fn changes_of_leader_neither_lose_nor_repeat_a_change() {
    let test = Fixture::start("delete").await;
    for (round, leader) in (0..).zip([1, 2, 2, 0]) {
        test.cluster.elect(SOURCE, leader);
        test.cluster.elect(test.topic.partitions[0], (leader + 1) % 3);
        // They span the end of the former leader's runner, and the start of the next.
        for number in 10 * round..10 * (round + 1) {
            test.put(number..number + 1).await;
            sleep(SECOND / 50).await;
        }
    }
    test.expect_published_once(0..40).await;

    test.cluster.elect(SOURCE, 1);
    sleep(5 * SECOND).await;
    for feeds in &test.feeds {
        assert_eq!(feeds.lag(), Duration::ZERO, "a former leader forgets its lanes");
    }
}

#[tokio::test(start_paused = true)]
async fn a_paused_former_leader_repeats_no_change() {
    let test = Fixture::start("delete").await;
    test.put(0..3).await;
    test.expect_published_once(0..3).await;

    // Member 0 has applied the change, and its runner has not looked yet.
    let pause = async { test.cluster.pause(0) };
    tokio::join!(test.put(3..4), pause);
    test.put(4..6).await;
    test.expect_published_once(0..6).await;

    test.cluster.resume();
    test.put(6..8).await;
    test.expect_published_once(0..8).await;
}

#[tokio::test(start_paused = true)]
async fn a_compaction_publishes_the_changes_that_no_leader_has_yet() {
    let test = Fixture::start("delete").await;
    test.cluster.pause(0);
    test.put(0..3).await;
    assert!(test.published().is_empty(), "the successor has not begun");

    test.compact_source().await.unwrap();
    assert_eq!(test.published().len(), 3);

    test.cluster.resume();
    test.put(3..5).await;
    test.expect_published_once(0..5).await;
    assert_eq!(test.state(), State::Running);
}

#[tokio::test(start_paused = true)]
async fn a_blocked_feed_holds_history_only_up_to_its_limit() {
    let test = Fixture::start("compact").await;
    test.block_feed().await;
    test.put(0..3).await;
    assert_eq!(test.compact_source().await, HISTORY_NEEDED);

    // Neither a new leader nor a further compaction starts the count again.
    test.cluster.step_time(DAY / 2);
    test.cluster.elect(SOURCE, 1);
    let behind = test.state();
    assert!(matches!(behind, State::Behind(_)), "{behind:?}");
    assert_eq!(test.compact_source().await, HISTORY_NEEDED);
    assert_eq!(test.state(), behind);

    test.cluster.step_time(YEAR);
    assert_eq!(test.compact_source().await, Ok(()));
    assert_eq!(test.state(), State::Stopped(Stop::Overdue));
    let resumed = test.feeds[CLIENT].resume(&test.client, TOPIC, &NOW).await;
    assert!(resumed.unwrap_err().text.contains("without a gap"));
}

#[tokio::test(start_paused = true)]
async fn a_feed_that_catches_up_releases_its_history() {
    let test = Fixture::start("compact").await;
    test.block_feed().await;
    test.put(0..3).await;
    assert_eq!(test.compact_source().await, HISTORY_NEEDED);

    test.topic_reader.is_silent.store(false, Ordering::Relaxed);
    eventually("the feed has caught up", async || test.state() == State::Running).await;
    test.expect_published_once(0..3).await;
    assert_eq!(test.compact_source().await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn the_position_of_a_deleted_feed_expires_and_no_other() {
    let test = Fixture::start("delete").await;
    test.put(0..1).await;
    test.expect_published_once(0..1).await;
    let has_position = || {
        let data = test.cluster.state_of(test.topic.partitions[0]);
        data.get_and_cache(Position::key(&test.topic, SOURCE)).unwrap().is_some()
    };
    test.cluster.step_time(YEAR);
    sleep(SECOND).await;
    assert!(has_position());

    test.streams.delete_topic(&test.client, TOPIC, None).await.unwrap();
    test.cluster.step_time(YEAR);
    eventually("the position is removed", async || !has_position()).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_feed_leaves_its_table_as_it_was() {
    let Fixture { feeds, tables, client, .. } = &Fixture::start("delete").await;
    let key = KeySchema(vec![Attribute { name: "id".into(), kind: Scalar::S }]);
    let table = Table::new("orders".into(), key);
    tables.create(client, &table, &Default::default()).await.unwrap();
    let define = async |topic: &str, partitions, retention_ms| {
        let new = NewFeed {
            topic: topic.into(),
            partitions,
            settings: Settings::parse([("retention.ms", retention_ms)]),
            key_space: String::new(),
            source: "table://orders".into(),
            keep_history: None,
        };
        let is_accepted = feeds[CLIENT].define(client, new, &NOW).await.is_ok();
        let is_followed = tables.describe(client, "orders").await.unwrap().table.is_followed;
        (is_accepted, is_followed)
    };

    assert_eq!(define(TOPIC, 1, "1000").await, (false, false));
    assert_eq!(define("no name", 1, "1000").await, (false, false));
    assert_eq!(define("orders", i32::MAX, "1000").await, (false, false));
    assert_eq!(define("orders", 1, "wrong").await, (false, false));
    assert_eq!(define("orders", 1, "1000").await, (true, true));
}
