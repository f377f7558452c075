//! The topics of a cluster, and the decisions on creating, changing and deleting them.

use crate::Error;
use crate::deletions::Deletion;
use crate::feed::Feed;
use crate::limits::{FEEDS_MAX, PARTITIONS_MAX, TOPIC_NAME_BYTES_MAX};
use crate::replicas::Replicas;
use crate::service_keys::{RECORD_VERSION, counted, decode, delete, get, list, put, version};
use crate::settings::Settings;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use synod_auth::TABLE_STREAM_PREFIX;
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::GroupId;
use synod_kafka_wire::ErrorCode;
use synod_mvcc::{
    Command, Compare, CompareOperator, CompareTarget, KeyRange, KeyValue, ReadError, Reader,
    Revision,
};
use synod_partitions::{PartitionId, TopicId};

const PREFIX: &str = "t/";

/// Written with every change of a topic; its value is that topic's key.
const COUNTER: Bytes = Bytes::from_static(b"v/topics");

/// The topics in which Kafka keeps its own records. Here they stay empty.
const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// The name of Kafka's log of metadata, which is no topic.
const KAFKAS_LOG: &str = "__cluster_metadata";

/// The name under which a record has the quota among its settings. No client can use it, because it is none of Kafka's.
const QUOTA_SETTING: &str = "synod.quota.bytes";

/// A topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topic {
    /// Its name.
    pub name: String,
    /// Its id.
    pub id: TopicId,
    /// The data group of each partition.
    pub partitions: Vec<GroupId>,
    /// Its settings.
    pub settings: Settings,
    /// When it was created, in milliseconds since 1970; `None` if that was before cluster version 4.
    pub created_ms: Option<i64>,
    /// What writes its messages, if clients do not. Needs `created_ms`.
    pub feed: Option<Feed>,
    /// The size from which it refuses messages. Only administrators change it.
    pub quota_bytes: Option<u64>,
    /// The replicas that clients have asked for. They are only reported.
    pub replicas: Replicas,
}

impl Topic {
    /// Whether it keeps the last records of a table's stream that has ended.
    #[must_use]
    pub fn is_ended_stream(&self) -> bool {
        let has_stopped = self.feed.as_ref().is_some_and(|feed| feed.stop().is_some());
        has_stopped && self.name.starts_with(TABLE_STREAM_PREFIX)
    }

    /// A partition, by the number that a client has sent, and its group.
    #[must_use]
    pub fn partition(&self, index: i32) -> Option<(PartitionId, GroupId)> {
        let index = u32::try_from(index).ok()?;
        Some((PartitionId { topic: self.id, index }, *self.partitions.get(index as usize)?))
    }

