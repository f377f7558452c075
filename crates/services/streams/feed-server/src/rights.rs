//! Who may read the source of a feed.

use crate::Feeds;
use crate::table_streams::needs_no_user;
use synod_access::{Access, Context, Failure, Refused};
use synod_auth::{Caller, Need, TopicUse};
use synod_consensus::GroupId;
use synod_feed_rules::{Interruption, Source};
use synod_files_rules::{Action, Principal, State};
use synod_kafka_rules::feed::{Feed, Stop};

/// Refuses a user who may not read the whole source, by the local state of its group. Events of objects show what a listing does.
pub(crate) async fn require_source(user: &Access, source: &Source) -> Result<(), Failure> {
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
    let needs = State(user.as_node().reader_now()?)
        .needs([&right], Principal { user: user.user(), meets: &meets });
    let needs = needs.map_err(|error| Failure::Fatal(error.to_string()))?;
    user.require_all(&needs.ok_or_else(|| Failure::Refused(Refused::Denied(user.refuse())))?).await
}

/// The users by whose rights a feed runs.
pub(crate) struct Users {
    pub(crate) of_topic: Access,
    pub(crate) topic_need: Need,
    of_source: Access,
}

impl Feeds {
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
        })
    }
}

impl Users {
    /// Call it after reading the changes.
    pub(crate) async fn require(&self, source: &Source) -> Result<(), Interruption> {
        require_source(&self.of_source, source).await.map_err(interruption)?;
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
