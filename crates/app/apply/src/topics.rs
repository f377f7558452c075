//! Compares declared topics and feeds with those that exist.

use crate::task::Task;
use crate::{Attempt, Error};
use std::num::NonZeroU16;
use synod_access::{Access, Context};
use synod_auth::{Caller, ROOT};
use synod_declaration::{self as declared, Name, Spanned, TopicConfig};
use synod_feed_rules::Source;
use synod_feed_server::{NewFeed, WantedStart};
use synod_kafka_rules::feed::{Feed, check_unreserved};
use synod_kafka_rules::limits::{FEEDS_MAX, PARTITIONS_MAX};
use synod_kafka_rules::settings::Settings;
use synod_kafka_rules::topics::{Topic, Topics, check_writable};

/// A declared topic or feed.
#[derive(Clone, Copy)]
struct Wanted<'a> {
    name: &'a Name,
    partitions: Option<NonZeroU16>,
    config: Option<&'a Spanned<TopicConfig>>,
    feed: Option<&'a declared::Feed>,
}

/// Plans topics one after the other, because names and limits concern all of them.
struct Planner<'a, 'b> {
    attempt: Attempt<'a>,
    existing: &'b Topics,
    /// The counts include what is planned.
    partitions: usize,
    feeds: usize,
    new_names: Vec<&'a str>,
}

/// Returns the tasks of the topics, and those of the feeds.
pub(crate) async fn plan(attempt: Attempt<'_>) -> Result<(Vec<Task<'_>>, Vec<Task<'_>>), Error> {
    let resources = &attempt.declaration.resources;
    let (mut topics, mut feeds) = (Vec::new(), Vec::new());
    if resources.topics.is_empty() && resources.feeds.is_empty() {
        return Ok((topics, feeds));
    }
    let existing = attempt.services.streams.current_topics().await?;
    let mut planner = Planner::new(attempt, &existing);
    for declared::Topic { name, partitions, config } in &resources.topics {
        let wanted = Wanted { name, partitions: *partitions, config: config.as_ref(), feed: None };
        topics.push(planner.plan(wanted)?);
    }
    for feed in &resources.feeds {
        let declared::Feed { name, partitions, config, .. } = feed;
        let config = config.as_ref();
        feeds.push(planner.plan(Wanted {
            name,
            partitions: *partitions,
            config,
            feed: Some(feed),
        })?);
        if existing.by_name(name.get_ref()).is_none() {
            let checked = check_source(attempt, &feed.source).await;
            checked.map_err(|error| error.at(attempt.declaration, name))?;
        }
    }
    Ok((topics, feeds))
}

impl<'a, 'b> Planner<'a, 'b> {
    fn new(attempt: Attempt<'a>, existing: &'b Topics) -> Self {
        let partitions = existing.iter().map(|topic| topic.partitions.len()).sum();
        Self { attempt, existing, partitions, feeds: existing.feed_count(), new_names: Vec::new() }
    }

    fn plan(&mut self, wanted: Wanted<'a>) -> Result<Task<'a>, Error> {
        let declaration = self.attempt.declaration;
        let found = self.existing.by_name(wanted.name.get_ref());
        let mut settings = found.map(|topic| topic.settings.clone()).unwrap_or_default();
        let mut changes = Vec::new();
        if let Some(config) = wanted.config {
            let configured = configure(&mut settings, config.get_ref());
            changes = configured.map_err(|error| Error::from(error).at(declaration, config))?;
        }
        let task = match found {
            Some(found) => self.plan_change(wanted, found, changes),
            None => self.plan_creation(wanted, settings),
        };
        task.map_err(|error| error.at(declaration, wanted.name))
    }

    fn plan_creation(&mut self, wanted: Wanted<'a>, settings: Settings) -> Result<Task<'a>, Error> {
        let attempt = self.attempt;
        let (streams, name) = (&attempt.services.streams, wanted.name.get_ref());
        self.reserve_name(name)?;
        let partitions = wanted.partition_count().unwrap_or(streams.options().num_partitions);
        self.reserve_partitions(partitions.unsigned_abs() as usize)?;
        if wanted.feed.is_some() {
            self.reserve_feed()?;
        }
        let mut task = wanted.task();
        task.create(async move {
            let feed = match wanted.feed {
                Some(feed) => Some(define(attempt, feed, partitions, &settings).await?),
                None => None,
            };
            streams.create_topic(attempt.caller, name, partitions, Ok(settings), feed).await?;
            Ok(())
        });
        Ok(task)
    }

    /// `changes` describes the settings that differ.
    fn plan_change(
        &mut self,
        wanted: Wanted<'a>,
        found: &Topic,
        mut changes: Vec<String>,
    ) -> Result<Task<'a>, Error> {
        found.check_no_stream()?;
        check_same_source(wanted, found)?;
        let added = added_partitions(wanted, found)?;
        if added > 0 {
            self.reserve_partitions(added)?;
            changes.push(format!("{} partitions", found.partitions.len() + added));
        }
        let mut task = wanted.task();
        if !changes.is_empty() {
            task.change(changes, alter(self.attempt, wanted));
        }
        Ok(task)
    }

    fn reserve_name(&mut self, name: &'a str) -> Result<(), Error> {
        self.existing.check_free(name)?;
        self.existing.check_distinct(name)?;
        check_writable(name)?;
        check_unreserved(name)?;
        let collides = |other: &&&str| other.replace('.', "_") == name.replace('.', "_");
        if let Some(other) = self.new_names.iter().find(collides) {
            let text = format!("{name} and {other} differ only in `.` and `_`: rename one");
            return Err(Error::refused(text));
        }
        self.new_names.push(name);
        Ok(())
    }

    fn reserve_partitions(&mut self, count: usize) -> Result<(), Error> {
        self.partitions += count;
        if self.partitions > PARTITIONS_MAX {
            let text = format!("all topics together can have at most {PARTITIONS_MAX} partitions");
            return Err(Error::refused(text));
        }
        Ok(())
    }

    fn reserve_feed(&mut self) -> Result<(), Error> {
        self.feeds += 1;
        if self.feeds > FEEDS_MAX {
            return Err(Error::refused(format!("a cluster has at most {FEEDS_MAX} feeds")));
        }
        Ok(())
    }
}

impl<'a> Wanted<'a> {
    fn task(self) -> Task<'a> {
        Task::of(if self.feed.is_some() { "feed" } else { "topic" }, self.name)
    }

