//! Who may read the source of a feed.

use crate::Feeds;
use crate::table_streams::needs_no_user;
use std::sync::Arc;
use synod_access::{Access, Context, Failure, Refused};
use synod_auth::{Caller, Channel, Need, Realm, TopicUse};
use synod_consensus::GroupId;
use synod_feed_rules::{Interruption, Source};
use synod_files_rules::{Action, Principal, Source as Origin, State};
use synod_kafka_rules::feed::{Feed, State as FeedState, Stop};
use synod_kafka_rules::topics::Topic;

/// Refuses a user who may not read the whole source, by the local state of its group. Events of objects show what a listing does.
/// See [`Feed::channel`].
pub(crate) async fn require_source(
    user: &Access,
    channel: Option<Channel>,
    source: &Source,
) -> Result<(), Failure> {
    if let Source::Table(name) = source {
        return user.require_all(&[Need::Table(name.clone(), TopicUse::Read)]).await;
    }
    let Source::Objects { bucket, prefix } = source else {
        return user
            .require_all(&source.ranges().into_iter().map(Need::Read).collect::<Vec<_>>())
            .await;
    };
    let (right, meets) =
        (Action::LIST_BUCKET.below(bucket, prefix), |need: &Need| user.allows(need));
    let state = State(user.as_node().reader_now()?);
    let caller = Principal { user: user.user(), meets: &meets };
    let needs = match channel {
        Some(channel) => state.needs_from(Origin::Client(channel), [&right], caller),
        None => state.needs([&right], caller),
    };
    let needs = needs.map_err(|error| Failure::Fatal(error.to_string()))?;
    user.require_all(&needs.ok_or_else(|| Failure::Refused(Refused::Denied(user.refuse())))?).await
}

/// The users by whose rights a feed runs.
pub(crate) struct Users {
    pub(crate) of_topic: Access,
    pub(crate) topic_need: Need,
    of_source: Access,
    channel: Option<Channel>,
}

impl Feeds {
    /// The topics whose feeds run by the rights of a user, in a confirmed state.
    ///
    /// # Errors
    /// The service group of streams is unavailable.
    pub async fn running_as(&self, realm: Realm, user: &str) -> Result<Vec<Arc<Topic>>, Failure> {
        let is_of_user = |feed: &Feed| match realm {
            Realm::Cluster => {
                feed.user == user || (feed.key_space.is_empty() && feed.source_user == user)
            }
            Realm::KeySpace(group) => feed.start.group == group && feed.source_user == user,
        };
        let topics = self.streams.current_topics().await?;
        let running = topics.feeds().filter(|(_, feed)| feed.stop().is_none() && is_of_user(feed));
        Ok(running.map(|(topic, _)| Arc::clone(topic)).collect())
    }

    /// Stops a feed whose user is deleted, unless the feed has changed since `topic` was read.
    ///
    /// # Errors
    /// The service group of streams is unavailable.
    pub async fn revoke(&self, topic: &Topic) -> Result<(), Failure> {
        let Some(feed) = topic.feed.clone() else { return Ok(()) };
        let stopped = Feed { state: FeedState::Stopped(Stop::Denied), ..feed };
        self.streams.replace_feed(&self.node, topic, stopped).await.map(drop)
    }

    pub(crate) async fn users(
        &self,
        topic: &str,
        feed: &Feed,
        source: GroupId,
    ) -> Result<Users, Interruption> {
        // Without the version of a login, so that a new password does not stop the feed.
        let named = |name: &str, group| {
            let caller = match name {
                _ if needs_no_user(topic, feed) => Caller::Node,
                "" => Caller::Nobody,
                name => Caller::User(name.into(), None),
            };
            self.access_control.on_behalf_of(Context::new(group), caller)
        };
        let mut of_source = named(&feed.source_user, source);
        if !feed.key_space.is_empty() {
            of_source =
                of_source.in_key_space(&feed.key_space, None).await.map_err(Interruption::retry)?;
        }
        if of_source.group() != source {
            return Err(Interruption::retry("another key space has the name"));
        }
        Ok(Users {
            of_topic: named(&feed.user, GroupId::DEFAULT),
            topic_need: Need::topic(topic, TopicUse::Write),
            of_source,
            channel: feed.channel,
        })
    }
}

impl Users {
    /// Call it after reading the changes.
    pub(crate) async fn require(&self, source: &Source) -> Result<(), Interruption> {
        require_source(&self.of_source, self.channel, source).await.map_err(interruption)?;
        if !self.of_topic.allows(&self.topic_need) {
            self.of_topic
                .require_all(std::slice::from_ref(&self.topic_need))
                .await
                .map_err(interruption)?;
        }
        Ok(())
    }
}

pub(crate) fn interruption(failure: Failure) -> Interruption {
    match failure {
        Failure::Refused(Refused::Denied(_)) => Interruption::Stop(Stop::Denied),
        other => Interruption::retry(other),
    }
}
