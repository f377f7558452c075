//! Waits until a stream has the changes that clients have already been told of.

use crate::Feeds;
use crate::limits::{READ_POLL_INTERVAL, READ_WAIT, RETRY_DELAY};
use crate::sources::lanes;
use futures::future::{join_all, try_join_all};
use std::sync::Arc;
use synod_consensus::GroupId;
use synod_feed_rules::{Interruption, Lane};
use synod_kafka_rules::feed::Feed;
use synod_kafka_rules::topics::Topic;
use synod_mvcc::{Reader, Revision};
use synod_table_rules::Result;
use tokio::time::{sleep, timeout};

impl Feeds {
    /// Lets a test read the record of its own write at once, as with DynamoDB's emulators. It promises nothing: it waits only briefly,
    /// and only for the table groups of which this node has a replica.
    pub(super) async fn await_acknowledged_changes(&self, topic: &Arc<Topic>) {
        let Some(feed) = topic.feed.as_ref().filter(|feed| feed.stop().is_none()) else { return };
        let Ok(Some(table)) = self.table_of(feed) else { return };
        let hosted = table.groups().into_iter().filter(|group| self.hosts(*group));
        let all_lanes: Vec<_> = hosted.flat_map(|source| lanes(topic, source)).collect();
        let waits = all_lanes.into_iter().map(|lane| self.await_runner(topic, lane));
        _ = timeout(READ_WAIT, join_all(waits)).await;
    }

    fn hosts(&self, group: GroupId) -> bool {
        self.node.in_group(group).reader_now().is_ok()
    }

    /// It writes nothing itself, because that would abort the entry of the runner.
    async fn await_runner(&self, topic: &Arc<Topic>, lane: Lane) -> Result<(), Interruption> {
        let source = self.node.in_group(lane.source);
        source.linearize_commits().await.map_err(Interruption::retry)?;
        let state = source.reader_now().map_err(Interruption::retry)?;
        while self.has_entry_to_write(topic, lane, state.clone()).await? {
            sleep(READ_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn has_entry_to_write(
        &self,
        topic: &Arc<Topic>,
        lane: Lane,
        state: Reader,
    ) -> Result<bool, Interruption> {
        let mut follower = self.follower(topic, lane).await?;
        if follower.lag(&state) == 0 {
            return Ok(false);
        }
        let entry = self.streams.on_disk(move || follower.step(&state, 0, false)).await?;
        Ok(entry.is_some())
    }

    /// Completes once the stream has every change that was acknowledged before this call, or cannot go on.
    pub(super) async fn drain(&self, topic: &Arc<Topic>, feed: &Feed, table: &str) -> Result<()> {
        let snapshot = self.tables.snapshot(table).await?;
        let mut passes = Vec::new();
        for source in snapshot.table(table)?.groups() {
            passes.push(self.pass_anywhere(topic, feed, source, snapshot.revisions[&source]));
        }
        _ = try_join_all(passes).await;
        Ok(())
    }

    /// Like [`Feeds::pass_all`]. Without a replica of the source, it waits for the runner to store its position.
    async fn pass_anywhere(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        source: GroupId,
        revision: Revision,
    ) -> Result<(), synod_kafka_rules::feed::Stop> {
        if self.hosts(source) {
            return self.pass_all(topic, feed, source, revision).await;
        }
        for lane in lanes(topic, source) {
            while !self.has_passed(topic, lane, revision).await {
                sleep(RETRY_DELAY).await;
            }
        }
        Ok(())
    }

    async fn has_passed(&self, topic: &Arc<Topic>, lane: Lane, revision: Revision) -> bool {
        let follower = self.follower(topic, lane).await;
        follower.is_ok_and(|follower| follower.position().revision() >= revision)
    }
}