    /// Refuses the messages of clients for a topic that takes none.
    ///
    /// # Errors
    /// It is internal, or a feed.
    pub fn check_producible(&self) -> Result<(), Error> {
        if self.feed.is_some() {
            let text = format!(
                "the topic '{}' is a change feed, which takes no other messages: write to its source",
                self.name
            );
            return Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text));
        }
        check_writable(&self.name)
    }

    /// Refuses further messages if the topic has `used_bytes`, and they reach its quota.
    ///
    /// # Errors
    /// The text says how to get space.
    pub fn check_quota(&self, used_bytes: u64) -> Result<(), Error> {
        let Some(quota_bytes) = self.quota_bytes.filter(|quota| used_bytes >= *quota) else {
            return Ok(());
        };
        let text = format!(
            "the topic '{}' has reached its quota of {quota_bytes} bytes: delete messages, shorten its retention, or raise \
             the quota with `synod topic quota TOPIC SIZE`",
            self.name
        );
        Err(Error::new(ErrorCode::POLICY_VIOLATION, text))
    }

    /// Refuses the deletion by a user who could then create the topic again without its quota.
    ///
    /// # Errors
    /// It has a quota, and the user is no administrator.
    pub fn check_deletable(&self, is_administrator: bool) -> Result<(), Error> {
        if self.quota_bytes.is_none() || is_administrator {
            return Ok(());
        }
        let text = format!(
            "the topic '{}' has a quota, so only an administrator can delete it: ask one to delete it, or to remove the quota",
            self.name
        );
        Err(Error::new(ErrorCode::CLUSTER_AUTHORIZATION_FAILED, text))
    }

    /// Like [`Topic::partition`].
    ///
    /// # Errors
    /// There is no such partition.
    pub fn existing_partition(&self, index: i64) -> Result<(PartitionId, GroupId), Error> {
        index.try_into().ok().and_then(|index| self.partition(index)).ok_or_else(|| {
            let text = format!("the topic '{}' has no partition {index}", self.name);
            Error::new(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, text)
        })
    }

    /// The partition that Java's producer chooses for a key, and its group.
    #[must_use]
    pub fn partition_of(&self, key: &[u8]) -> (PartitionId, GroupId) {
        let count = self.partitions.len().try_into().expect("the partitions are limited");
        self.partition(synod_kafka_wire::partition_of(key, count)).expect("it is below the count")
    }

    /// Compares that hold while its name belongs to this topic: its record begins with the id.
    pub(crate) fn exists(&self) -> [Compare; 2] {
        [(CompareOperator::Greater, &[][..]), (CompareOperator::Less, &[u8::MAX; 8])].map(
            |(operator, rest)| {
                let target =
                    CompareTarget::Value([&[RECORD_VERSION], &self.id.0[..], rest].concat().into());
                Compare { range: KeyRange::single(key(self)), operator, target }
            },
        )
    }

    fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(RECORD_VERSION).raw(&self.id.0).varint(self.partitions.len() as u64);
        self.partitions.iter().for_each(|group| _ = out.varint(group.0));
        let mut settings = self.settings.0.clone();
        if let Some(quota_bytes) = self.quota_bytes {
            settings.insert(QUOTA_SETTING.to_owned(), quota_bytes.to_string());
        }
        self.replicas.write(&mut settings);
        out.varint(settings.len() as u64);
        settings.iter().for_each(|(name, value)| _ = out.string(name).string(value));
        if let Some(created_ms) = self.created_ms {
            out.signed(created_ms);
            self.feed.iter().for_each(|feed| feed.write(&mut out));
        }
        out.into_bytes()
    }

    fn decode(found: &KeyValue) -> Result<Self, ReadError> {
        let name = String::from_utf8_lossy(&found.key[PREFIX.len()..]).into_owned();
        decode(found, |input| Self::read(name, input))
    }

    fn read(name: String, input: &mut Fields) -> Result<Self, DecodeError> {
        let id = TopicId(input.take(16)?.as_ref().try_into().expect("16 bytes were taken"));
        let mut topic = Self {
            name,
            id,
            partitions: Vec::new(),
            settings: Settings::default(),
            created_ms: None,
            feed: None,
            quota_bytes: None,
            replicas: Replicas::default(),
        };
        for _ in 0..input.count("partitions")? {
            topic.partitions.push(GroupId(input.varint()?));
        }
        for _ in 0..input.count("settings")? {
            topic.settings.0.insert(input.string()?, input.string()?);
        }
        if let Some(text) = topic.settings.0.remove(QUOTA_SETTING) {
            let quota_bytes = text.parse().map_err(|_| DecodeError::Invalid("a topic's quota"))?;
            topic.quota_bytes = Some(quota_bytes);
        }
        topic.replicas = Replicas::take(&mut topic.settings.0)?;
        topic.created_ms = (input.remaining() > 0).then(|| input.signed()).transpose()?;
        topic.feed = (input.remaining() > 0).then(|| Feed::read(input)).transpose()?;
        Ok(topic)
    }
}

/// All topics, as of one state of the service group.
#[derive(Clone, Debug, Default)]
pub struct Topics {
    version: i64,
    by_name: BTreeMap<Arc<str>, Arc<Topic>>,
    by_id: BTreeMap<TopicId, Arc<Topic>>,
    created_at: BTreeMap<TopicId, Revision>,
    changed_at: BTreeMap<TopicId, Revision>,
}

