//! Samples the offsets of topics and consumer groups, for this member's history and for a diagnosis.

use crate::consumption::{Backlog, Consumption, UNREAD_MIN};
use crate::extents::Extents;
use crate::history::{History, Subject, Sums};
use crate::limits::{HISTORY_SERIES_MAX, HISTORY_STEP_SECONDS, UNREAD_ASKED_MAX};
use crate::unread::{Cursor, Unread};
use crate::{StreamsMonitor, diagnosis, transactions};
use parking_lot::MutexGuard;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use synod_access::Failure;
use synod_api::synod::streams::v1 as pb;
use synod_consensus::GroupId;
use synod_kafka_rules::topics::{Topic, Topics};
use synod_partitions::PartitionId;
use synod_service::{Examination, Finding};

/// The first topics by name, and the most active groups.
struct Sample {
    topics: Vec<(Subject, Option<Sums>)>,
    consumptions: Vec<Consumption>,
}

impl StreamsMonitor {
    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    /// Runs until the node stops. It sleeps while the cluster has no streams.
    pub(crate) async fn keep_history(self) {
        let Ok(mut changed) = self.hosts.node.revision_changed() else { return };
        while self.streams().service().is_none() {
            if changed.changed().await.is_err() {
                return;
            }
        }
        let clock = &self.hosts.node.environment().clock;
        loop {
            // A sample that fails leaves a gap.
            if let Ok(Sample { topics: mut sums, consumptions }) = self.sample().await {
                let of_group =
                    |it: &Consumption| (it.subject(), (!it.is_partial).then(|| it.sums()));
                sums.extend(consumptions.iter().map(of_group));
                let (mut history, now_seconds) = (self.history(), clock.now_ms() / 1000);
                history.record(now_seconds, sums);
                history.record_waits(now_seconds, &consumptions);
                history.record_skippable(&consumptions);
            }
            clock.sleep(Duration::from_secs(HISTORY_STEP_SECONDS.into())).await;
        }
    }

    /// Judges a new sample together with the history.
    pub(crate) async fn findings(&self, asked: Examination<'_>) -> Result<Vec<Finding>, Failure> {
        let transactions = transactions::unfinished(self.streams(), asked.node.clone()).await?;
        let mut consumptions = self.sample().await?.consumptions;
        let history = self.history();
        consumptions.iter_mut().for_each(|it| history.add_past(it));
        Ok(diagnosis::find(&consumptions, &transactions, asked.span()))
    }

    pub(crate) async fn topics_with_quota(
        &self,
    ) -> Result<Vec<synod_api::synod::streams::v1::Topic>, Failure> {
        let topics = self.streams().topics()?;
        let limited: Vec<_> =
            topics.iter().filter(|topic| topic.quota_bytes.is_some()).cloned().collect();
        Ok(self.summaries(&limited).await)
    }

    async fn sample(&self) -> Result<Sample, Failure> {
        let (mut names, idle) = self.groups_by_activity().await?;
        names.truncate(HISTORY_SERIES_MAX);
        let (groups, mut wanted, _) = self.read_groups(self.hosts.node.clone(), names).await?;
        let all = self.streams().topics()?;
        let topics: Vec<_> = all.iter().take(HISTORY_SERIES_MAX / 2).collect();
        topics.iter().for_each(|topic| wanted.add_topic(topic));
        let extents = self.hosts.extents(wanted).await;
        let groups: Vec<_> = groups.into_iter().map(|group| group.describe(&extents)).collect();
        let unread = self.hosts.unread(largest_backlogs(&groups, &all)).await;
        let now_ms = self.hosts.node.environment().clock.now_ms();
        let partitions = Partitions { extents, unread, now_ms };
        let mut consumptions = Vec::new();
        for group in &groups {
            for positions in group.positions.chunk_by(|one, other| one.topic == other.topic) {
                let Some(topic) = all.by_name(&positions[0].topic) else { continue };
                let mut consumption = partitions.consumption(group, topic, positions);
                self.history().discount_skippable(&mut consumption);
                consumptions
                    .push(Consumption { is_idle: idle.contains(&group.name), ..consumption });
            }
        }
        let topics = topics.into_iter().map(|topic| partitions.sums_of(topic)).collect();
        Ok(Sample { topics, consumptions })
    }
}

