//! Creates, changes and deletes topics, for any protocol.

use crate::errors::of_topics;
use crate::{Streams, random};
use futures::future::join_all;
use synod_access::Decision::{Done, Propose};
use synod_access::{Access, Failure, Feature, FirstState, GroupRoute};
use synod_auth::{Caller, Need, TopicUse};
use synod_consensus::GroupId;
use synod_kafka_rules::Error;
use synod_kafka_rules::feed::{Feed, check_unreserved};
use synod_kafka_rules::replicas::Replicas;
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics, check_name, check_writable};
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{Command, Reader};
use synod_partitions::TopicId;
use tracing::warn;

/// A topic after a change, and the command that makes the change; none if it is only checked.
pub(crate) type Decision = Result<(Topic, Option<Command>), Error>;

/// What a client asks of a new topic.
#[derive(Clone)]
pub(crate) struct NewTopic {
    pub(crate) partitions: i32,
    pub(crate) settings: Settings,
    pub(crate) replicas: Replicas,
}

impl NewTopic {
    /// One whose creator says nothing about replicas.
    pub(crate) fn new(partitions: i32, settings: Settings) -> Self {
        Self { partitions, settings, replicas: Replicas::default() }
    }
}

impl Streams {
    /// Creates a topic for a user who may manage it. Invalid `settings` count only if the name is free.
    ///
    /// # Errors
    /// The name is invalid or taken, the user lacks the right, or the cluster cannot do it now.
    pub async fn create_topic(
        &self,
        user: &Access,
        name: &str,
        partitions: i32,
        settings: Result<Settings, Error>,
        feed: Option<Feed>,
    ) -> Result<Topic, Error> {
        self.create(
            user,
            (name, TopicUse::Manage),
            settings.map(|settings| NewTopic::new(partitions, settings)),
            feed,
            false,
        )
        .await
    }

    /// Refuses what [`Streams::create_topic`] would refuse now for a topic with a feed, and changes no topic.
    ///
    /// # Errors
    /// As for that creation.
    pub async fn check_new_feed(
        &self,
        user: &Access,
        name: &str,
        partitions: i32,
        settings: Result<Settings, Error>,
    ) -> Result<(), Error> {
        let asked = settings.map(|settings| NewTopic::new(partitions, settings));
        self.create(user, (name, TopicUse::Manage), asked, None, true).await?;
        check_writable(name)?;
        self.topics().map_err(|failure| of_topics(&failure))?.check_feed_count()
    }

    /// `asked` may be what is wrong with the request. As in Kafka, that matters only if the name is
    /// free: programs create their topics at each start, and go on if they exist.
    pub(crate) async fn create(
        &self,
        user: &Access,
        (name, needed): (&str, TopicUse),
        asked: Result<NewTopic, Error>,
        feed: Option<Feed>,
        only_checks: bool,
    ) -> Result<Topic, Error> {
        check_name(name)?;
        let id = TopicId(random());
        self.change_topic(user, (name, needed), &|topics, groups| {
            topics.check_free(name)?;
            topics.check_distinct(name)?;
            if *user.caller() != Caller::Node {
                check_unreserved(name)?;
            }
            let NewTopic { partitions, settings, replicas } = asked.clone()?;
            let mut topic = topics.create((name, id), partitions, settings, groups)?;
            topic.created_ms = Some(self.now_ms());
            if self.stores_replicas() {
                topic.replicas = replicas;
            }
            if feed.is_some() {
                check_writable(name).and(topics.check_feed_count())?;
                topic.feed.clone_from(&feed);
            }
            // The state is at least as new as `topics`, and a later deletion makes the command fail.
            if self.is_being_deleted(name).map_err(|failure| of_topics(&failure))? {
                let text = format!(
                    "the deletion of the last topic '{name}' waits for a data group: try again, and see \
                     `synod cluster health`"
                );
                return Err(Error::new(ErrorCode::LEADER_NOT_AVAILABLE, text));
            }
            let command = (!only_checks).then(|| topics.store(&topic));
            Ok((topic, command))
        })
        .await
    }

    /// Whether topics store the replicas that clients ask for. The previous release would report others, and drop them when it
    /// replaces the settings.
    pub(crate) fn stores_replicas(&self) -> bool {
        self.0.meta.status().supports(Feature::ReportedSettings)
    }

    /// Replaces a topic by what `change` makes of it, given all topics and the data groups for new partitions.
    ///
    /// # Errors
    /// There is no such topic, `change` fails, the user may not manage it, or the cluster cannot do it now.
    pub async fn alter_topic(
        &self,
        user: &Access,
        name: &str,
        change: impl Fn(&Topic, &Topics, &[GroupId]) -> Result<Topic, Error> + Sync,
    ) -> Result<Topic, Error> {
        let alter = |topics: &Topics, groups: &[GroupId]| {
            let topic = change(topics.existing(name)?, topics, groups)?;
            let command = topics.store(&topic);
            Ok((topic, Some(command)))
        };
        self.change_topic(user, (name, TopicUse::Manage), &alter).await
    }