    fn partition_count(self) -> Option<i32> {
        self.partitions.map(|count| count.get().into())
    }
}

/// Sets the declared settings, and returns those that have changed.
fn configure(
    settings: &mut Settings,
    config: &TopicConfig,
) -> Result<Vec<String>, synod_kafka_rules::Error> {
    let mut changes = Vec::new();
    for (name, value) in &config.0 {
        let before = settings.clone();
        settings.set(name, Some(value))?;
        if *settings != before {
            changes.push(format!("{name}={value}"));
        }
    }
    settings.check()?;
    Ok(changes)
}

fn check_same_source(wanted: Wanted<'_>, found: &Topic) -> Result<(), Error> {
    let source = wanted.feed.map(|feed| feed.source.as_str());
    let existing = match &found.feed {
        None if source.is_none() => return Ok(()),
        None => "a topic without a source".to_owned(),
        Some(feed) if !feed.key_space.is_empty() => "a feed of a team's key space".to_owned(),
        Some(feed) if source == Some(&feed.source) => return Ok(()),
        Some(feed) => format!("a feed of {:?}", feed.source),
    };
    Err(Error::refused(format!(
        "{} exists as {existing}, and that cannot change: declare it so, or with another name",
        found.name
    )))
}

fn added_partitions(wanted: Wanted<'_>, found: &Topic) -> Result<usize, Error> {
    let has = found.partitions.len();
    let count = wanted.partitions.map_or(has, |count| count.get().into());
    let obstacle = if count < has {
        "a topic cannot lose any"
    } else if count > has && found.feed.is_some() {
        "the keys of a feed must stay in theirs"
    } else {
        return Ok(count - has);
    };
    let text = format!("{} has {has} partitions, and {obstacle}: declare {has}", found.name);
    Err(Error::refused(text))
}

async fn alter(attempt: Attempt<'_>, wanted: Wanted<'_>) -> Result<(), Error> {
    let streams = &attempt.services.streams;
    let altering =
        streams.alter_topic(attempt.caller, wanted.name.get_ref(), |topic, all, groups| {
            let mut topic = topic.clone();
            if let Some(config) = wanted.config {
                configure(&mut topic.settings, config.get_ref())?;
            }
            match wanted.partition_count() {
                Some(count) if count.unsigned_abs() as usize > topic.partitions.len() => {
                    all.grow(&topic, count, groups)
                }
                _ => Ok(topic),
            }
        });
    altering.await?;
    Ok(())
}

/// Refuses a source that is invalid, or neither exists nor is declared.
async fn check_source(attempt: Attempt<'_>, source: &str) -> Result<(), Error> {
    let Attempt { services, caller, declaration } = attempt;
    let resources = &declaration.resources;
    let is_there = match Source::parse("", source).map_err(Error::refused)? {
        Source::Keys(_) if source.contains("://") => {
            return Err(Error::refused(format!(
                "the source {source} begins with neither table:// nor s3://: correct it, or run `synod topic create --follow` if it is a prefix of keys"
            )));
        }
        Source::Keys(_) | Source::Znodes(_) => true,
        Source::Table(name) => {
            resources.tables.iter().any(|table| *table.name.get_ref() == name)
                || services.tables.list(caller).await?.iter().any(|entry| entry.table.name == name)
        }
        Source::Objects { bucket: name, .. } => {
            resources.buckets.iter().any(|bucket| *bucket.name.get_ref() == name)
                || services.files.buckets(caller).await?.iter().any(|bucket| bucket.name == name)
        }
    };
    if is_there {
        return Ok(());
    }
    Err(Error::refused(format!("the source {source} does not exist: declare it in this file")))
}

async fn define(
    attempt: Attempt<'_>,
    feed: &declared::Feed,
    partitions: i32,
    settings: &Settings,
) -> Result<Feed, Error> {
    let new = NewFeed {
        topic: feed.name.get_ref().clone(),
        partitions,
        settings: Ok(settings.clone()),
        key_space: String::new(),
        source: feed.source.clone(),
        keep_history: None,
    };
    let start = WantedStart { has_snapshot: feed.snapshot, revision: None, login: None };
    let is_client = *attempt.caller.caller() != Caller::Node;
    let channel = is_client.then(|| attempt.caller.channel());
    Ok(attempt.services.feeds.define_over(&user_of_feeds(attempt), channel, new, &start).await?)
}

/// A feed runs by the rights of its creator, and one without a user would stop once authentication is enabled. Callers without a user
/// may do everything: they are the node itself, or clients of a cluster without authentication.
fn user_of_feeds(Attempt { services, caller, .. }: Attempt<'_>) -> Access {
    if caller.user().is_some() {
        return caller.clone();
    }
    let root = Caller::User(ROOT.into(), None);
    services.access_control.on_behalf_of(Context::new(caller.group()), root)
}