/// Where the groups stand in the partitions in which they lag most, by data group.
fn largest_backlogs(
    groups: &[pb::ConsumerGroup],
    topics: &Topics,
) -> BTreeMap<GroupId, Vec<Cursor>> {
    let positions = groups.iter().flat_map(|group| &group.positions);
    let mut behind: Vec<_> = positions.filter(|it| it.lag >= Some(UNREAD_MIN)).collect();
    behind.sort_by_key(|it| Reverse(it.lag));
    let place = |it: &pb::Position| {
        let (id, group) = topics.by_name(&it.topic)?.partition(it.partition.try_into().ok()?)?;
        Some((group, (id, it.committed_offset?.unsigned_abs())))
    };
    let mut wanted = BTreeMap::<_, Vec<_>>::new();
    for (group, cursor) in behind.into_iter().take(UNREAD_ASKED_MAX).filter_map(place) {
        wanted.entry(group).or_default().push(cursor);
    }
    wanted
}

/// What the data groups have responded.
struct Partitions {
    extents: Extents,
    unread: BTreeMap<Cursor, Unread>,
    now_ms: u64,
}

impl Partitions {
    fn sums_of(&self, topic: &Topic) -> (Subject, Option<Sums>) {
        let end =
            |index| Some(self.extents.get(&PartitionId { topic: topic.id, index })?.end_offset);
        let offsets: Option<u64> = (0..).take(topic.partitions.len()).map(end).sum();
        let subject = Subject { group: None, topic: topic.name.clone() };
        (subject, offsets.map(|offsets| Sums { offsets, ..Sums::default() }))
    }

    fn consumption(
        &self,
        group: &pb::ConsumerGroup,
        topic: &Topic,
        positions: &[pb::Position],
    ) -> Consumption {
        Consumption {
            group: group.name.clone(),
            topic: topic.name.clone(),
            has_members: group.member_count > 0,
            retention_ms: topic.settings.retention_ms(),
            retention_bytes: topic.settings.retention_bytes(),
            backlogs: positions.iter().filter_map(|it| self.backlog(group, topic, it)).collect(),
            is_partial: positions
                .iter()
                .any(|it| it.committed_offset.is_some() && it.lag.is_none()),
            ..Consumption::default()
        }
    }

    fn backlog(
        &self,
        group: &pb::ConsumerGroup,
        topic: &Topic,
        position: &pb::Position,
    ) -> Option<Backlog> {
        let id = PartitionId { topic: topic.id, index: position.partition };
        let (committed, extent) =
            (position.committed_offset?.unsigned_abs(), self.extents.get(&id)?);
        let examined = self.unread.get(&(id, committed));
        let unread = examined.filter(|it| it.arrival_ms > 0);
        // Only a partition with a backlog can have a member at fault, so the others spare the search.
        let member = unread.and_then(|_| group.members.iter().find(|it| it.id == position.member));
        // What compaction removes is replaced by newer messages, and is no loss.
        let start = if topic.settings.deletes() { extent.start_offset } else { 0 };
        Some(Backlog {
            partition: position.partition,
            committed,
            start,
            lag: position.lag?,
            deleted: start.saturating_sub(committed),
            is_examined: examined.is_some(),
            readable: unread.map_or(0, |it| it.readable),
            age_ms: unread.map_or(0, |it| self.now_ms.saturating_sub(it.arrival_ms)),
            bytes: unread.map_or(0, |it| it.bytes),
            member: member.map(|it| format!("{}, client id {:.256}", it.host, it.client_id)),
            waiting_since_seconds: None,
        })
    }
}
