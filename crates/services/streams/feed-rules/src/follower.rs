//! Turns the next changes of a source into an entry of a data group.

mod sweep;

pub use sweep::TopicKeys;

use crate::items::ItemChange;
use crate::messages::Reporter;
use crate::{Position, Source, split_source};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use synod_codec::checksum;
use synod_consensus::GroupId;
use synod_kafka_rules::feed::Stop;
use synod_kafka_rules::topics::Topic;
use synod_kafka_wire::records::{BatchBuilder, Codec, Sequence};
use synod_mvcc::{
    Compare, CompareOperator, CompareTarget, Cursor, Event, EventAndPrevious, IntentWrite,
    KeyRange, Messages, Part, Range, ReadError, Reader, Refusal, Revision,
};
use synod_partitions::{Batch, PartitionId};
use synod_table_rules::changes::{Boundary, History};
use synod_table_rules::{Hashes, StreamView, layout};

/// The size of the changes of one step, apart from a single larger one. Its batches stay below what consumers fetch by default.
pub const STEP_BYTES: usize = 512 << 10;

/// The message about an object or an item is about so many times as large as its record.
const NOTIFICATION_FACTOR: usize = 6;

/// The keys of one step of a snapshot, whose headers take about 60 bytes each.
const SNAPSHOT_KEYS_MAX: u64 = 4096;

/// Why a follower cannot take its next step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Interruption {
    /// The feed must stop.
    Stop(Stop),
    /// A new follower may succeed.
    Retry(String),
}

impl Interruption {
    /// [`Interruption::Retry`] with the text of an error.
    pub fn retry(error: impl ToString) -> Self {
        Self::Retry(error.to_string())
    }
}

impl From<ReadError> for Interruption {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Refused(Refusal::Compacted { .. }) => Self::Stop(Stop::Compacted),
            other => Self::retry(other),
        }
    }
}

impl From<synod_table_rules::Error> for Interruption {
    fn from(error: synod_table_rules::Error) -> Self {
        if error == synod_table_rules::Error::Compacted {
            Self::Stop(Stop::Compacted)
        } else {
            Self::retry(error)
        }
    }
}

/// What one follower connects. Only a table has several source groups.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Lane {
    /// The group whose history it reads.
    pub source: GroupId,
    /// The data group of the topic that it writes.
    pub target: GroupId,
}

/// Follows one lane of a feed.
#[derive(Clone, Debug)]
pub struct Follower {
    topic: Arc<Topic>,
    lane: Lane,
    source: Source,
    ranges: Vec<KeyRange>,
    /// The value of the position's key, once the last step has taken effect.
    stored: Option<Bytes>,
    /// Ahead of that by changes that need no message here.
    position: Position,
    is_saved: bool,
}

/// An entry of the data group. Unless it is known to have taken effect, its follower must be dropped.
#[derive(Debug)]
pub struct Step {
    /// The batches and the position.
    pub part: Part,
    /// The number of messages.
    pub messages: u64,
    /// The size of the batches.
    pub bytes: usize,
    /// Items have moved here from this group. Its lane must pass this revision first, so that the messages of an item stay in order.
    pub awaits: Option<(GroupId, Revision)>,
}

impl Follower {
    /// Continues from the value of [`Position::key`] in the data group.
    ///
    /// # Errors
    /// The topic has no feed, or an older one than the position.
    pub fn new(topic: Arc<Topic>, lane: Lane, stored: Option<Bytes>) -> Result<Self, Interruption> {
        let feed =
            topic.feed.as_ref().ok_or_else(|| Interruption::retry("the topic has no feed"))?;
        let position =
            match stored.clone().map(Position::decode).transpose().map_err(Interruption::retry)? {
                Some(it) if it.epoch > feed.start.epoch => {
                    return Err(Interruption::retry("the feed has a new start"));
                }
                Some(it) if it.epoch == feed.start.epoch => it,
                _ => Position::at(feed, lane.source),
            };
        let (source, _) = split_source(feed);
        let source = Source::parse(&feed.key_space, source).map_err(Interruption::Retry)?;
        let ranges = feed
            .table
            .as_ref()
            .map_or_else(|| source.ranges(), |it| vec![layout::items(it.id, Hashes::ALL).into()]);
        Ok(Self { topic, lane, ranges, source, stored, position, is_saved: true })
    }

