//! Messages and consumer offsets in commits over several groups.

use crate::errors::{no_space, of_topics};
use crate::limits::{COMMIT_WAIT, COMMIT_WAIT_PAUSE, ELECTION_POLL_INTERVAL};
use crate::{Streams, random};
use std::collections::{BTreeMap, BTreeSet};
use synod_access::{Access, Share};
use synod_auth::{GroupUse, Need, TopicUse};
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::commits::{Advance, Produce, advancing, appending};
use synod_kafka_rules::groups::keep_offsets;
use synod_kafka_rules::topics::unknown_topic;
use synod_mvcc::{Messages, Reader};
use synod_partitions::PartitionId;
use tokio::time::{Instant, sleep, timeout_at};

/// Whether a commit has prepared a batch for the partition.
pub(crate) fn has_commit(state: &Reader, id: PartitionId) -> bool {
    state.intents() > 0 && state.intent(&Messages::lock_of(id)).is_ok_and(|it| it.is_some())
}

impl Streams {
    /// A commit is acknowledged before its messages are appended. A client that knows of it must not read an earlier end of these
    /// partitions, or append before those messages.
    pub(crate) async fn finish_commits(&self, places: &[(PartitionId, GroupId)]) {
        let (node, mut states) = (|group| self.0.meta.in_group(group), BTreeMap::new());
        let pending = move |&(id, group)| {
            has_commit(
                states.entry(group).or_insert_with(|| node(group).reader_now()).as_ref().ok()?,
                id,
            )
            .then_some(group)
        };
        let groups: BTreeSet<GroupId> = places.iter().filter_map(pending).collect();
        let has_failed =
            || self.0.commit_wait_failed.lock().is_some_and(|it| it.elapsed() < COMMIT_WAIT_PAUSE);
        if groups.is_empty() || (has_failed() && self.leader(GroupId::DEFAULT).is_none()) {
            return;
        }
        let deadline = Instant::now() + COMMIT_WAIT;
        for group in groups {
            let finish = async {
                while node(group).linearize_commits().await.is_err() {
                    sleep(ELECTION_POLL_INTERVAL).await;
                }
            };
            if timeout_at(deadline, finish).await.is_err() {
                *self.0.commit_wait_failed.lock() = Some(Instant::now());
            }
        }
    }

    /// The rights that a commit needs for these messages and offsets.
    #[must_use]
    pub fn needs(messages: &[Produce], advances: &[Advance]) -> Vec<Need> {
        let of_advance = |it: &Advance| {
            [Need::consumer_group(&it.group, GroupUse::Use), Need::topic(&it.topic, TopicUse::Read)]
        };
        let written = messages.iter().map(|it| Need::topic(&it.topic, TopicUse::Write));
        written.chain(advances.iter().flat_map(of_advance)).collect()
    }

    /// Decides on the shares of a user who has the [needed rights](Streams::needs). If the commit finds that a precondition no longer
    /// holds, call it again with `is_retry`.
    ///
    /// # Errors
    /// The text names the topic or partition that refuses. A state that is as new as the request has decided that.
    pub async fn shares(
        &self,
        user: &Access,
        changes: (&[Produce], &[Advance]),
        is_retry: bool,
    ) -> Result<Vec<Share>, Error> {
        self.check_quotas(changes.0).await?;
        let now_ms = self.clock().stamp_ms().await.cast_signed();
        if !is_retry
            && !self.may_have_missed_marks()
            && let Ok(shares) = self.local_shares(user, changes, now_ms)
        {
            return Ok(shares);
        }
        self.confirm_topics().await.map_err(|it| of_topics(&it))?;
        self.local_shares(user, changes, now_ms)
    }

    async fn check_quotas(&self, messages: &[Produce]) -> Result<(), Error> {
        let topics = self.topics().map_err(|failure| of_topics(&failure))?;
        for message in messages {
            if let Some(topic) = topics.by_name(&message.topic) {
                self.check_quota(topic).await?;
            }
        }
        Ok(())
    }

    fn local_shares(
        &self,
        user: &Access,
        (messages, advances): (&[Produce], &[Advance]),
        now_ms: i64,
    ) -> Result<Vec<Share>, Error> {
        let (topics, mut shares) = (self.topics().map_err(|it| of_topics(&it))?, Vec::new());
        let share = |group, part| Share {
            part,
            needs: Some(Self::needs(messages, advances)),
            ..Share::of(user.in_group(group))
        };
        for (group, part) in appending(&topics, messages, &random::<8>(), now_ms)? {
            if !user.has_space_for_appends(group) {
                return Err(no_space());
            }
            shares.push(share(group, part));
        }
        if let Some(first) = advances.first() {
            let service = self.service().ok_or_else(|| unknown_topic(&first.topic))?;
            let state = service.reader_now().map_err(|it| of_topics(&it))?;
            let (mut part, condition_numbers) = advancing(&state, &topics, advances, now_ms)?;
            for advance in advances {
                keep_offsets(&mut part, &state, &advance.group)?;
            }
            shares.push(Share { condition_numbers, ..share(service.group(), part) });
        }
        Ok(shares)
    }
}
