//! What the leader of the service group does for feeds: it reports the stopped ones, and stops those whose source is gone.
//!
//! Such a source has no leader that could notice it. The loss is final, so a former leader that acts on it does no harm.

use crate::Feeds;
use crate::limits::{CHECK_INTERVAL, LAST_CHANGES_WAIT};
use crate::supervisor::ListedFeed;
use crate::table_streams::reported_stop;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_catalog::{GroupRecord, GroupState};
use synod_consensus::GroupId;
use synod_kafka_rules::feed::{Feed, State, Stop};
use synod_partitions::TopicId;
use tokio::time::{Instant, sleep};

impl Feeds {
    /// Runs until it is dropped.
    pub(crate) async fn watch_stops(self: Arc<Self>) {
        // When it first found the table of each running feed deleted. A new term begins the wait again.
        let mut lost_at = BTreeMap::new();
        loop {
            let list = self.listed();
            lost_at
                .retain(|id, _| list.iter().any(|listed| listed.topic.id == *id && listed.runs()));
            for listed in list.iter() {
                if listed.runs() {
                    self.stop_if_lost(listed, &mut lost_at).await;
                } else if let Some(why) = reported_stop(&listed.topic) {
                    self.report_stop(&listed.topic, why);
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn stop_if_lost(&self, listed: &ListedFeed, lost_at: &mut BTreeMap<TopicId, Instant>) {
        let ListedFeed { topic, feed } = listed;
        let Some(why) = self.loss_of_source(feed).await else {
            // The stream of a new table exists before that table.
            lost_at.remove(&topic.id);
            return;
        };
        if feed.table.is_some() {
            let lost = lost_at.entry(topic.id).or_insert_with(Instant::now);
            if lost.elapsed() <= LAST_CHANGES_WAIT {
                return;
            }
        }
        self.set_state(topic, feed, State::Stopped(why)).await;
    }

    async fn loss_of_source(&self, feed: &Feed) -> Option<Stop> {
        if feed.start.cluster != self.node.identity().cluster_id {
            return Some(Stop::Replaced);
        }
        let is_deleted = if feed.table.is_some() {
            self.is_table_deleted(feed).await
        } else {
            !feed.key_space.is_empty() && self.is_group_deleted(feed.start.group).await
        };
        is_deleted.then_some(Stop::Deleted)
    }

    /// Only a confirmed catalog says yes: this node may not know a new table yet.
    async fn is_table_deleted(&self, feed: &Feed) -> bool {
        let is_missing = || self.table_of(feed) == Ok(None);
        if !is_missing() {
            return false;
        }
        let is_confirmed = self.tables.as_node().refresh().await.is_ok();
        is_confirmed && is_missing()
    }

    /// Only a confirmed state of group 0 says yes: this node may not know a new group yet.
    async fn is_group_deleted(&self, group: GroupId) -> bool {
        let meta = self.node.in_group(GroupId::META);
        let is_missing = || {
            let Ok(state) = meta.reader_now() else { return false };
            let Ok(record) = GroupRecord::read(&state, group) else { return false };
            record.is_none_or(|record| record.state == GroupState::Deleted)
        };
        if !is_missing() {
            return false;
        }
        let is_confirmed = meta.linearize().await.is_ok();
        is_confirmed && is_missing()
    }
}