impl Topics {
    /// The topics in a state of the service group.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn read(state: &Reader) -> Result<Self, ReadError> {
        let mut topics =
            Self { version: version(get(state, COUNTER)?.as_ref()), ..Self::default() };
        list(state, PREFIX)?.iter().try_for_each(|found| topics.insert(found))?;
        Ok(topics)
    }

    /// The same for a newer state; `None` if they are still these. After one change, it reads one record.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn changed(&self, state: &Reader) -> Result<Option<Self>, ReadError> {
        let counter = get(state, COUNTER)?;
        if version(counter.as_ref()) == self.version {
            return Ok(None);
        }
        let Some(counter) = counter.filter(|it| it.version == self.version + 1) else {
            return Self::read(state).map(Some);
        };
        let mut topics = Self { version: counter.version, ..self.clone() };
        let name = String::from_utf8_lossy(counter.value.get(PREFIX.len()..).unwrap_or_default());
        if let Some(before) = topics.by_name.remove(&*name) {
            topics.by_id.remove(&before.id);
            topics.created_at.remove(&before.id);
            topics.changed_at.remove(&before.id);
        }
        get(state, counter.value.clone())?.iter().try_for_each(|found| topics.insert(found))?;
        Ok(Some(topics))
    }

    fn insert(&mut self, found: &KeyValue) -> Result<(), ReadError> {
        let topic = Arc::new(Topic::decode(found)?);
        self.by_name.insert(topic.name.as_str().into(), Arc::clone(&topic));
        self.created_at.insert(topic.id, found.create_revision);
        self.changed_at.insert(topic.id, found.mod_revision);
        self.by_id.insert(topic.id, topic);
        Ok(())
    }

    /// Rises with every change of a topic.
    #[must_use]
    pub fn version(&self) -> i64 {
        self.version
    }

    /// The topic with this name.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_name.get(name)
    }

    /// The topic with this id.
    #[must_use]
    pub fn by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    /// The revision of the service group that created the topic with this id.
    pub(crate) fn created_at(&self, id: TopicId) -> Option<Revision> {
        self.created_at.get(&id).copied()
    }

    /// The revision of the service group that last changed the topic with this id.
    pub(crate) fn changed_at(&self, id: TopicId) -> Option<Revision> {
        self.changed_at.get(&id).copied()
    }

    /// All of them, by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values()
    }

    /// Those whose names begin with `prefix`, by name.
    pub fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = &Arc<Topic>> {
        let from_prefix = self.by_name.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        from_prefix.map(|(_, topic)| topic).take_while(move |topic| topic.name.starts_with(prefix))
    }

    /// The topic with this name.
    ///
    /// # Errors
    /// There is none.
    pub fn existing(&self, name: &str) -> Result<&Arc<Topic>, Error> {
        self.by_name(name).ok_or_else(|| unknown_topic(name))
    }

    /// The topics that are feeds.
    pub fn feeds(&self) -> impl Iterator<Item = (&Arc<Topic>, &Feed)> {
        self.iter().filter_map(|topic| Some((topic, topic.feed.as_ref()?)))
    }

    /// The number of feeds that count towards [`FEEDS_MAX`].
    #[must_use]
    pub fn feed_count(&self) -> usize {
        self.feeds().filter(|(topic, _)| !topic.is_ended_stream()).count()
    }

    /// Refuses another feed if there are too many.
    ///
    /// # Errors
    /// The text has the limit.
    pub fn check_feed_count(&self) -> Result<(), Error> {
        if self.feed_count() < FEEDS_MAX {
            return Ok(());
        }
        let text = format!(
            "a cluster has at most {FEEDS_MAX} feeds: let one feed follow a shorter prefix"
        );
        Err(Error::new(ErrorCode::INVALID_REQUEST, text))
    }

    /// Refuses a name that no new topic can have.
    ///
    /// # Errors
    /// It is invalid, reserved or taken.
    pub fn check_free(&self, name: &str) -> Result<(), Error> {
        check_name(name)?;
        if name == KAFKAS_LOG {
            let text = format!("Creation of internal topic {name} is prohibited.");
            return Err(Error::new(ErrorCode::INVALID_REQUEST, text));
        }
        if self.by_name(name).is_some() {
            return Err(Error::new(
                ErrorCode::TOPIC_ALREADY_EXISTS,
                format!("Topic '{name}' already exists."),
            ));
        }
        Ok(())
    }

    /// Refuses a name that differs from a topic's only in `.` and `_`, as Kafka does: monitoring systems confuse the two.
    ///
    /// # Errors
    /// The text names that topic.
    pub fn check_distinct(&self, name: &str) -> Result<(), Error> {
        let unified = |byte| if byte == b'.' { b'_' } else { byte };
        let collides = |other: &str| other.bytes().map(unified).eq(name.bytes().map(unified));
        let Some(other) = self.iter().find(|it| collides(&it.name)) else { return Ok(()) };
        let text = format!("Topic '{name}' collides with existing topic: {}", other.name);
        Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text))
    }

    /// A new topic, with its partitions in the data groups `groups`.
    ///
    /// # Errors
    /// The name is invalid or taken, or the number of partitions is not allowed.
    pub fn create(
        &self,
        (name, id): (&str, TopicId),
        partitions: i32,
        settings: Settings,
        groups: &[GroupId],
    ) -> Result<Topic, Error> {
        self.check_free(name)?;
        self.grow(
            &Topic {
                name: name.to_owned(),
                id,
                partitions: Vec::new(),
                settings,
                created_ms: None,
                feed: None,
                quota_bytes: None,
                replicas: Replicas::default(),
            },
            partitions,
            groups,
        )
    }

    /// The topic with `count` partitions. Each new one goes to the group that has the fewest of this topic, and among
    /// those to the one with the fewest of all.
    ///
    /// # Errors
    /// That is no increase, or too many.
    pub fn grow(&self, topic: &Topic, count: i32, groups: &[GroupId]) -> Result<Topic, Error> {
        let invalid = |text: String| Error::new(ErrorCode::INVALID_PARTITIONS, text);
        let (name, has) = (&topic.name, topic.partitions.len());
        if topic.feed.is_some() {
            return Err(invalid(format!(
                "'{name}' is a change feed, whose keys must stay in their partitions: create another one"
            )));
        }
        let added = usize::try_from(count).unwrap_or(0).saturating_sub(has);
        if added == 0 {
            return Err(invalid(format!(
                "'{name}' cannot have {count} partitions: it needs more than {has}"
            )));
        }
        let all = || self.iter().flat_map(|topic| &topic.partitions);
        if all().count() + added > PARTITIONS_MAX {
            return Err(invalid(format!(
                "all topics together can have at most {PARTITIONS_MAX} partitions"
            )));
        }
        let load_of = |group: &GroupId| {
            let own = topic.partitions.iter().filter(|it| *it == group).count();
            (own, all().filter(|it| *it == group).count(), *group)
        };
        let (mut loads, mut grown): (Vec<_>, _) =
            (groups.iter().map(load_of).collect(), topic.clone());
        for _ in 0..added {
            let no_group = || {
                Error::new(ErrorCode::LEADER_NOT_AVAILABLE, "there is no data group yet: try again")
            };
            let (own, total, group) = loads.iter_mut().min().ok_or_else(no_group)?;
            (*own, *total) = (*own + 1, *total + 1);
            grown.partitions.push(*group);
        }
        Ok(grown)
    }

    /// The command that stores a topic, unless any topic has changed since this state.
    #[must_use]
    pub fn store(&self, topic: &Topic) -> Command {
        counted(COUNTER, self.version, key(topic), [put(key(topic), topic.encode())])
    }

    /// The same for deleting it. Its [`Deletion`]s begin.
    #[must_use]
    pub fn delete(&self, topic: &Topic) -> Command {
        let changes = [delete(key(topic))].into_iter().chain(Deletion::begin(topic));
        counted(COUNTER, self.version, key(topic), changes)
    }
}

