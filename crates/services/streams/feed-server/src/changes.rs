//! Creates, stops and resumes feeds, on any node.

use crate::Feeds;
use crate::limits::{COMPACTION_WAIT, KEEP_HISTORY_DEFAULT, KEEP_HISTORY_MAX};
use crate::rights::require_source;
use crate::sources::lanes;
use futures::future::try_join_all;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Access, Channel, Failure, Feature, Refused};
use synod_auth::{Denied, Need, TableUse};
use synod_consensus::GroupId;
use synod_feed_rules::{Position, Source};
use synod_kafka_rules::Error;
use synod_kafka_rules::feed::{Feed, Start, State, Stop, TableStart};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::Topic;
use synod_kafka_server::error_of;
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{KeyRange, Refusal, Revision};
use synod_table_server::needs_for;
use synod_transaction::{Reason, Scan};
use tokio::time::timeout;

/// A new topic, and what a user asks it to follow.
#[derive(Debug)]
pub struct NewFeed {
    /// The name of the topic.
    pub topic: String,
    /// The number of its partitions.
    pub partitions: i32,
    /// Its settings, or what is wrong with them.
    pub settings: Result<Settings, Error>,
    /// See [`Feed::key_space`].
    pub key_space: String,
    /// See [`Feed::source`].
    pub source: String,
    /// See [`Feed::keep_history_ms`].
    pub keep_history: Option<Duration>,
}

/// Where a user asks a feed to begin.
#[expect(missing_debug_implementations, reason = "it has a password")]
pub struct WantedStart {
    /// See [`Start::has_snapshot`].
    pub has_snapshot: bool,
    /// See [`Start::revision`].
    pub revision: Option<Revision>,
    /// The user's name and password in a team's key space.
    pub login: Option<(String, String)>,
}

impl Feeds {
    /// Checks a new feed and its topic, and finds its start. The caller creates the topic with it.
    ///
    /// # Errors
    /// The source is invalid or missing, the user may not read it, its history lacks the start, or the topic would be refused.
    pub async fn define(
        &self,
        user: &Access,
        new: NewFeed,
        wanted: &WantedStart,
    ) -> Result<Feed, Error> {
        self.define_over(user, Some(user.channel()), new, wanted).await
    }

    /// Like [`Feeds::define`], for a user in whose name another caller acts. A node has no `channel`.
    ///
    /// # Errors
    /// As for that call.
    pub async fn define_over(
        &self,
        user: &Access,
        channel: Option<Channel>,
        new: NewFeed,
        wanted: &WantedStart,
    ) -> Result<Feed, Error> {
        let NewFeed { topic, partitions, settings, key_space, source, keep_history } = new;
        let keep_history = keep_history.unwrap_or(KEEP_HISTORY_DEFAULT);
        if keep_history > KEEP_HISTORY_MAX {
            return Err(invalid(format!(
                "a source keeps its history for at most {} hours",
                KEEP_HISTORY_MAX.as_secs() / 3600
            )));
        }
        let reader = self.open(user, channel, (&key_space, &source), wanted).await?;
        // Finding the start marks a table as followed, so every refusal comes before it.
        self.streams.check_new_feed(user, &topic, partitions, settings).await?;
        let (start, table) = self.start_of(reader.group(), (&key_space, &source), wanted).await?;
        let feed = Feed {
            start,
            table,
            user: name_of(user),
            source_user: name_of(&reader),
            channel: None,
            keep_history_ms: keep_history.as_secs() * 1000,
            state: State::Running,
            key_space,
            source,
        };
        Ok(self.with_channel(feed, channel))
    }

    /// Only a bucket has a policy that depends on the channel.
    fn with_channel(&self, feed: Feed, channel: Option<Channel>) -> Feed {
        let is_stored = feed.has_objects() && self.node.status().supports(Feature::FeedChannel);
        Feed { channel: channel.filter(|_| is_stored), ..feed }
    }