    /// What it follows.
    #[must_use]
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// How far it has read.
    #[must_use]
    pub fn position(&self) -> &Position {
        &self.position
    }

    /// The revisions of a state that it has yet to read; `u64::MAX` during the snapshot.
    #[must_use]
    pub fn lag(&self, source: &Reader) -> u64 {
        let revisions =
            u64::try_from(source.revision().0 - self.position.revision().0).unwrap_or(0);
        if self.position.is_in_snapshot() { u64::MAX } else { revisions }
    }

    /// Compares a new follower with a state of the source that was confirmed after its position was read.
    ///
    /// # Errors
    /// That state does not continue the history that the feed has read.
    pub fn verify(&self, source: &Reader) -> Result<(), Interruption> {
        let (revision, stored) = (self.position.revision(), self.position.checksum);
        let found = checksum_at(source, revision)?;
        let last_read =
            if self.position.next.sub_revision > 0 { revision.next() } else { revision };
        if last_read > source.revision() || (found != stored && found != 0 && stored != 0) {
            return Err(Interruption::Stop(Stop::Replaced));
        }
        Ok(())
    }

    /// Reads the next changes. Returns an entry if they need messages, or if it `saves` and the stored position is behind.
    /// It gives up a [sweep](Follower::unswept) that has not ended.
    ///
    /// # Errors
    /// See [`Interruption`]. The follower must be dropped.
    pub fn step(
        &mut self,
        source: &Reader,
        now_ms: i64,
        saves: bool,
    ) -> Result<Option<Step>, Interruption> {
        if let Some(history) = self.history(source).filter(|_| !self.position.has_begun()) {
            self.position.next =
                Cursor::at(history.beginning()?.unwrap_or(source.revision().next()));
        }
        self.position.sweep = None;
        let before = self.position.clone();
        let (changes, boundary) = self.read(source)?;
        self.is_saved &= before == self.position;
        let mut step = self.appending(source, &changes, &before, now_ms)?;
        step.awaits = boundary.and_then(|it| it.received);
        let ends_snapshot = before.is_in_snapshot() && !self.position.is_in_snapshot();
        if self.is_saved || (step.messages == 0 && !saves && !ends_snapshot && boundary.is_none()) {
            return Ok(None);
        }
        self.saving(step, source).map(Some)
    }

    /// Adds the position to an entry.
    fn saving(&mut self, mut step: Step, source: &Reader) -> Result<Step, Interruption> {
        self.position.checksum = checksum_at(source, self.position.revision())?;
        let (key, value) = (Position::key(&self.topic, self.lane.source), self.position.encode());
        let target = self
            .stored
            .replace(value.clone())
            .map_or(CompareTarget::Version(0), CompareTarget::Value);
        step.part.conditions.push(Compare {
            range: KeyRange::single(key.clone()),
            operator: CompareOperator::Equal,
            target,
        });
        step.part.writes.push((key, IntentWrite::put(value)));
        self.is_saved = true;
        Ok(step)
    }