fn key(topic: &Topic) -> Bytes {
    format!("{PREFIX}{}", topic.name).into()
}

/// The error for a topic that does not exist.
#[must_use]
pub fn unknown_topic(name: &str) -> Error {
    Error::new(
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        format!("The topic '{name:.249}' does not exist."),
    )
}

/// Whether Kafka has a topic of this name for itself. Subscriptions by pattern and lists leave those out.
#[must_use]
pub fn is_internal(name: &str) -> bool {
    INTERNAL.contains(&name)
}

/// Refuses to append to an internal topic, or to delete its messages.
///
/// # Errors
/// It is one.
pub fn check_writable(name: &str) -> Result<(), Error> {
    if is_internal(name) {
        let text = format!(
            "'{name}' is the name of an internal topic of Kafka's: clients cannot change its messages"
        );
        return Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text));
    }
    Ok(())
}

/// Refuses a name that Kafka would refuse.
///
/// # Errors
/// The text says what is allowed.
pub fn check_name(name: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if name.len() <= TOPIC_NAME_BYTES_MAX
        && name.bytes().all(is_allowed)
        && !["", ".", ".."].contains(&name)
    {
        return Ok(());
    }
    let text = format!(
        "'{name:.64}' cannot be the name of a topic: use 1 to {TOPIC_NAME_BYTES_MAX} ASCII letters, digits, '.', '_' and '-', \
         but not '.' or '..'"
    );
    Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text))
}
