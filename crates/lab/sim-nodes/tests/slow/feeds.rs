//! Change feeds of the default key space.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Administration, Failure, Refused};
use synod_consensus::GroupId;
use synod_feed_rules::Position;
use synod_feed_server::{Feeds, NewFeed, WantedStart};
use synod_items::Scalar;
use synod_kafka_rules::feed::{State, Stop};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::Streams;
use synod_kafka_wire::records;
use synod_mvcc::{Command, Put};
use synod_sim_nodes::scripted::{Cluster, Nodes, eventually};
use synod_table_rules::{Attribute, KeySchema, Table};
use synod_table_server::Tables;
use tokio::time::sleep;

const SOURCE: GroupId = GroupId::DEFAULT;
const TOPIC: &str = "changes";

/// Clients use this member, which no test stalls.
const CLIENT: usize = 2;

const SECOND: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_hours(24);
const YEAR: Duration = Duration::from_hours(365 * 24);

const NOW: WantedStart = WantedStart { has_snapshot: false, revision: None, login: None };

const HISTORY_NEEDED: Result<(), Failure> = Err(Failure::Refused(Refused::HistoryNeeded));

/// Only the tests compact the history.
const NODES: Nodes = Nodes {
    flags: &["--streams-reserve-bytes=10GiB", "--auto-compaction-retention=0"],
    ..Nodes::DEFAULT
};

struct Fixture {
    cluster: Cluster,
    feeds: Vec<Arc<Feeds>>,
    streams: Streams,
    tables: Tables,
    client: Access,
    /// It has one partition.
    topic: Topic,
}

impl Fixture {
    /// Member 0 leads the source, and runs the feed.
    async fn start(cluster: Cluster, cleanup_policy: &str) -> Self {
        let feeds =
            Vec::from_iter(cluster.members().iter().map(|it| it.service::<Arc<Feeds>>().clone()));
        let streams = cluster.client().service::<Streams>().clone();
        let tables = cluster.client().service::<Tables>().clone();
        let client = cluster.client().access();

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
        Self { cluster, feeds, streams, tables, client, topic }
    }

    async fn put(&self, numbers: Range<u32>) {
        for number in numbers {
            let put = Put { key: key(number).into(), value: "v".into(), ..Put::default() };
            self.client.propose(&Command::Put(put)).await.unwrap().result.unwrap();
        }
    }

    /// The keys of the topic's messages, in order.
    async fn published(&self) -> Vec<String> {
        let (partition, group) = self.topic.partition(0).unwrap();
        let mut keys = Vec::new();
        for stored in self.cluster.state_of(group).await.batches(partition, 0, 1 << 30).unwrap() {
            for record in records::read(stored.batch.bytes(), usize::MAX).unwrap() {
                keys.push(String::from_utf8(record.unwrap().key.unwrap().to_vec()).unwrap());
            }
        }
        keys
    }

    /// Waits for the last of these changes, and then for two seconds, so that a duplicate would show.
    async fn expect_published_once(&self, numbers: Range<u32>) {
        let expected: Vec<_> = numbers.map(key).collect();
        let last = expected.last().unwrap();
        eventually("the last change is published", async || self.published().await.contains(last))
            .await;
        sleep(2 * SECOND).await;
        assert_eq!(self.published().await, expected);
    }

    fn state(&self) -> State {
        self.streams.topics().unwrap().by_name(TOPIC).unwrap().feed.as_ref().unwrap().state
    }

    async fn compact_source(&self) -> Result<(), Failure> {
        let revision = self.cluster.state_of(SOURCE).await.revision();
        self.client.propose(&Command::Compact { revision }).await?.result.unwrap();
        Ok(())
    }

    /// Leaves so much space on each disk. Below the reserve, a topic takes no messages, and keys are still written.
    async fn fill_disks(&self, free_bytes: Option<u64>) {
        self.cluster.members().iter().for_each(|member| member.machine().fill_disk(free_bytes));
        let (node, group) = (self.cluster.client().handle(), self.topic.partitions[0]);
        let has_noticed = async || node.has_space_for_appends(group) == free_bytes.is_none();
        eventually("the nodes have looked at their disks", has_noticed).await;
        sleep(2 * SECOND).await;
    }

    async fn block_feed(&self) {
        self.fill_disks(Some(5 << 30)).await;
    }
}

fn key(number: u32) -> String {
    format!("k/{number}")
}