    /// Stops a feed, unless it has stopped already.
    ///
    /// # Errors
    /// The topic is no feed, the user may not manage it, or it stores a stream that works.
    pub async fn stop(&self, user: &Access, name: &str) -> Result<(), Error> {
        let (topic, feed) = self.existing(name).await?;
        // `UpdateTable` waits for a stream's last changes, so only this call can end one that is stuck, and free its table's history.
        if feed.state == State::Running {
            topic.check_no_stream()?;
        }
        let state = State::Stopped(feed.stop().unwrap_or(Stop::Requested));
        self.replace(user, &topic, Feed { state, ..feed }).await
    }

    /// Lets a feed run by the rights of `user`: from its position, or from a new start.
    ///
    /// # Errors
    /// As for a new feed. Without a new start, also if it would skip a change.
    pub async fn resume(
        &self,
        user: &Access,
        name: &str,
        wanted: &WantedStart,
    ) -> Result<(), Error> {
        let has_new_start = wanted.has_snapshot || wanted.revision.is_some();
        self.resume_at(user, name, wanted, has_new_start).await
    }

    /// Like [`Feeds::resume`], but without a snapshot or a revision, the feed accepts a gap and continues with the next change.
    ///
    /// # Errors
    /// As for a new feed.
    pub async fn restart(
        &self,
        user: &Access,
        name: &str,
        wanted: &WantedStart,
    ) -> Result<(), Error> {
        self.resume_at(user, name, wanted, true).await
    }

    async fn resume_at(
        &self,
        user: &Access,
        name: &str,
        wanted: &WantedStart,
        has_new_start: bool,
    ) -> Result<(), Error> {
        let (topic, mut feed) = self.existing(name).await?;
        topic.check_no_stream()?;
        let (source, channel) = (feed.source.as_str(), Some(user.channel()));
        let reader = self.open(user, channel, (&feed.key_space, source), wanted).await?;
        if !has_new_start {
            self.check_continues(&topic, &feed, reader.group()).await?;
        } else if feed.stop().is_some() {
            let (start, table) =
                self.start_of(reader.group(), (&feed.key_space, source), wanted).await?;
            let epoch = start.epoch.max(feed.start.epoch + 1);
            (feed.start, feed.table) = (Start { epoch, ..start }, table);
        } else {
            return Err(invalid(format!(
                "the feed of '{name}' runs, and a new start could skip or repeat changes: stop it first"
            )));
        }
        let resumed = Feed {
            user: name_of(user),
            source_user: name_of(&reader),
            state: State::Running,
            ..feed
        };
        self.replace(user, &topic, self.with_channel(resumed, channel)).await
    }

    /// The revision of the source up to which a topic has all changes; `None` for a table, during its snapshot, or if a data group does not respond.
    pub async fn revision(&self, topic: &Arc<Topic>) -> Option<Revision> {
        let positions = self
            .positions(topic, topic.feed.as_ref().filter(|it| it.table.is_none())?.start.group)
            .await?;
        positions.iter().map(|it| (!it.is_in_snapshot()).then(|| it.revision())).min()?
    }

    async fn positions(&self, topic: &Arc<Topic>, source: GroupId) -> Option<Vec<Position>> {
        let followers =
            try_join_all(lanes(topic, source).into_iter().map(|lane| self.follower(topic, lane)));
        Some(
            timeout(COMPACTION_WAIT, followers)
                .await
                .ok()?
                .ok()?
                .iter()
                .map(|it| it.position().clone())
                .collect(),
        )
    }

    async fn existing(&self, name: &str) -> Result<(Arc<Topic>, Feed), Error> {
        let topic = Arc::clone(
            self.streams.current_topics().await.map_err(|it| error_of(&it))?.existing(name)?,
        );
        let feed = topic
            .feed
            .clone()
            .ok_or_else(|| invalid(format!("the topic '{name}' is no change feed")))?;
        Ok((topic, feed))
    }

    async fn replace(&self, user: &Access, topic: &Topic, feed: Feed) -> Result<(), Error> {
        let is_replaced =
            self.streams.replace_feed(user, topic, feed).await.map_err(|it| error_of(&it))?;
        if is_replaced { Ok(()) } else { Err(unavailable("the feed has just changed")) }
    }

