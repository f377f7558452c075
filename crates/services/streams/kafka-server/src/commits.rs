//! The shares of messages and consumer offsets in a commit over several groups.

use crate::errors::{no_space, of_topics};
use crate::{Streams, random};
use synod_access::{Access, Share};
use synod_auth::{GroupUse, Need, TopicUse};
use synod_kafka_rules::Error;
use synod_kafka_rules::commits::{Advance, Produce, advancing, appending};
use synod_kafka_rules::topics::unknown_topic;

impl Streams {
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
        self.require_version_4("a commit with messages or offsets")?;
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
            let (part, condition_numbers) = advancing(&state, &topics, advances, now_ms)?;
            shares.push(Share { condition_numbers, ..share(service.group(), part) });
        }
        Ok(shares)
    }
}
