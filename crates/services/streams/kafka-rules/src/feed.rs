//! What the record of a topic says of its change feed. `synod-feed-rules` has the feed's steps.

use crate::Error;
use crate::topics::Topic;
use std::fmt;
use synod_auth::{Channel, TABLE_STREAM_PREFIX};
use synod_codec::{DecodeError, Reader as Fields, Writer};
use synod_consensus::GroupId;
use synod_kafka_wire::ErrorCode;
use synod_mvcc::Revision;

/// What the source of a table's feed begins with.
pub const TABLE_SCHEME: &str = "table://";

/// What the source of a bucket's feed begins with.
pub const OBJECTS_SCHEME: &str = "s3://";

/// A change feed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Feed {
    /// A team's key space; empty for the default one, znodes and files.
    pub key_space: String,
    /// A prefix of keys, `zk:/PATH`, `s3://BUCKET/PREFIX` or `table://NAME`.
    pub source: String,
    /// Where in the source's history it begins.
    pub start: Start,
    /// The user who needs the right to the topic; empty for none.
    pub user: String,
    /// The user who needs the right to the source. It differs only in a team's key space.
    pub source_user: String,
    /// How that user has reached the cluster, for the policy of a bucket. `None` for other sources, and if a node has created the feed,
    /// or a cluster before version 6.
    pub channel: Option<Channel>,
    /// For how long it may hold back the compaction of its source.
    pub keep_history_ms: u64,
    /// Whether it runs.
    pub state: State,
    /// For a table, this takes the place of the start's group and revision.
    pub table: Option<TableStart>,
}

/// A place in the histories of a table's groups.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableStart {
    /// The id of the table.
    pub id: u64,
    /// The first change in each group that it had then. Later groups are followed from when they get a part in it.
    pub revisions: Vec<(GroupId, Revision)>,
    /// For a stream from cluster version 6 on: the leading digits of its sequence numbers.
    pub series: Option<u64>,
}

/// A place in the history of a source. A restore or a recovery of the cluster begins another history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Start {
    /// Rises whenever the feed gets a new start, which makes the stored positions void. The sequence numbers in messages begin with it.
    pub epoch: u64,
    /// The id of the cluster.
    pub cluster: u64,
    /// The group that has the source. For a table, the one in which the feed last fell behind.
    pub group: GroupId,
    /// The revision of the first change.
    pub revision: Revision,
    /// Whether a snapshot of the revision before it comes first.
    pub has_snapshot: bool,
}

/// See [`Feed::state`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    /// It writes the changes as they happen.
    Running,
    /// It runs, but has held back a compaction since this time, in milliseconds since 1970.
    Behind(u64),
    /// It writes nothing, and its source keeps no history for it.
    Stopped(Stop),
}

/// Why a feed has stopped. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stop {
    /// A user has asked for that.
    Requested = 2,
    /// Its user has lost a right.
    Denied,
    /// It has held back a compaction for as long as it may.
    Overdue,
    /// Its next change is compacted.
    Compacted,
    /// The source has another history than the one that it has followed.
    Replaced,
    /// The source's group is gone.
    Deleted,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Requested => "a user has stopped it",
            Self::Denied => {
                "its user lacks the right to read the source or to write the topic, or was deleted"
            }
            Self::Overdue => "it was behind for longer than the source keeps its history",
            Self::Compacted => "changes that it had not read are compacted",
            Self::Replaced => {
                "the source was restored or recovered, so its history does not continue"
            }
            Self::Deleted => "its key space or table was deleted",
        })
    }
}

impl Feed {
    /// Why it has stopped, if it has.
    #[must_use]
    pub fn stop(&self) -> Option<Stop> {
        if let State::Stopped(why) = self.state { Some(why) } else { None }
    }

    /// Whether its messages depend on the topic's `cleanup.policy`: deleted objects and items get tombstones only in a compacted topic.
    #[must_use]
    pub fn depends_on_compaction(&self) -> bool {
        self.has_objects() || self.table.is_some()
    }