    /// Returns the user's access to the group of a source that it may read.
    async fn open(
        &self,
        user: &Access,
        channel: Option<Channel>,
        (key_space, text): (&str, &str),
        wanted: &WantedStart,
    ) -> Result<Access, Error> {
        let source = Source::parse(key_space, text).map_err(invalid)?;
        let refused = |failure| refusal((key_space, text), failure);
        if let Source::Table(name) = &source {
            self.tables
                .run(user, &needs_for(name, TableUse::Read), |it| it.describe(name))
                .await
                .map_err(of_table)?;
            return Ok(user.clone());
        }
        if let Source::Objects { bucket, .. } = &source {
            let missing = || invalid(format!("there is no bucket {bucket:?}: create it first"));
            let user =
                user.in_group(self.files.find().await.map_err(refused)?.ok_or_else(missing)?);
            user.linearize().await.map_err(refused)?;
            require_source(&user, channel, &source).await.map_err(refused)?;
            synod_files_rules::State(user.as_node().reader_now().map_err(refused)?)
                .bucket(bucket)
                .map_err(|_| missing())?;
            return Ok(user);
        }
        let user = logged_in(user, key_space, wanted).await.map_err(refused)?;
        // This node may have no replica of the key space.
        user.confirm_rights().await.map_err(refused)?;
        if !source.ranges().into_iter().all(|range| user.allows(&Need::Read(range))) {
            let why = user.refuse_with(if user.user().is_some() {
                Denied::NotPermitted
            } else {
                Denied::NoUser
            });
            return Err(refused(Failure::Refused(Refused::Denied(why))));
        }
        Ok(user)
    }

    /// The oldest and the newest revision at which a feed of a group can begin.
    async fn starts(&self, group: GroupId) -> Result<(Revision, Revision), Error> {
        let within = &self.node.in_group(group);
        let read_at = |revision| async move {
            match self
                .node
                .scan(within, Scan { range: KeyRange::single(vec![0].into()), revision })
                .await
            {
                Ok(Ok(page)) => Ok(page.revision.next()),
                Ok(Err(Reason::Refused(Refusal::Compacted { at }))) => Ok(at.next()),
                _ => Err(unavailable("the source does not respond")),
            }
        };
        Ok((read_at(Some(Revision::FIRST)).await?, read_at(None).await?))
    }

    /// The time in seconds. So the sequence numbers in messages keep rising when a feed replaces a deleted one, although the revisions
    /// of a new table or a restored bucket begin anew.
    fn new_epoch(&self) -> u64 {
        self.node.environment().clock.now_ms() / 1000
    }

    async fn start_of(
        &self,
        group: GroupId,
        (key_space, source): (&str, &str),
        wanted: &WantedStart,
    ) -> Result<(Start, Option<TableStart>), Error> {
        let Ok(Source::Table(name)) = Source::parse(key_space, source) else {
            return Ok((self.start(group, wanted).await?, None));
        };
        if wanted.revision.is_some() {
            return Err(invalid("a table has revisions in each of its groups: begin its feed now, or with a snapshot".into()));
        }
        self.tables
            .alter(&self.node, &name, &|it| {
                it.table.is_followed = true;
                Ok(())
            })
            .await
            .map_err(of_table)?;
        let snapshot = self.tables.snapshot(&name).await.map_err(of_table)?;
        let table = snapshot.table(&name).map_err(of_table)?;
        let revisions: Vec<_> =
            table.groups().into_iter().map(|it| (it, snapshot.revisions[&it].next())).collect();
        let (cluster, (group, revision)) = (self.node.identity().cluster_id, revisions[0]);
        Ok((
            Start {
                epoch: self.new_epoch(),
                cluster,
                group,
                revision,
                has_snapshot: wanted.has_snapshot,
            },
            Some(TableStart { id: table.id, revisions, series: None }),
        ))
    }