#[test]
fn changes_of_leader_neither_lose_nor_repeat_a_change() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "delete").await;
        for (round, leader) in (0..).zip([1, 2, 1, 0]) {
            test.cluster.elect(SOURCE, leader).await;
            test.cluster.elect(test.topic.partitions[0], (leader + 1) % 3).await;
            // They span the end of the former leader's runner, and the start of the next.
            for number in 10 * round..10 * (round + 1) {
                test.put(number..number + 1).await;
                sleep(SECOND / 50).await;
            }
        }
        test.expect_published_once(0..40).await;

        test.cluster.elect(SOURCE, 1).await;
        sleep(5 * SECOND).await;
        for feeds in &test.feeds {
            assert_eq!(feeds.lag(), Duration::ZERO, "a former leader forgets its lanes");
        }
    });
}

#[test]
fn a_stalled_former_leader_repeats_no_change() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "delete").await;
        test.put(0..3).await;
        test.expect_published_once(0..3).await;

        // Member 0 has read the change, and its entry for the topic waits.
        test.cluster.members()[0].handle().host().hold_proposals(60 * SECOND);
        test.put(3..4).await;
        sleep(SECOND / 10).await;
        test.cluster.stall().await;
        test.put(4..6).await;
        test.expect_published_once(0..6).await;

        test.cluster.resume().await;
        test.put(6..8).await;
        test.expect_published_once(0..8).await;
    });
}

#[test]
fn a_compaction_publishes_the_changes_that_no_leader_has_yet() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "delete").await;
        test.cluster.elect(test.topic.partitions[0], 1).await;
        let host = test.cluster.members()[0].handle().host();
        host.hold_proposals(60 * SECOND);
        test.put(0..3).await;
        assert!(test.published().await.is_empty(), "the leader's entries wait");

        test.compact_source().await.unwrap();
        assert_eq!(test.published().await.len(), 3);

        host.hold_proposals(Duration::ZERO);
        test.put(3..5).await;
        test.expect_published_once(0..5).await;
        assert_eq!(test.state(), State::Running);
    });
}

#[test]
fn a_blocked_feed_holds_history_only_up_to_its_limit() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "compact").await;
        test.block_feed().await;
        test.put(0..3).await;
        assert_eq!(test.compact_source().await, HISTORY_NEEDED);

        // Neither a new leader nor a further compaction starts the count again.
        test.cluster.step_time(DAY / 2).await;
        test.cluster.elect(SOURCE, 1).await;
        let behind = test.state();
        assert!(matches!(behind, State::Behind(_)), "{behind:?}");
        assert_eq!(test.compact_source().await, HISTORY_NEEDED);
        assert_eq!(test.state(), behind);

        test.cluster.step_time(YEAR).await;
        assert_eq!(test.compact_source().await, Ok(()));
        assert_eq!(test.state(), State::Stopped(Stop::Overdue));
        let resumed = test.feeds[CLIENT].resume(&test.client, TOPIC, &NOW).await;
        assert!(resumed.unwrap_err().text.contains("without a gap"));
    });
}

#[test]
fn a_feed_that_catches_up_releases_its_history() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "compact").await;
        test.block_feed().await;
        test.put(0..3).await;
        assert_eq!(test.compact_source().await, HISTORY_NEEDED);

        test.fill_disks(None).await;
        eventually("the feed has caught up", async || test.state() == State::Running).await;
        test.expect_published_once(0..3).await;
        assert_eq!(test.compact_source().await, Ok(()));
    });
}

#[test]
fn the_position_of_a_deleted_feed_expires_and_no_other() {
    NODES.run(async |cluster| {
        let test = Fixture::start(cluster, "delete").await;
        test.put(0..1).await;
        test.expect_published_once(0..1).await;
        let has_position = async || {
            let data = test.cluster.state_of(test.topic.partitions[0]).await;
            data.get_and_cache(Position::key(&test.topic, SOURCE)).unwrap().is_some()
        };
        test.cluster.step_time(YEAR).await;
        sleep(SECOND).await;
        assert!(has_position().await);

        test.streams.delete_topic(&test.client, TOPIC, None).await.unwrap();
        test.cluster.step_time(YEAR).await;
        eventually("the position is removed", async || !has_position().await).await;
    });
}

#[test]
fn a_refused_feed_leaves_its_table_as_it_was() {
    NODES.run(async |cluster| {
        let Fixture { feeds, tables, client, .. } = &Fixture::start(cluster, "delete").await;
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
    });
}