    /// Deletes a topic with its messages and offsets. With an `id`, only if it still is that topic.
    ///
    /// # Errors
    /// There is no such topic, the user lacks the right, or the cluster cannot do it now.
    pub async fn delete_topic(
        &self,
        user: &Access,
        name: &str,
        id: Option<TopicId>,
    ) -> Result<Topic, Error> {
        let delete = |topics: &Topics, _: &[GroupId]| {
            let topic = topics.by_name(name).filter(|topic| id.is_none_or(|id| id == topic.id));
            let topic = topic.ok_or_else(|| synod_kafka_rules::topics::unknown_topic(name))?;
            if !topic.is_ended_stream() && *user.caller() != Caller::Node {
                topic.check_no_stream()?;
            }
            topic.check_deletable(user.allows(&Need::Root))?;
            Ok((Topic::clone(topic), Some(topics.delete(topic))))
        };
        let topic = self.change_topic(user, (name, TopicUse::Manage), &delete).await?;
        self.await_deletion(name).await;
        Ok(topic)
    }

    /// Replaces the feed of a topic, unless that has changed since `before` was read. Returns whether it has the new feed now.
    ///
    /// # Errors
    /// The user may not manage the topic, or the cluster cannot do it now.
    pub async fn replace_feed(
        &self,
        user: &Access,
        before: &Topic,
        feed: Feed,
    ) -> Result<bool, Failure> {
        let decide = |_: &Reader| {
            let topics = self.topics()?;
            Ok(match topics.by_id(before.id) {
                Some(now) if now.feed == before.feed => Propose(
                    topics.store(&Topic { feed: Some(feed.clone()), ..Topic::clone(now) }),
                    true,
                ),
                now => Done(now.is_some_and(|it| it.feed.as_ref() == Some(&feed))),
            })
        };
        let user = user.in_group(self.running_service()?.group());
        user.update(&[Need::topic(&before.name, TopicUse::Manage)], FirstState::Confirmed, decide)
            .await
    }

    /// The data groups for new partitions: those with a majority that can be reached, or else all.
    async fn available_groups(&self) -> Result<Vec<GroupId>, Failure> {
        let all = self.stream_groups()?.data.clone();
        let routes = join_all(all.iter().map(|group| self.0.meta.route(*group))).await;
        let has_majority = |route: &GroupRoute| 2 * route.reachable.len() > route.hosts.len();
        let available =
            all.iter().zip(routes).filter(|(_, it)| it.as_ref().is_ok_and(has_majority));
        let available: Vec<GroupId> = available.map(|(group, _)| *group).collect();
        Ok(if available.is_empty() { all } else { available })
    }

    /// Decides from the current topics and data groups, and again if another change came first.
    pub(crate) async fn change_topic(
        &self,
        user: &Access,
        (name, needed): (&str, TopicUse),
        decide: &(dyn Fn(&Topics, &[GroupId]) -> Decision + Sync),
    ) -> Result<Topic, Error> {
        let failed = |failure| of_topics(&failure);
        let (user, needs) = (user.about(format!("topic={name:.249}")), [Need::topic(name, needed)]);
        user.require_all(&needs).await.map_err(failed)?;
        let user = user.in_group(self.begin().await.map_err(failed)?);
        // Members that were added get data groups of their own.
        self.0.meta.create_data_groups(&synod_kafka_rules::STREAMS, 0).await.map_err(failed)?;
        let groups = self.available_groups().await.map_err(failed)?;
        let _turn = self.0.changing.lock().await;
        let decide = |_: &Reader| {
            let topics = self.topics()?;
            let decided = decide(&topics, &groups);
            Ok(match decided {
                Ok((topic, Some(command))) => Propose(command, Ok((topic, Some(topics)))),
                unchanged => Done(unchanged.map(|(topic, _)| (topic, None))),
            })
        };
        let committed = user.update(&needs, FirstState::Confirmed, decide).await;
        let (topic, changed) = committed.map_err(failed)??;
        if let Some(topics) = changed {
            let quorum = user.copies().unwrap_or_default().majority();
            warn_of_new_shortfalls(topics.by_name(name).map(|it| &it.settings), &topic, quorum);
        }
        Ok(topic)
    }
}

fn warn_of_new_shortfalls(before: Option<&Settings>, topic: &Topic, quorum: usize) {
    let known: Vec<_> = before.into_iter().flat_map(|it| it.shortfalls(quorum)).collect();
    for text in topic.settings.shortfalls(quorum).filter(|it| !known.contains(it)) {
        warn!(topic = topic.name, "a setting of a topic has no effect: {text}");
    }
}