    async fn start(&self, group: GroupId, wanted: &WantedStart) -> Result<Start, Error> {
        let (oldest, next) = self.starts(group).await?;
        let asked = wanted.revision.unwrap_or(next);
        // The first revision is the empty key space.
        let revision = if asked == Revision::FIRST { asked.next() } else { asked };
        if revision < oldest {
            return Err(invalid(format!(
                "revision {} of the source is compacted: the oldest possible one is {}, or begin with a snapshot",
                asked.0, oldest.0
            )));
        }
        if revision > next {
            return Err(invalid(format!(
                "revision {} is in the future: the source's next one is {}",
                asked.0, next.0
            )));
        }
        Ok(Start {
            epoch: self.new_epoch(),
            cluster: self.node.identity().cluster_id,
            group,
            revision,
            has_snapshot: wanted.has_snapshot,
        })
    }

    async fn check_continues(
        &self,
        topic: &Arc<Topic>,
        feed: &Feed,
        group: GroupId,
    ) -> Result<(), Error> {
        let gap = |why: Stop, oldest: Revision| {
            // The history of a restored bucket begins with a write of each object.
            let would_repeat = why == Stop::Replaced && feed.has_objects();
            let other = (feed.table.is_none() && !would_repeat).then(|| {
                format!(", or with --from-revision {}, the oldest possible one", oldest.0)
            });
            invalid(format!(
                "the feed cannot continue without a gap: {why}. Resume it with --from-now{}. --snapshot instead writes all that exists again, \
                 as a topic needs that mirrors its source",
                other.unwrap_or_default()
            ))
        };
        let sources = match feed.table {
            Some(_) => self
                .table_of(feed)
                .map_err(of_table)?
                .ok_or_else(|| gap(Stop::Deleted, Revision(0)))?
                .groups(),
            None => [group].into(),
        };
        let is_same = feed.start.cluster == self.node.identity().cluster_id
            && sources.contains(&feed.start.group);
        for source in sources {
            let (oldest, _) = self.starts(source).await?;
            if !is_same || feed.stop() == Some(Stop::Replaced) {
                return Err(gap(Stop::Replaced, oldest));
            }
            let positions = self
                .positions(topic, source)
                .await
                .ok_or_else(|| unavailable("a data group of the topic does not respond"))?;
            if positions.iter().any(|it| it.has_begun() && it.revision().next() < oldest) {
                return Err(gap(Stop::Compacted, oldest));
            }
        }
        Ok(())
    }
}

async fn logged_in(
    user: &Access,
    key_space: &str,
    wanted: &WantedStart,
) -> Result<Access, Failure> {
    if key_space.is_empty() {
        return Ok(user.clone());
    }
    let within = user.in_key_space(key_space, None).await?;
    within.confirm_rights().await?;
    let Some((name, password)) = wanted.login.as_ref().filter(|_| within.checks_rights()) else {
        return Ok(within);
    };
    user.in_key_space(key_space, Some(&within.log_in(name, password).await?)).await
}

fn refusal((key_space, source): (&str, &str), failure: Failure) -> Error {
    let place = if key_space.is_empty() {
        String::new()
    } else {
        format!(" in the key space {:?}", format!("{key_space:.64}"))
    };
    let denied = |text| Error::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, text);
    match failure {
        Failure::Refused(Refused::Denied(Denied::NoUser)) => {
            denied(format!("a feed needs a user{place}: give --keyspace-user"))
        }
        Failure::Refused(Refused::Denied(why)) => denied(format!(
            "{why}: a feed needs the right to read all of {source:?}{place}, because it shows that to every reader of its topic"
        )),
        Failure::Refused(Refused::KeySpaces(why)) => {
            invalid(format!("cannot follow {source:?}{place}: {why}"))
        }
        _ => unavailable("the source does not respond"),
    }
}

fn of_table(error: synod_table_rules::Error) -> Error {
    match error {
        synod_table_rules::Error::Denied(text) => {
            Error::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, text)
        }
        error if error.is_transient() => unavailable("the table does not respond"),
        error => invalid(error.to_string()),
    }
}

fn name_of(user: &Access) -> String {
    user.user().unwrap_or_default().to_owned()
}

fn invalid(text: String) -> Error {
    Error::new(ErrorCode::INVALID_REQUEST, text)
}

fn unavailable(why: &str) -> Error {
    Error::new(ErrorCode::LEADER_NOT_AVAILABLE, format!("{why}: try again"))
}