    fn history<'a>(&self, state: &'a Reader) -> Option<History<'a>> {
        Some(History {
            state,
            group: self.lane.source,
            table: self.topic.feed.as_ref()?.table.as_ref()?.id,
        })
    }

    fn read(
        &mut self,
        source: &Reader,
    ) -> Result<(Vec<EventAndPrevious>, Option<Boundary>), Interruption> {
        let has_objects = matches!(self.source, Source::Objects { .. });
        let bytes_max = if has_objects || self.history(source).is_some() {
            STEP_BYTES / NOTIFICATION_FACTOR
        } else {
            STEP_BYTES
        };
        let mut range = KeyRange {
            start: self.ranges[0].start.clone(),
            end: self.ranges[self.ranges.len() - 1].end.clone(),
        };
        let Some(next_key) = self.position.snapshot.take() else {
            if let Some(history) = self.history(source) {
                return Ok(history.read(&mut self.position.next, bytes_max)?);
            }
            let (changes, next) =
                source.events_in(range, self.position.next, (has_objects, bytes_max))?;
            self.position.next = next;
            return Ok((changes, None));
        };
        range.start = range.start.max(next_key);
        let wanted = Range {
            revision: Some(self.position.revision()),
            limit: SNAPSHOT_KEYS_MAX,
            ..Range::of(range)
        };
        let page = source.page(&wanted, bytes_max)?;
        self.position.snapshot = page
            .keys
            .last()
            .filter(|_| page.more)
            .map(|last| [&last.key[..], &[0]].concat().into());
        Ok((page.keys.into_iter().map(|found| (Event::Put(found), None)).collect(), None))
    }

    fn appending(
        &self,
        state: &Reader,
        changes: &[EventAndPrevious],
        from: &Position,
        now_ms: i64,
    ) -> Result<Step, Interruption> {
        let is_compacted = !changes.is_empty() && self.topic.settings.compacts();
        let reporter = Reporter {
            is_snapshot: from.is_in_snapshot(),
            is_compacted,
            ..self.reporter(state, now_ms)
        };
        let history = self.history(state).filter(|_| !changes.is_empty());
        let table = history.map(|it| it.table_at(from.revision())).transpose()?.flatten();
        let mut builders = BTreeMap::<_, BatchBuilder>::new();
        for change in changes
            .iter()
            .filter(|(event, _)| self.ranges.iter().any(|it| it.contains(event.key())))
        {
            let item = match (history, &table) {
                (None, _) => None,
                (Some(history), Some(table)) if history.owns(table, change.0.key()) => {
                    Some(ItemChange::of(history, table, change)?)
                }
                (Some(_), _) => continue,
            };
            let key =
                item.as_ref().map_or_else(|| reporter.key(change.0.key()), ItemChange::message_key);
            let (partition, group) = self.topic.partition_of(&key);
            if group == self.lane.target {
                reporter.report(key, change, item, |record| {
                    builders.entry(partition).or_default().push(record)
                })?;
            }
        }
        Step::of(builders, now_ms)
    }

    fn reporter<'a>(&'a self, state: &'a Reader, now_ms: i64) -> Reporter<'a> {
        let feed = self.topic.feed.as_ref().expect("a follower's topic has a feed");
        let (_, view) = split_source(feed);
        Reporter {
            source: &self.source,
            state,
            topic: &self.topic,
            cluster: feed.start.cluster,
            view: view.unwrap_or(StreamView::NewAndOldImages),
            epoch: self.position.epoch,
            is_snapshot: false,
            is_compacted: true,
            now_ms,
        }
    }
}

impl Step {
    fn of(
        builders: BTreeMap<PartitionId, BatchBuilder>,
        now_ms: i64,
    ) -> Result<Self, Interruption> {
        let mut step = Self { part: Part::default(), messages: 0, bytes: 0, awaits: None };
        for (partition, builder) in builders {
            let batch = Batch::stored(builder.finish(Codec::None, Sequence::NONE))
                .map_err(Interruption::retry)?;
            step.messages += u64::from(batch.records());
            step.bytes += batch.bytes().len();
            step.part.writes.push(Messages { partition, time_ms: now_ms, batch }.into_write());
        }
        Ok(step)
    }
}

/// See [`Position::checksum`].
fn checksum_at(source: &Reader, revision: Revision) -> Result<u32, ReadError> {
    if revision <= source.compact_revision() {
        return Ok(0);
    }
    let (changes, _) = source.events_in(KeyRange::all(), Cursor::at(revision), (false, 1))?;
    Ok(match changes.first().map(|it| &it.0).filter(|it| it.revision() == revision) {
        Some(Event::Put(put)) => checksum(&put.key).rotate_left(1) ^ checksum(&put.value),
        Some(Event::Delete { key, .. }) => checksum(key),
        None => 0,
    })
}
