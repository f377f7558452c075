//! Keeps the history of a source for its feeds, up to their limits.

use crate::Feeds;
use crate::limits::{COMPACTION_WAIT, RETRY_DELAY, SERVICE_WAIT};
use futures::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use std::sync::Arc;
use synod_access::{CallFuture, Failure, HistoryReader, Refused};
use synod_consensus::GroupId;
use synod_feed_rules::Interruption;
use synod_kafka_rules::feed::{Feed, State, Stop};
use synod_kafka_rules::topics::Topic;
use synod_mvcc::Revision;
use tokio::time::{sleep, timeout};

impl HistoryReader for Feeds {
    fn release(self: Arc<Self>, group: GroupId, revision: Revision) -> CallFuture<()> {
        Box::pin(async move {
            if self.streams.service().is_none() {
                return Ok(());
            }
            _ = timeout(SERVICE_WAIT, self.streams.current_topics()).await;
            let topics = self.streams.topics()?;
            let feeds: Vec<_> = topics
                .feeds()
                .filter(|(_, it)| it.start.group == group && it.stop().is_none())
                .collect();
            if feeds.is_empty() {
                return Ok(());
            }
            let source = self.node.in_group(group);
            source.linearize().await?;
            // The key space refuses a revision of the future, and one that is compacted.
            if source
                .reader_now()
                .map(|it| revision <= it.compact_revision() || revision > it.revision())?
            {
                return Ok(());
            }
            let mut releases = Vec::new();
            for (topic, feed) in feeds {
                releases.push(self.releases(topic, feed, revision));
            }
            if join_all(releases).await.contains(&false) {
                Err(Failure::Refused(Refused::HistoryNeeded))
            } else {
                Ok(())
            }
        })
    }
}

impl Feeds {
    /// Returns whether the feed no longer needs the history up to `revision`. It notes since when it does, and stops at its limit.
    async fn releases(&self, topic: &Arc<Topic>, feed: &Feed, revision: Revision) -> bool {
        let clock = &self.node.environment().clock;
        let is_overdue = |since_ms| {
            clock.confirmed_ms().is_some_and(|now_ms| now_ms >= since_ms + feed.keep_history_ms)
        };
        let state = match (
            timeout(COMPACTION_WAIT, self.pass_all(topic, feed, revision)).await,
            feed.state,
        ) {
            (Ok(Ok(())), _) => State::Running,
            (Ok(Err(stop)), _) => State::Stopped(stop),
            (Err(_), State::Behind(since_ms)) if is_overdue(since_ms) => {
                State::Stopped(Stop::Overdue)
            }
            (Err(_), State::Behind(_)) => feed.state,
            (Err(_), _) => State::Behind(clock.now_ms()),
        };
        let is_behind = matches!(state, State::Behind(_));
        if state == feed.state && !is_behind {
            return true;
        }
        // On a disk that is too full for this record, no user could stop the feed either, and only the compaction frees space.
        let stored = timeout(
            SERVICE_WAIT,
            self.streams.replace_feed(&self.node, topic, Feed { state, ..feed.clone() }),
        )
        .await;
        !is_behind || stored == Ok(Err(Failure::Refused(Refused::DiskFull)))
    }

    /// Completes once the positions in all data groups have passed `revision`.
    pub(crate) async fn pass_all(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        revision: Revision,
    ) -> Result<(), Stop> {
        let groups: BTreeSet<GroupId> = topic.partitions.iter().copied().collect();
        try_join_all(groups.into_iter().map(|group| self.pass(topic, feed, group, revision)))
            .await
            .map(drop)
    }

    async fn pass(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        group: GroupId,
        revision: Revision,
    ) -> Result<(), Stop> {
        while let Err(why) = self.run_until(topic, feed, group, revision).await {
            self.confirmed_stop(topic, feed, group, why).await.map_or(Ok(()), Err)?;
            sleep(RETRY_DELAY).await;
        }
        Ok(())
    }

    async fn run_until(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        group: GroupId,
        revision: Revision,
    ) -> Result<(), Interruption> {
        let mut runner = self.runner(topic, feed, group).await?;
        while runner.follower.position().revision() < revision {
            runner.step(true).await?;
        }
        Ok(())
    }
}
