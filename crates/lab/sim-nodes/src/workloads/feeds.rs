//! A change feed has every change of its keys once and in order.

use super::Workload;
use super::watches::put_change;
use crate::checks::Changes;
use crate::clients::Client;
use crate::clients::kafka::{Topic, next_messages};
use crate::failure::{Attempt, expect, tolerate};
use crate::payload::value_of;
use async_trait::async_trait;
use synod_api::synod::streams::v1::{CreateFeedRequest, streams_client::StreamsClient};
use synod_kafka_client::{Consumer, Edge};
use synod_kafka_wire::records::Record;

const PREFIX: &str = "fed/";
const TOPIC: Topic = Topic { name: "changes", partitions: 1 };

#[derive(Default)]
pub(super) struct Feeds {
    changes: Changes<i64>,
}

pub(super) async fn create_feed(client: &Client, topic: Topic, source: &str) -> Attempt {
    let (topic, source, partitions) =
        (topic.name.to_owned(), source.to_owned(), topic.partitions as u32);
    let request = CreateFeedRequest { topic, source, partitions, ..Default::default() };
    tolerate("exists", call!(client, StreamsClient::create_feed, request))
}

impl Feeds {
    /// Returns the revision of the change.
    fn delivered(&self, stream: usize, record: &Record) -> i64 {
        let header = record.headers.iter().find(|header| header.key == "synod-revision");
        let digits = header.and_then(|header| header.value.clone()).unwrap_or_default();
        let revision = String::from_utf8_lossy(&digits).parse().expect("a change has a revision");
        self.changes.delivered(stream, revision, value_of(record.value.as_deref().unwrap_or(&[])));
        revision
    }

    async fn follow(&self, client: &Client) -> Attempt {
        let ends = TOPIC.edges(client, Edge::End).await?;
        let mut consumer = Consumer::new(&client.kafka(), TOPIC.name, ends);
        let stream = self.changes.begin_stream();
        loop {
            for (_, record) in next_messages(&mut consumer).await? {
                self.delivered(stream, &record);
            }
            client.note_success();
        }
    }
}

#[async_trait(?Send)]
impl Workload for Feeds {
    async fn prepare(&self, client: &Client) -> Attempt {
        create_feed(client, TOPIC, PREFIX).await
    }

    fn roles(&self) -> &'static [&'static str] {
        &["writer", "writer", "follower"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "follower" {
            return self.follow(client).await;
        }
        put_change(client, PREFIX, &self.changes).await?;
        client.succeeded().await;
        Ok(())
    }

    async fn check(&self, client: &Client) -> Attempt {
        let (last, stream) = (self.changes.last(), self.changes.begin_stream());
        let messages = TOPIC.read_all(client).await?;
        let revisions = Vec::from_iter(messages.iter().map(|(_, it)| self.delivered(stream, it)));
        expect(revisions.last().copied() >= last, "the feed lacks the last change")?;
        self.changes.check_complete(&revisions, 0..=last.unwrap_or(0));
        self.changes.check_streams();
        Ok(())
    }
}