    /// Whether it follows a bucket.
    #[must_use]
    pub fn has_objects(&self) -> bool {
        self.key_space.is_empty() && self.source.starts_with(OBJECTS_SCHEME)
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        let Start { epoch, cluster, group, revision, has_snapshot } = self.start;
        out.string(&self.key_space).string(&self.source);
        out.varint(epoch).u64(cluster).varint(group.0).signed(revision.0).bool(has_snapshot);
        out.string(&self.user).string(&self.source_user).varint(self.keep_history_ms);
        match self.state {
            State::Running => out.u8(0),
            State::Behind(since_ms) => out.u8(1).varint(since_ms),
            State::Stopped(why) => out.u8(why as u8),
        };
        if let Some(TableStart { id, revisions, series }) = &self.table {
            out.u64(*id).varint(revisions.len() as u64);
            revisions
                .iter()
                .for_each(|(group, revision)| _ = out.varint(group.0).signed(revision.0));
            if let Some(series) = series {
                out.varint(*series);
            }
        }
        if let Some(channel) = self.channel {
            assert!(self.has_objects(), "only the record of a bucket's feed can have a channel");
            write_channel(channel, out);
        }
    }

    pub(crate) fn read(input: &mut Fields) -> Result<Self, DecodeError> {
        let stops = [
            Stop::Requested,
            Stop::Denied,
            Stop::Overdue,
            Stop::Compacted,
            Stop::Replaced,
            Stop::Deleted,
        ];
        let mut feed = Self {
            table: None,
            channel: None,
            key_space: input.string()?,
            source: input.string()?,
            start: Start {
                epoch: input.varint()?,
                cluster: input.u64()?,
                group: GroupId(input.varint()?),
                revision: Revision(input.signed()?),
                has_snapshot: input.bool()?,
            },
            user: input.string()?,
            source_user: input.string()?,
            keep_history_ms: input.varint()?,
            state: match input.u8()? {
                0 => State::Running,
                1 => State::Behind(input.varint()?),
                tag => {
                    let why = stops.into_iter().find(|it| *it as u8 == tag);
                    State::Stopped(
                        why.ok_or(DecodeError::UnknownTag("state of a feed", tag.into()))?,
                    )
                }
            },
        };
        if feed.key_space.is_empty() && feed.source.starts_with(TABLE_SCHEME) {
            let (id, count) = (input.u64()?, input.count("groups of a table")?);
            let revisions =
                (0..count).map(|_| Ok((GroupId(input.varint()?), Revision(input.signed()?))));
            let revisions = revisions.collect::<Result<_, DecodeError>>()?;
            let series = (input.remaining() > 0).then(|| input.varint()).transpose()?;
            feed.table = Some(TableStart { id, revisions, series });
        }
        if feed.has_objects() && input.remaining() > 0 {
            feed.channel = Some(read_channel(input)?);
        }
        Ok(feed)
    }
}

fn write_channel(Channel { address, has_tls }: Channel, out: &mut Writer) {
    out.string(&address.map(|address| address.to_string()).unwrap_or_default());
    out.bool(has_tls.is_some());
    if let Some(has_tls) = has_tls {
        out.bool(has_tls);
    }
}

fn read_channel(input: &mut Fields) -> Result<Channel, DecodeError> {
    let text = input.string()?;
    let address = (!text.is_empty()).then(|| text.parse()).transpose();
    let address = address.map_err(|_| DecodeError::Invalid("the address of a feed's user"))?;
    let has_tls = input.bool()?.then(|| input.bool()).transpose()?;
    Ok(Channel { address, has_tls })
}

impl Topic {
    /// Whether it stores the stream of a table.
    #[must_use]
    pub fn is_stream(&self) -> bool {
        self.feed.is_some() && self.name.starts_with(TABLE_STREAM_PREFIX)
    }

    /// Refuses a command for topics that would change the stream of a table. Its consumers rely on DynamoDB's rules.
    ///
    /// # Errors
    /// It stores one.
    pub fn check_no_stream(&self) -> Result<(), Error> {
        if !self.is_stream() {
            return Ok(());
        }
        let text = format!(
            "the topic '{}' stores the stream of a table, and changes only with that table: enable or disable the stream with \
             DynamoDB's UpdateTable, and limit its size with `synod table quota`",
            self.name
        );
        Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text))
    }
}

/// Refuses a name that a table may need for its next stream.
///
/// # Errors
/// It begins like those.
pub fn check_unreserved(name: &str) -> Result<(), Error> {
    if !name.starts_with(TABLE_STREAM_PREFIX) {
        return Ok(());
    }
    let text = format!(
        "names that begin with '{TABLE_STREAM_PREFIX}' are reserved for the streams of tables: choose another one"
    );
    Err(Error::new(ErrorCode::INVALID_TOPIC_EXCEPTION, text))
}
